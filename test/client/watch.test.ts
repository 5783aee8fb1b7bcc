/**
 * The client's watch against a server that fails, disconnects and recovers, and across two
 * datacenters.
 */

import assert from "node:assert/strict";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { assembleClient } from "../../epoxy-client/src/assemble.ts";
import { NothingHappened } from "../../epoxy-client/src/client.ts";
import { systemRuntime } from "../../epoxy-client/src/core/runtime.ts";
import type { ProgressEvent, WatchEvent } from "../../epoxy-client/src/core/types.ts";
import type { Agent } from "../../epoxy-client/src/transport/http.ts";
import { createAgent } from "../../epoxy-client/src/transport/undici-agent.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { freeUrl, startStub } from "../cli/api-stub.ts";
import { steadyClient, steadyRuntime, virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { listen } from "../support/virtual-network.ts";

type Answer = (response: ServerResponse, after: string | null) => void;

/** Responds to its nth watch with the nth scripted response, and with the last one from then on. */
function watchServer(responses: readonly Answer[]) {
  const requests: (string | null)[] = [];
  const server = createServer((request: IncomingMessage, response) => {
    const url = new URL(request.url ?? "/", "http://x");
    if (url.pathname !== "/v1/watch") return void response.writeHead(200).end();
    const after = url.searchParams.get("after");
    requests.push(after);
    response.writeHead(200, { "content-type": "text/event-stream" });
    (responses[Math.min(requests.length, responses.length) - 1] as Answer)(response, after);
  });
  return { asked: requests, server };
}

/** On the virtual network, for tests in which time must pass. */
function virtualStreams(t: TestContext, responses: readonly Answer[]) {
  const { asked: requests, server } = watchServer(responses);
  return Object.assign(listen(t, server), { asked: requests });
}

async function streams(t: TestContext, responses: readonly Answer[]) {
  const { asked: requests, server } = watchServer(responses);
  server.listen(0, "127.0.0.1");
  await new Promise((resolve) => server.once("listening", resolve));
  t.after(() => {
    server.closeAllConnections();
    server.close();
  });
  return { asked: requests, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

const put = (id: string) =>
  `event: put\nid: ${id}\ndata: {"key":"k","value":"${id}","version":1,"instance":"1.1"}\n\n`;

/** The ids of the first `count` events. */
async function take(watching: AsyncGenerator<WatchEvent>, count: number): Promise<string[]> {
  const ids: string[] = [];
  for await (const event of watching) {
    ids.push(event.event === "put" ? event.id : `${event.event} ${event.id}`);
    if (ids.length === count) break;
  }
  return ids;
}

test("a broken stream resumes after the last event, or from its opening position", async (t) => {
  const { asked: requests, url } = await streams(t, [
    (response) =>
      response.write(": watching\nid: s:4\nevent: position\ndata: {}\n\n", () =>
        response.destroy(),
      ),
    (response) => response.write(put("s:5"), () => response.destroy()),
    (response) => response.end(`${put("s:6")}event: cut\nid: s:6\ndata: {"reason":"slow"}\n\n`),
    (response) => response.write(put("s:7")),
  ]);
  const client = steadyClient({ endpoints: [url] });
  t.after(() => client.close());
  assert.deepEqual(await take(client.watch(), 3), ["s:5", "s:6", "s:7"]);
  assert.deepEqual(requests, [null, "s:4", "s:5", "s:6"]);
});

test("a progress event's age includes the time that it was buffered", async (t) => {
  let notify = () => {};
  const { asked: requests, url } = virtualStreams(t, [
    (response) => {
      const openedMs = virtualClock.monotonicMs();
      notify = () => {
        const data = { ageMs: 7, openMs: virtualClock.monotonicMs() - openedMs };
        response.write(`event: progress\nid: s:1\ndata: ${JSON.stringify(data)}\n\n`);
      };
      notify();
    },
  ]);
  const client = virtualClient(t, { endpoints: [url] });
  const watching = client.watch({ progress: true });
  const next = async () => ((await watching.next()).value as ProgressEvent).data;
  assert.deepEqual(Object.keys(await next()), ["ageMs"]);
  const notifiedMs = virtualClock.monotonicMs();
  notify();
  await virtualClock.sleep(1_000);
  const { ageMs } = await next();
  const leastMs = virtualClock.monotonicMs() - notifiedMs;
  assert.ok(ageMs >= leastMs && ageMs < 1.1 * leastMs, `it says ${ageMs} ms after ${leastMs} ms`);
  assert.equal(requests.length, 1);
  await watching.return(undefined);
});

test("the age of a stream is an upper bound over a slow network and with a drifting clock, and stays near the true age", async (t) => {
  const oneWayMs = 400;
  const serverRate = 1.019;
  let nowMs = 0;
  async function* events(): AsyncGenerator<Uint8Array> {
    const openedMs = nowMs + oneWayMs;
    for (let sentMs = openedMs; ; sentMs += 1_000) {
      nowMs = sentMs + oneWayMs;
      const data = { ageMs: 0, openMs: Math.floor((sentMs - openedMs) * serverRate) };
      yield Buffer.from(`event: progress\nid: s:1\ndata: ${JSON.stringify(data)}\n\n`);
    }
  }
  const openStream = async () => {
    const body = Object.assign(events(), { bytes: async () => new Uint8Array() });
    return { status: 200, headers: { "content-type": "text/event-stream" }, body };
  };
  const stopwatch = () => {
    const startMs = nowMs;
    return () => nowMs - startMs;
  };
  const runtime = { ...systemRuntime, nowMs: () => nowMs, stopwatch };
  const client = assembleClient(
    { endpoints: ["http://127.0.0.1:1"] },
    { agent: { ...createAgent(), openStream }, runtime },
  );
  t.after(() => client.close());
  for await (const event of client.watch({ progress: true })) {
    const { ageMs } = (event as ProgressEvent).data;
    assert.ok(ageMs >= oneWayMs && ageMs < 3 * oneWayMs, `${ageMs} ms after ${nowMs} ms`);
    if (nowMs > 600_000) break;
  }
});

test("an event may have two of the largest values, each with only control characters", async (t) => {
  const value = "\0".repeat(fixedLimits.valueBytesMax);
  const data = { key: "k", value, version: 2, instance: "1.1", previous: { value, version: 1 } };
  const { url } = await streams(t, [
    (response) => response.write(`event: put\nid: s:1\ndata: ${JSON.stringify(data)}\n\n`),
  ]);
  const client = steadyClient({ endpoints: [url] });
  t.after(() => client.close());
  const { value: event } = await client.watch({ previous: true }).next();
  assert.equal(event?.data?.previous?.value, value);
});

test("a watch that does not begin in time times out", async (t) => {
  const { url } = await streams(t, [() => undefined]);
  const real = createAgent();
  const timeoutsMs: number[] = [];
  const openStream: Agent["openStream"] = (request) => {
    timeoutsMs.push(Math.round(request.headersMs));
    return real.openStream(request);
  };
  const client = assembleClient(
    { endpoints: [url] },
    { agent: { ...real, openStream }, runtime: steadyRuntime },
  );
  t.after(() => client.close());
  await assert.rejects(
    client.watch({ timeoutMs: 300 }).next(),
    (thrown) => thrown instanceof NothingHappened && thrown.code === "unreachable",
  );
  assert.ok(
    timeoutsMs.length > 0 && timeoutsMs.every((ms) => ms <= 300),
    `it waited for ${timeoutsMs} ms`,
  );
});

test("a stream that keeps ending without progress is reopened with backoff", async (t) => {
  const { asked: requests, url } = virtualStreams(t, [
    (response) => response.write(": watching\nid: s:4\n\n", () => response.destroy()),
  ]);
  const client = virtualClient(t, { endpoints: [url] });
  const stop = new AbortController();
  virtualClock.after(3_000, () => stop.abort());
  await take(client.watch({ after: "s:4", signal: stop.signal }), 1);
  assert.ok(requests.length > 2 && requests.length < 20, `opened ${requests.length} times in 3 s`);
});

test("gapFirst requests a position that no datacenter has, so the watch begins with a gap", async (t) => {
  const { asked: requests, url } = await streams(t, [
    (response) => response.write("event: gap\nid: s:9\ndata: {}\n\n"),
  ]);
  const client = steadyClient({ endpoints: [url] });
  t.after(() => client.close());
  assert.deepEqual(await take(client.watch({ gapFirst: true }), 1), ["gap s:9"]);
  assert.deepEqual(requests, ["0:0-0"]);
  await client.close();
  await client.close();
});

test("a watch fails over when a load balancer has no backend", async (t) => {
  const empty = await startStub(() => ({ status: 404, body: "page not found" }));
  t.after(() => empty.close());
  const { url } = await streams(t, [(response) => response.write(put("b:1"))]);
  const client = steadyClient({ endpoints: [empty.url, url] });
  t.after(() => client.close());
  assert.deepEqual(await take(client.watch(), 1), ["b:1"]);
});

test("a watch whose datacenter stays unreachable fails over to another one, and reports a gap", async (t) => {
  const first = virtualStreams(t, [
    (response) => response.write(put("a:1"), () => response.destroy()),
  ]);
  const second = virtualStreams(t, [
    (response, after) =>
      response.write(after === "a:1" ? "event: gap\nid: b:9\ndata: {}\n\n" : put("b:1")),
  ]);
  const client = virtualClient(t, { endpoints: [first.url, second.url] });
  const watching = client.watch();
  assert.equal((await watching.next()).value?.id, "a:1");
  first.isListening = false;
  first.resetConnections();
  assert.deepEqual((await watching.next()).value, { event: "gap", id: "b:9", data: null });
  await watching.return(undefined);
});

test("a watch waits for its datacenter before failing over, even after a long idle period", async (t) => {
  const first = virtualStreams(t, [
    (response) =>
      response.write(": watching\nid: a:1\n\n", () =>
        virtualClock.after(5_500, () => response.destroy()),
      ),
    (response) => response.write(put("a:2")),
  ]);
  const second = virtualStreams(t, [(response) => response.write(put("b:1"))]);
  const client = virtualClient(t, { endpoints: [first.url, second.url] });
  const watching = take(client.watch(), 1);
  await virtualClock.sleep(5_000);
  // Closed to new connections when the stream breaks, and open again a second later.
  first.isListening = false;
  await virtualClock.sleep(1_500);
  first.isListening = true;
  assert.deepEqual(await watching, ["a:2"]);
});

test("a client that is closed ends its watches", async (t) => {
  const { url } = await streams(t, [(response) => response.write(put("s:1"))]);
  const client = steadyClient({ endpoints: [url] });
  const watching = client.watch();
  assert.equal((await watching.next()).value?.id, "s:1");
  const ended = watching.next();
  await client.close();
  assert.equal((await ended).done, true);
});

test("a watch fails with unreachable if no server can be reached", async (t) => {
  const nobody = steadyClient({ endpoints: [await freeUrl()], timeoutMs: 300 });
  t.after(() => nobody.close());
  await assert.rejects(
    take(nobody.watch(), 1),
    (thrown) => thrown instanceof NothingHappened && thrown.code === "unreachable",
  );
});

test("an aborted watch ends without delivering its buffered events", async (t) => {
  const { url } = await streams(t, [(response) => response.write(put("s:1") + put("s:2"))]);
  const client = steadyClient({ endpoints: [url] });
  t.after(() => client.close());
  const stop = new AbortController();
  const seen: string[] = [];
  for await (const event of client.watch({ signal: stop.signal })) {
    seen.push(event.id);
    stop.abort();
  }
  assert.deepEqual(seen, ["s:1"]);
});
