/**
 * Small messages share one upgraded connection. Whatever happens to it, they arrive or are reported
 * as failed, and others bypass it.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import type { Socket } from "node:net";
import { describe, type TestContext, test } from "node:test";
import { pino } from "pino";
import { PeerRefused } from "../../proposals/ports.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { PeerRequest } from "../../protocol/messages.ts";
import type { ReplicaId } from "../../protocol/types.ts";
import { closeGracefully } from "../../server/http/closing.ts";
import { buildPeerApp } from "../../server/peers/port.ts";
import { createWanDelays } from "../../server/peers/wan.ts";
import { steadyClock } from "../support/steady-clock.ts";
import { until } from "../support/steady-cluster.ts";
import { startTcpRelay } from "../support/tcp-relay.ts";
import { requestExamples } from "../support/wire-examples.ts";
import { fakePeerDeps, fakeReport } from "./fake-replica.ts";
import {
  header,
  kvGet,
  large,
  type Pair,
  pair,
  postsDuring,
  replyEnvelope,
  respond,
  secret,
  small,
  two,
  untilStreamed,
} from "./peer-pair.ts";

const options = { timeoutMs: 5_000 };

async function streamed(...given: Parameters<typeof pair>): Promise<Pair> {
  const both = await pair(...given);
  await untilStreamed(both);
  return both;
}

for (const secrets of [[], [secret]]) {
  test(`small messages share a stream, large ones and those with large responses do not: ${secrets.length} secrets`, async (t) => {
    const both = await streamed(t, { app: { secrets }, peers: { secrets } });
    const send = (request: PeerRequest, times: number) => () =>
      Promise.all(Array.from({ length: times }, () => both.peers.request(two, request, options)));
    assert.equal(await postsDuring(both, send(small, 100)), 0);
    assert.equal(await postsDuring(both, send(large, 1)), 1);
    assert.equal(await postsDuring(both, send(kvGet("a"), 1)), 1);
    assert.ok(both.envelopes.every((envelope) => envelope.header.from === 1));
  });
}

test("streamed messages have the same traces, delays and errors as posted ones", async (t) => {
  const trace = `00-${"a".repeat(32)}-${"b".repeat(16)}-01`;
  const lines: string[] = [];
  const log = pino({ level: "debug" }, { write: (line: string) => void lines.push(line) });
  let refusal: Error | null = null;
  const handle = async (envelope: { readonly requests: readonly PeerRequest[] }) => {
    if (refusal !== null) throw refusal;
    return replyEnvelope(envelope.requests.map(respond));
  };
  const wan = createWanDelays(new Map([["dc-1", 40]]), () => fakeReport().members);
  const both = await streamed(t, { handle, app: { log, wan } });
  const startMs = steadyClock.monotonicMs();
  const posts = await postsDuring(both, async () => {
    await both.peers.request(two, small, { ...options, traces: new Set([trace]) });
    assert.ok(steadyClock.monotonicMs() - startMs >= 40);
    refusal = new EpoxyError("notReady", "starting");
    await assert.rejects(
      both.peers.request(two, small, options),
      (error: Error) =>
        error instanceof PeerRefused &&
        error.code === "notReady" &&
        error.status === 503 &&
        /starting/.test(error.message),
    );
    refusal = new Error("canary");
    await assert.rejects(
      both.peers.request(two, small, options),
      (error: Error) =>
        error instanceof PeerRefused && error.status === 500 && !error.message.includes("canary"),
    );
  });
  assert.equal(posts, 0);
  assert.ok(lines.some((line) => JSON.parse(line).traces?.[0] === trace));
});

describe("messages fall back to POST without an upgrade", () => {
  test("to a peer whose proxy drops the upgrade", async (t) => {
    const both = await pair(t);
    both.app.server.removeAllListeners("upgrade");
    const used = new Set<unknown>();
    both.app.server.on(
      "request",
      ({ url, socket }) => url?.endsWith("message") && used.add(socket),
    );
    for (let i = 0; i < 20; i++) await both.peers.request(two, small, options);
    assert.equal(both.envelopes.length, 20);
    assert.equal(used.size, 1, "the upgrade is tried on a connection of its own");
  });
});

/** Routes the messages of a pair through a relay, and waits until they use a stream. */
async function streamThroughRelay(
  t: TestContext,
  both: Pair,
  ...given: Parameters<typeof startTcpRelay>
) {
  const relay = await startTcpRelay(...given);
  t.after(() => relay.stop());
  both.peers.setAddresses(new Map([[two, `http://${relay.address}`]]));
  await untilStreamed(both);
  return relay;
}

test("when a connection stalls, timeouts hold and the next messages use another one", async (t) => {
  const both = await pair(t);
  const relay = await streamThroughRelay(t, both, both.port);
  relay.stall();
  await assert.rejects(
    both.peers.request(two, small, { timeoutMs: 300 }),
    /did not respond within 300 ms/,
  );
  await until(
    "messages arrive again",
    () =>
      both.peers.request(two, small, { timeoutMs: 300 }).then(
        () => true,
        () => false,
      ),
    2_000,
  );
  await untilStreamed(both);
});

test("a slow response does not make other messages fail", async (t) => {
  let isFirst = false;
  const handle = async (envelope: { readonly requests: readonly PeerRequest[] }) => {
    const isSlow = isFirst;
    isFirst = false;
    if (isSlow) await steadyClock.sleep(600);
    return replyEnvelope(envelope.requests.map(respond));
  };
  const both = await streamed(t, { handle });
  isFirst = true;
  const posts = await postsDuring(both, async () => {
    const slow = assert.rejects(
      both.peers.request(two, small, { timeoutMs: 200 }),
      /did not respond within 200 ms/,
    );
    for (let i = 0; i < 20; i++) {
      await steadyClock.sleep(20);
      await both.peers.request(two, small, options);
    }
    await slow;
  });
  assert.equal(posts, 0);
});

test("small messages do not wait for values of 1 MiB that the other side is slow to take", async (t) => {
  const both = await pair(t);
  let isHolding = false;
  const held: Socket[] = [];
  // The relay stops reading each connection on which a message is posted.
  await streamThroughRelay(t, both, both.port, {
    onRequest(chunk, client) {
      if (isHolding && chunk.includes("POST /")) held.push(client.pause());
    },
  });
  isHolding = true;
  let left = 8;
  const values = Promise.all(
    Array.from({ length: left }, () =>
      both.peers.request(two, large, { timeoutMs: 60_000 }).then(() => left--),
    ),
  );
  await until("the values are in flight", () => held.length > 0);
  for (let i = 0; i < 20; i++) await both.peers.request(two, small, options);
  assert.equal(left, 8);
  isHolding = false;
  for (const socket of held) socket.resume();
  await values;
});

test("a server stops under load, and another one behind the same balancer takes over without one failed message", async (t) => {
  const first = await pair(t);
  const second = buildPeerApp(
    fakePeerDeps(async (envelope) => replyEnvelope(envelope.requests.map(respond))),
  );
  const secondPort = Number(new URL(await second.listen({ host: "127.0.0.1", port: 0 })).port);
  t.after(() => second.close());
  await streamThroughRelay(t, first, () => (first.app.server.listening ? first.port : secondPort));
  let isOver = false;
  let responded = 0;
  const load = Promise.all(
    Array.from({ length: 20 }, async () => {
      for (; !isOver; responded++) await first.peers.request(two, small, options);
    }),
  );
  await until("the load runs", () => responded > 100);
  await closeGracefully(first.app, steadyClock, 500);
  await untilStreamed({ app: second, peers: first.peers });
  isOver = true;
  await load;
});

test("a server that backs off sends its peers to another one behind the same balancer", async (t) => {
  let isBackingOff = false;
  const handle = async (envelope) => replyEnvelope(envelope.requests.map(respond));
  const first = await pair(t, { app: { replica: { handle, isBackingOff: () => isBackingOff } } });
  const second = await pair(t);
  await streamThroughRelay(t, first, () => (isBackingOff ? second.port : first.port));
  isBackingOff = true;
  await until("all messages reach the other server", async () => {
    const before = second.envelopes.length;
    for (let i = 0; i < 10; i++) await first.peers.request(two, small, options);
    return second.envelopes.length === before + 10;
  });
});

test("a joining replica that gets its id has a new stream", async (t) => {
  let from = 0 as ReplicaId;
  const both = await streamed(t, {
    app: { secrets: [secret] },
    peers: { secrets: [secret], header: (to) => ({ ...header(to), from }) },
  });
  from = 5 as ReplicaId;
  await both.peers.request(two, small, options);
  await untilStreamed(both);
  assert.equal(both.envelopes.at(-1)?.header.from, 5);
});

test("a stream is replaced after a minute, without a fallback to POST", async (t) => {
  let aheadMs = 0;
  const clock = { ...steadyClock, monotonicMs: () => steadyClock.monotonicMs() + aheadMs };
  const both = await streamed(t, { peers: { clock } });
  const upgraded = once(both.app.server, "upgrade");
  aheadMs = 61_000;
  const posts = await postsDuring(both, async () => {
    await both.peers.request(two, small, options);
    const [, socket] = (await upgraded) as [unknown, Socket];
    for (let isNew = false; !isNew; ) {
      const read = socket.bytesRead;
      await both.peers.request(two, small, options);
      isNew = socket.bytesRead > read + 40;
    }
  });
  assert.equal(posts, 0);
});

test("clock skew is detected when the stream is replaced", async (t) => {
  let wrongMs = 0;
  const clock = {
    ...steadyClock,
    monotonicMs: () => steadyClock.monotonicMs() + wrongMs,
    wallMs: () => Date.now() + wrongMs,
  };
  const both = await streamed(t, {
    app: { secrets: [secret] },
    peers: { secrets: [secret], clock },
  });
  wrongMs = 10 * fixedLimits.clocksDifferMs;
  await until("messages are refused", () =>
    both.peers.request(two, small, options).then(
      () => false,
      (error: Error) => error instanceof PeerRefused && error.status === 401,
    ),
  );
});

test("a server with many requests in flight gets more streams, and losing them all counts as one failure", async (t) => {
  const ends: (() => void)[] = [];
  let isSlow = false;
  const handle = (envelope: { readonly requests: readonly PeerRequest[] }) =>
    new Promise<ReturnType<typeof replyEnvelope>>((resolve) => {
      const end = () => resolve(replyEnvelope(envelope.requests.map(respond)));
      if (isSlow) ends.push(end);
      else end();
    });
  let nowMs = 0;
  const both = await pair(t, {
    handle,
    peers: { clock: { ...steadyClock, monotonicMs: () => nowMs } },
  });
  const upgraded: Socket[] = [];
  both.app.server.on("upgrade", (_request, socket: Socket) => void upgraded.push(socket));
  await untilStreamed(both);
  isSlow = true;
  const all: Promise<unknown>[] = [];
  // More than four there never are.
  for (let more = 20; more > 0; ) {
    all.push(both.peers.request(two, small, { timeoutMs: 60_000 }));
    await steadyClock.sleep(5);
    if (upgraded.length >= 4) more--;
  }
  isSlow = false;
  for (const end of ends) end();
  await Promise.all(all);
  assert.equal(upgraded.length, 4);

  for (const socket of upgraded) socket.destroy();
  const send = () => both.peers.request(two, small, options).catch(() => {});
  await until("messages are posted", async () => (await postsDuring(both, send)) > 0);
  // The first pause. Four failures would be followed by one of eight seconds.
  nowMs += 1_000;
  await untilStreamed(both);
});

describe("heartbeats", () => {
  /** The sender's monotonic clock moves only by the half second before each heartbeat. */
  async function beating(t: TestContext, before = async (_request: PeerRequest) => {}) {
    const time = { nowMs: 0, wrongMs: 0 };
    const clock = {
      ...steadyClock,
      monotonicMs: () => time.nowMs,
      wallMs: () => Date.now() + time.wrongMs,
    };
    const handle = ({ requests }) =>
      before(requests[0]).then(() => replyEnvelope(requests.map(respond)));
    const both = await streamed(t, {
      handle,
      app: { secrets: [secret] },
      peers: { secrets: [secret], clock },
    });
    async function beats(count: number): Promise<string[]> {
      const outcomes = [];
      for (let i = 0; i < count; i++) {
        time.nowMs += 500;
        const sent = postsDuring(both, () =>
          both.peers.request(two, requestExamples.sync, options),
        );
        outcomes.push(
          await sent
            .then((posts) => (posts === 0 ? "stream" : "post"))
            .catch(({ status }) => status),
        );
      }
      return outcomes;
    }
    return { ...both, time, beats };
  }
  const seven = Array(7).fill("stream");

  test("use an idle stream, and a wrong clock is refused within four seconds and until it is corrected", async (t) => {
    const { beats, time } = await beating(t);
    assert.deepEqual(await beats(9), ["post", ...seven, "post"]);
    time.wrongMs = 10 * fixedLimits.clocksDifferMs;
    assert.deepEqual(await beats(9), [...seven, 401, 401]);
    time.wrongMs = 0;
    assert.deepEqual(await beats(2), ["post", "stream"]);
  });

  test("are posted after a failure, and while another message is in flight", async (t) => {
    let before = async (_request: PeerRequest) => {};
    const { beats, peers } = await beating(t, (request) => before(request));
    await beats(1);
    before = () => Promise.reject(new EpoxyError("notReady", "starting"));
    assert.deepEqual(await beats(1), [503]);
    let release = null;
    before = async ({ kind }) => {
      if (kind !== "sync") await new Promise((resolve) => (release = resolve));
    };
    assert.deepEqual(await beats(2), ["post", "stream"]);
    const slow = peers.request(two, small, options);
    await until("the other message has arrived", () => release !== null);
    assert.deepEqual(await beats(1), ["post"]);
    release();
    await slow;
  });
});
