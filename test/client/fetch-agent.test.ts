/** The transport for browsers, tested in Node, whose `fetch` is the same. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { systemRuntime } from "../../epoxy-client/src/core/runtime.ts";
import { createAgent } from "../../epoxy-client/src/transport/fetch-agent.ts";
import { exchange } from "../../epoxy-client/src/transport/http.ts";
import { parseEvents } from "../../epoxy-client/src/watch/events.ts";
import { until } from "../support/wait.ts";

async function serve(t: TestContext, response: RequestListener): Promise<string> {
  const server = createServer(response).listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => {
    server.closeAllConnections();
    server.close();
  });
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}
const limits = { timeoutMs: 10_000, graceMs: 0 };

test("transmits the method, headers and binary body, and returns the response unchanged", async (t) => {
  const url = await serve(t, async (request, response) => {
    const sent: Buffer[] = [];
    for await (const chunk of request) sent.push(chunk as Buffer);
    response
      .writeHead(412, { "epoxy-joins": "64" })
      .end(Buffer.concat([Buffer.from(`${request.method} ${request.headers["x-a"]} `), ...sent]));
  });
  const agent = createAgent();
  const body = new Uint8Array([0, 255]);
  const { status, headers, bytes } = await exchange(
    { agent, runtime: systemRuntime },
    { method: "PUT", url, headers: { "x-a": "b" }, body, ...limits },
  );
  assert.deepEqual(
    [status, headers["epoxy-joins"], [...bytes]],
    [412, "64", [...Buffer.from("PUT b "), 0, 255]],
  );
});

test("a redirect is returned, and not followed", async (t) => {
  const url = await serve(t, (_request, response) =>
    response.writeHead(302, { location: "/elsewhere" }).end(),
  );
  assert.equal(
    (
      await exchange(
        { agent: createAgent(), runtime: systemRuntime },
        { method: "GET", url, headers: {}, ...limits },
      )
    ).status,
    302,
  );
});

test("the error says why there is no response, and whether the request may have arrived", async (t) => {
  const url = await serve(t, (request, response) => {
    if (request.url === "/cut") response.socket?.destroy();
  });
  const agent = createAgent();
  const send = (path: string, given: object = {}) =>
    exchange(
      { agent, runtime: systemRuntime },
      { method: "GET", url: `${url}${path}`, headers: {}, ...limits, ...given },
    );
  await assert.rejects(send("/cut"), { why: "lost", isSent: true });
  await assert.rejects(send("/silent", { timeoutMs: 50 }), { why: "late", isSent: true });
  await assert.rejects(send("/silent", { signal: AbortSignal.timeout(50) }), {
    why: "aborted",
    isSent: true,
  });
  await assert.rejects(send("/", { url: "ftp://host/" }), { why: "unusable", isSent: false });
  await assert.rejects(send("/", { headers: { "bad name": "" } }), {
    why: "unusable",
    isSent: false,
  });
  // Cancelled requests are not waited for.
  await agent.close();
  await assert.rejects(send("/"), { why: "closed", isSent: false });
});

test("closing waits for a response in flight", async (t) => {
  const url = await serve(
    t,
    (_request, response) => void setTimeout(() => response.end("late"), 100),
  );
  const agent = createAgent();
  const result = exchange(
    { agent, runtime: systemRuntime },
    { method: "GET", url, headers: {}, ...limits },
  );
  let hasResponded = false;
  void result.then(() => {
    hasResponded = true;
  });
  await agent.close();
  assert.equal(hasResponded, true);
});

test("a stream is read as it arrives, until its signal ends it", async (t) => {
  let isLeft = false;
  const url = await serve(t, (_request, response) => {
    response.once("close", () => {
      isLeft = true;
    });
    response
      .writeHead(200, { "content-type": "text/event-stream" })
      .write("event: gap\nid: 1\ndata: {}\n\n");
  });
  const stop = new AbortController();
  const { status, body } = await createAgent().openStream({
    url,
    headers: {},
    headersMs: 1_000,
    signal: stop.signal,
  });
  assert.equal(status, 200);
  const events = parseEvents(body);
  assert.deepEqual((await events.next()).value, { id: "1", event: "gap", data: null });
  stop.abort();
  await assert.rejects(events.next());
  await until("the server sees the disconnect", () => isLeft);
});

test("a stream whose response does not begin times out", async (t) => {
  const url = await serve(t, () => undefined);
  const { signal } = new AbortController();
  await assert.rejects(createAgent().openStream({ url, headers: {}, headersMs: 50, signal }), {
    message: "no response in 50 ms",
  });
});

test("the fifth open stream to one origin warns of the browser's connection limit, once", async (t) => {
  const url = await serve(t, (_request, response) => response.writeHead(200).flushHeaders());
  const warn = t.mock.method(console, "warn", () => undefined);
  const open = async () => {
    const stop = new AbortController();
    t.after(() => stop.abort());
    await createAgent().openStream({ url, headers: {}, headersMs: 60_000, signal: stop.signal });
    return stop;
  };
  (await open()).abort();
  for (let i = 0; i < 4; i++) await open();
  assert.equal(warn.mock.callCount(), 0);
  await open();
  assert.match(String(warn.mock.calls[0]?.arguments[0]), /6 connections.*HTTP\/2/);
  await open();
  assert.equal(warn.mock.callCount(), 1);
});

test("the poll of a lock's waiter counts towards that limit while it is open", async (t) => {
  const url = await serve(t, (request, response) => request.url === "/ends" && response.end());
  const warn = t.mock.method(console, "warn", () => undefined);
  const poll = (path: string) =>
    exchange(
      { agent: createAgent(), runtime: systemRuntime },
      { method: "POST", url: url + path, headers: {}, isLongPoll: true, ...limits },
    );
  await poll("/ends");
  for (let i = 0; i < 4; i++) poll("/waits").catch(() => {});
  assert.equal(warn.mock.callCount(), 0);
  poll("/waits").catch(() => {});
  assert.equal(warn.mock.callCount(), 1);
});
