/**
 * Two sides of the peer port over real sockets: what shares a message, what is refused, what
 * becomes of each request.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { connect } from "node:net";
import { describe, test } from "node:test";
import { pino } from "pino";
import { PeerRefused } from "../../proposals/ports.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { parseInstanceName } from "../../protocol/ids.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { PeerRequest, RequestHeader } from "../../protocol/messages.ts";
import type { Epoch, ReplicaId } from "../../protocol/types.ts";
import {
  decodeReply,
  encodeReply,
  encodeRequest,
  LATEST_VERSION,
} from "../../protocol/wire/versioned.ts";
import { live } from "../../server/access/live.ts";
import { signPeerRequest } from "../../server/access/peer-signatures.ts";
import { Secret } from "../../server/access/secret.ts";
import { createHttpPeers } from "../../server/peers/client.ts";
import { createConnectPeer } from "../../server/peers/connect.ts";
import { createWanDelays } from "../../server/peers/wan.ts";
import { steadyClock } from "../support/steady-clock.ts";
import { fakeReport, noMeter } from "./fake-replica.ts";
import {
  header,
  health,
  kvGet,
  large,
  pair,
  replyEnvelope,
  respond,
  secret,
  two,
} from "./peer-pair.ts";

const options = { timeoutMs: 30_000 };
const connectPeer = createConnectPeer(live(null));

test("concurrent requests share a message, and each gets its own response", async (t) => {
  const { peers, envelopes } = await pair(t);
  const keys = Array.from({ length: 30 }, (_, i) => `k${i}`);
  const responses = await Promise.all(keys.map((key) => peers.request(two, kvGet(key), options)));
  assert.deepEqual(
    responses.map(
      ({ reply }) => reply.kind === "kvValue" && Buffer.from(reply.value ?? []).toString(),
    ),
    keys,
  );
  assert.equal(envelopes.length, 1);
  assert.deepEqual(envelopes[0]?.header, header(two));
  assert.equal(responses[0]?.header.counter, 9);
});

test("bytes are counted in each direction", async (t) => {
  const counted = new Map<string, number>();
  const count = (name: string, labels: Readonly<Record<string, string>> = {}, by = 1) => {
    if (name === "epoxy_peer_bytes_total") counted.set(Object.values(labels).join(" "), by);
  };
  const { peers, envelopes } = await pair(t, { peers: { meter: { ...noMeter, count } } });
  await peers.request(two, kvGet("k".repeat(100)), options);
  const [envelope] = envelopes;
  assert.ok(envelope !== undefined);
  assert.equal(counted.get("2 sent"), encodeRequest(LATEST_VERSION, envelope).byteLength);
  assert.equal(
    counted.get("2 received"),
    encodeReply(LATEST_VERSION, replyEnvelope(envelope.requests.map(respond))).byteLength,
  );
});

test("a deferrable request shares the message of an urgent one, and goes alone if none comes", async (t) => {
  const { peers, envelopes } = await pair(t);
  const waiting = peers.request(two, kvGet("a"), { ...options, mayWaitMs: 60_000 });
  await new Promise((resolve) => setTimeout(resolve, 20));
  assert.equal(envelopes.length, 0);
  await Promise.all([waiting, peers.request(two, kvGet("b"), options)]);
  assert.deepEqual(
    envelopes.map(({ requests }) => requests.length),
    [2],
  );
  await peers.request(two, kvGet("c"), { ...options, mayWaitMs: 1 });
  assert.equal(envelopes.length, 2);
});

test("traces are sent with the message, and logged by the receiver", async (t) => {
  const requested: { traces?: string[]; kinds?: string[]; peer?: number }[] = [];
  const log = pino(
    { level: "debug", base: null },
    { write: (line: string) => void requested.push(JSON.parse(line)) },
  );
  const { peers } = await pair(t, { app: { log } });
  const trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
  const recover = {
    kind: "recover",
    epoch: 2,
    id: parseInstanceName("1.1"),
    ballot: { epoch: 2, counter: 1, replica: 1 },
  } as never;
  await peers.request(two, recover, { ...options, traces: new Set([trace]) });
  await peers.request(two, kvGet("a"), options);
  const [reported, ...others] = requested.filter((line) => line.traces !== undefined);
  assert.deepEqual(
    [reported?.traces, reported?.kinds, reported?.peer, others],
    [[trace], ["recover"], header(two).from, []],
  );
});

test("slow requests are not batched, and a batch is split by count and size", async (t) => {
  const { peers, envelopes } = await pair(t);
  await Promise.all([
    peers.request(two, kvGet("a"), options),
    peers.request(two, health, options),
    peers.request(two, health, options),
    peers.request(two, kvGet("b"), options),
  ]);
  assert.deepEqual(envelopes.map(({ requests }) => requests.length).sort(), [1, 1, 2]);
  envelopes.length = 0;
  const small: PeerRequest = {
    kind: "waiting",
    epoch: 1 as Epoch,
    id: 1_099_511_627_777 as never,
    count: 1,
  };
  await Promise.all(
    Array.from({ length: fixedLimits.peerRequestsMax + 1 }, () =>
      peers.request(two, small, options),
    ),
  );
  assert.deepEqual(
    envelopes.map(({ requests }) => requests.length).sort((a, b) => a - b),
    [1, fixedLimits.peerRequestsMax],
  );
  envelopes.length = 0;
  // Each response may have a value of the largest size.
  await Promise.all(Array.from({ length: 40 }, () => peers.request(two, kvGet("a"), options)));
  assert.ok(envelopes.every(({ requests }) => requests.length <= 32));
  envelopes.length = 0;
  await Promise.all(Array.from({ length: 9 }, () => peers.request(two, large, options)));
  assert.deepEqual(
    envelopes.map(({ requests }) => requests.length),
    [3, 3, 3],
  );
});

test("each request has its own timeout; an abandoned one does not hold up the others", async (t) => {
  const { peers } = await pair(t, {
    handle: async (envelope) =>
      steadyClock.sleep(200).then(() => replyEnvelope(envelope.requests.map(respond))),
  });
  const stop = new AbortController();
  const results = Promise.allSettled([
    peers.request(two, kvGet("a"), { timeoutMs: 50 }),
    peers.request(two, kvGet("b"), { timeoutMs: 2_000, signal: stop.signal }),
    peers.request(two, kvGet("c"), { timeoutMs: 2_000 }),
  ]);
  setTimeout(() => stop.abort(), 20);
  const [timedOut, givenUp, responded] = await results;
  assert.match(
    String((timedOut as PromiseRejectedResult).reason),
    /PeerUnreachable: replica 2 at http:\S+ did not respond within 50 ms/,
  );
  assert.match(String((givenUp as PromiseRejectedResult).reason), /aborted/);
  assert.equal(responded.status, "fulfilled");
});

describe("an unreachable peer", () => {
  const cases: {
    name: string;
    listen: (socket: import("node:net").Socket) => void;
    says: RegExp;
  }[] = [
    { name: "it hangs up", listen: (socket) => socket.destroy(), says: /the connection broke/ },
    { name: "it says nothing", listen: () => {}, says: /did not respond within 300 ms/ },
    {
      name: "it is something else",
      listen: (socket) => socket.end("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nhi"),
      says: /replica 2 at /,
    },
    {
      name: "its response stops in the middle",
      listen: (socket) => socket.end("HTTP/1.1 200 OK\r\ncontent-length: 200\r\n\r\nhi"),
      says: /the connection broke/,
    },
  ];
  for (const { name, listen, says } of cases) {
    test(name, async (t) => {
      const server = createServer();
      server.removeAllListeners("connection");
      server.on("connection", (socket) => {
        socket.on("error", () => {});
        t.after(() => socket.destroy());
        socket.once("data", () => listen(socket));
      });
      server.listen(0, "127.0.0.1");
      await once(server, "listening");
      t.after(() => server.close());
      const peers = createHttpPeers({
        header,
        clock: steadyClock,
        meter: noMeter,
        secrets: live([]),
        wan: null,
        connect: connectPeer,
      });
      t.after(() => peers.close());
      peers.setAddresses(
        new Map([[two, `http://127.0.0.1:${(server.address() as { port: number }).port}`]]),
      );
      await assert.rejects(
        peers.request(two, kvGet("a"), { timeoutMs: 300 }),
        (error: Error) => error.name === "PeerUnreachable" && says.test(error.message),
      );
    });
  }

  test("a request fails on a closed port, a missing or invalid address, and a removed member", async (t) => {
    const { peers, url, app } = await pair(t, { handle: () => new Promise(() => {}) });
    t.after(() => app.server.closeAllConnections());
    await assert.rejects(
      peers.requestUrl("http://127.0.0.1:1", 0, health, options),
      /connection refused/,
    );
    await assert.rejects(
      peers.request(3 as ReplicaId, health, options),
      /replica 3 has no known address/,
    );
    await assert.rejects(peers.requestUrl("file:///etc", 0, health, options), /not a URL/);
    const open = peers.request(two, kvGet("a"), options);
    setTimeout(() => peers.setAddresses(new Map()), 50);
    await assert.rejects(open, /no longer reached at/);
    await assert.rejects(peers.request(two, kvGet("a"), options), /no known address/);
    assert.ok(url);
  });
});

test("a joining datacenter is reached by its URL, under its future id", async (t) => {
  const { peers, url, envelopes } = await pair(t);
  assert.equal((await peers.requestUrl(url, 0, health, options)).reply.kind, "healthOk");
  assert.equal(
    (await peers.requestUrl(`${url}/`, 7 as ReplicaId, health, options)).reply.kind,
    "healthOk",
  );
  assert.deepEqual(
    envelopes.map((envelope) => envelope.header.to),
    [0, 7],
  );
});

describe("the peer port refuses", () => {
  const good = encodeRequest(LATEST_VERSION, { header: header(two), requests: [health] });
  const bare = { "content-type": "application/octet-stream" };
  const cases: {
    name: string;
    method?: "GET" | "POST";
    url?: string;
    headers?: Record<string, string>;
    payload: Uint8Array;
    status: number;
    code: string;
  }[] = [
    {
      name: "another version",
      url: "/v99/epoxy/message",
      headers: bare,
      payload: good,
      status: 404,
      code: "unsupportedVersion",
    },
    {
      name: "no version",
      url: "/vx/epoxy/message",
      headers: bare,
      payload: good,
      status: 404,
      code: "unsupportedVersion",
    },
    {
      name: "JSON",
      headers: { "content-type": "application/json" },
      payload: Buffer.from("{}"),
      status: 415,
      code: "unsupportedMediaType",
    },
    {
      name: "random bytes of no type",
      headers: {},
      payload: new Uint8Array(300).fill(0xff),
      status: 400,
      code: "badRequest",
    },
    { name: "no body", headers: {}, payload: new Uint8Array(), status: 400, code: "badRequest" },
    {
      name: "an empty body",
      headers: bare,
      payload: new Uint8Array(),
      status: 400,
      code: "badRequest",
    },
    {
      name: "random bytes",
      headers: bare,
      payload: new Uint8Array(300).fill(0xff),
      status: 400,
      code: "badRequest",
    },
    {
      name: "a truncated message",
      headers: bare,
      payload: good.slice(0, -1),
      status: 400,
      code: "badRequest",
    },
    {
      name: "a message with more after it",
      headers: bare,
      payload: Buffer.concat([good, Buffer.from([0])]),
      status: 400,
      code: "badRequest",
    },
    {
      name: "a body beyond 8 MiB",
      headers: bare,
      payload: new Uint8Array(fixedLimits.peerMessageBytesMax + 1),
      status: 413,
      code: "tooLarge",
    },
    {
      name: "GET",
      method: "GET",
      headers: {},
      payload: new Uint8Array(),
      status: 405,
      code: "methodNotAllowed",
    },
    {
      name: "the public API",
      url: "/v1/proposals",
      headers: bare,
      payload: good,
      status: 404,
      code: "notFound",
    },
  ];
  for (const {
    name,
    method = "POST",
    url = "/v2/epoxy/message",
    headers = {},
    payload,
    status,
    code,
  } of cases) {
    test(name, async (t) => {
      const { app, envelopes } = await pair(t);
      const response = await app.inject({
        method,
        url,
        headers,
        ...(payload.length === 0 ? {} : { payload: Buffer.from(payload) }),
      });
      assert.equal(response.statusCode, status, response.body);
      assert.equal(response.json().error.code, code);
      if (code === "unsupportedVersion") assert.deepEqual(response.json().versions, [1, 2]);
      assert.equal(envelopes.length, 0);
    });
  }

  test("garbage on the socket and a request with two Host headers, and serves the next one", async (t) => {
    const { port, peers } = await pair(t);
    for (const bytes of [
      Buffer.alloc(5_000, 0xfe),
      "GET /healthz HTTP/1.1\r\nhost: a\r\nhost: b\r\n\r\n",
    ]) {
      const socket = connect(port, "127.0.0.1", () => socket.write(bytes));
      t.after(() => socket.destroy());
      const [chunk] = (await once(socket, "data")) as [Buffer];
      assert.match(chunk.toString(), /^HTTP\/1\.1 400 /);
    }
    assert.equal((await peers.request(two, health, options)).reply.kind, "healthOk");
  });

  test("with 500 and no details after an internal error", async (t) => {
    const { peers } = await pair(t, { handle: () => Promise.reject(new Error("canary")) });
    await assert.rejects(
      peers.request(two, health, options),
      (error: Error) =>
        error instanceof PeerRefused && error.status === 500 && !error.message.includes("canary"),
    );
  });

  test("with the status of the replica's EpoxyError", async (t) => {
    const { peers } = await pair(t, {
      handle: () => Promise.reject(new EpoxyError("notReady", "starting")),
    });
    await assert.rejects(
      peers.request(two, health, options),
      (error: Error) =>
        error instanceof PeerRefused && error.code === "notReady" && error.status === 503,
    );
  });
});

describe("signed messages", () => {
  const other = new Secret("o".repeat(32));
  const cases: {
    name: string;
    sends: Secret[];
    takes: Secret[];
    aheadMs?: number;
    status: number | null;
  }[] = [
    { name: "the same secret", sends: [secret], takes: [secret], status: null },
    { name: "the previous secret", sends: [secret], takes: [other, secret], status: null },
    { name: "another secret", sends: [other], takes: [secret], status: 401 },
    { name: "no secret", sends: [], takes: [secret], status: 401 },
    { name: "a clock 61 s ahead", sends: [secret], takes: [secret], aheadMs: 61_000, status: 401 },
    {
      name: "a clock 50 s behind",
      sends: [secret],
      takes: [secret],
      aheadMs: -50_000,
      status: null,
    },
  ];
  for (const { name, sends, takes, aheadMs = 0, status } of cases) {
    test(name, async (t) => {
      const nowMs = Date.now();
      const clockAt = (wallMs: number) => ({ ...steadyClock, wallMs: () => wallMs });
      const app = { secrets: takes, clock: clockAt(nowMs) };
      const { peers, envelopes } = await pair(t, {
        app,
        peers: { secrets: sends, clock: clockAt(nowMs + aheadMs) },
      });
      const requested = peers.request(two, health, options);
      if (status === null) assert.equal((await requested).reply.kind, "healthOk");
      else
        await assert.rejects(
          requested,
          (error: Error) => error instanceof PeerRefused && error.status === status,
        );
      assert.equal(envelopes.length, status === null ? 1 : 0);
    });
  }

  test("a tampered body, path or sender is rejected", async (t) => {
    const { app, envelopes } = await pair(t, { app: { secrets: [secret] } });
    const body = encodeRequest(LATEST_VERSION, { header: header(two), requests: [health] });
    const sign = (sender: RequestHeader, path = "/v2/epoxy/message") =>
      signPeerRequest({ secrets: [secret], path, sender, wallMs: Date.now(), body });
    const post = async (headers: Record<string, string>, payload: Uint8Array = body) =>
      (
        await app.inject({
          method: "POST",
          url: "/v2/epoxy/message",
          headers: { "content-type": "application/octet-stream", ...headers },
          payload: Buffer.from(payload),
        })
      ).statusCode;
    assert.equal(
      await post(
        sign(header(two)),
        encodeRequest(LATEST_VERSION, { header: header(two), requests: [health, health] }),
      ),
      401,
    );
    assert.equal(await post(sign(header(two), "/v1/epoxy/message")), 401);
    assert.equal(await post({ ...sign(header(two)), "epoxy-from": "3" }), 401);
    // Signed by a member, but the message inside speaks as another.
    assert.equal(await post(sign({ ...header(two), from: 3 as ReplicaId })), 403);
    assert.equal(envelopes.length, 0);
    assert.equal(await post(sign(header(two))), 200);
  });
});

test("a signed message that changes members is taken once, and a retry is signed again", async (t) => {
  let wallMs = Date.now();
  const clock = { ...steadyClock, wallMs: () => wallMs };
  const { app, envelopes } = await pair(t, { app: { secrets: [secret], clock } });
  const messageOf = (request: PeerRequest) => {
    const body = encodeRequest(LATEST_VERSION, {
      header: header(two),
      requests: [health, request],
    });
    const signed = signPeerRequest({
      secrets: [secret],
      path: "/v2/epoxy/message",
      sender: header(two),
      wallMs,
      body,
    });
    const headers: Record<string, string> = {
      "content-type": "application/octet-stream",
      ...signed,
    };
    return { headers, payload: Buffer.from(body) };
  };
  const post = async ({ headers, payload }: ReturnType<typeof messageOf>) => {
    const response = await app.inject({
      method: "POST",
      url: "/v2/epoxy/message",
      headers,
      payload,
    });
    return response.statusCode === 200 ? 200 : response.json().error.code;
  };
  const cancel: PeerRequest = {
    kind: "coordinatorRequest",
    name: "cancelReconfiguration",
    argument: "{}",
  };
  const first = messageOf(cancel);
  const again = messageOf(cancel);
  const read = messageOf(kvGet("a"));
  const spelled = {
    ...first,
    headers: {
      ...first.headers,
      "epoxy-signature": `${first.headers["epoxy-signature"]?.toUpperCase()}zz`,
    },
  };
  assert.deepEqual(
    [await post(first), await post(first), await post(spelled), await post(again)],
    [200, "forbidden", "forbidden", 200],
  );
  assert.deepEqual([await post(read), await post(read)], [200, 200]);
  wallMs += 59_000;
  assert.equal(await post(first), "forbidden");
  wallMs += 2_000;
  assert.equal(await post(first), "unauthenticated");
  assert.equal(envelopes.length, 4);
});

test("a version that the peer does not know is reported, not guessed", async (t) => {
  const server = createServer((_request, response) =>
    response
      .writeHead(404, { "content-type": "application/json" })
      .end(
        '{"error":{"code":"unsupportedVersion","message":"this build speaks version 9"},"versions":[9]}',
      ),
  );
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close());
  const peers = createHttpPeers({
    header,
    clock: steadyClock,
    meter: noMeter,
    secrets: live([]),
    wan: null,
    connect: connectPeer,
  });
  t.after(() => peers.close());
  await assert.rejects(
    peers.requestUrl(
      `http://127.0.0.1:${(server.address() as { port: number }).port}`,
      0,
      health,
      options,
    ),
    /refused: this build speaks version 9/,
  );
});

test("--wan: half the round trip at each sender, by name or by URL", async (t) => {
  const report = fakeReport();
  const byName = createWanDelays(new Map([["dc-1", 40]]), () => report.members);
  const byUrl = (url: string) => createWanDelays(new Map([[url, 40]]), () => null);
  const { peers, url } = await pair(t, { app: { wan: byName } });
  const distant = createHttpPeers({
    header,
    clock: steadyClock,
    meter: noMeter,
    secrets: live([]),
    wan: byUrl(url),
    connect: connectPeer,
  });
  t.after(() => distant.close());
  distant.setAddresses(new Map([[two, url]]));
  const timed = async (work: () => Promise<unknown>) => {
    const startMs = steadyClock.monotonicMs();
    await work();
    return steadyClock.monotonicMs() - startMs;
  };
  const oneWay = await timed(() => peers.request(two, health, options));
  const both = await timed(() => distant.request(two, health, options));
  assert.ok(oneWay >= 40, `${oneWay} ms`);
  assert.ok(both >= 80, `${both} ms`);
});

test("the port responds in the reply's own version", async (t) => {
  const { app } = await pair(t);
  const payload = Buffer.from(encodeRequest(2, { header: header(two), requests: [kvGet("a")] }));
  const response = await app.inject({
    method: "POST",
    url: "/v2/epoxy/message",
    headers: { "content-type": "application/octet-stream" },
    payload,
  });
  assert.equal(response.headers["content-type"], "application/octet-stream");
  assert.equal(decodeReply(2, response.rawPayload, []).replies[0]?.kind, "kvValue");
});
