/**
 * spec/CLIENT.md step 6 over real sockets. The servers that lose never respond, so only an abort
 * can end their requests.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { createServer as createTcpServer, type Server, type Socket } from "node:net";
import { type TestContext, test } from "node:test";
import { createHttpAgent } from "../../cli/http-agent.ts";
import { assembleClient } from "../../epoxy-client/src/assemble.ts";
import { createAgent as createFetchAgent } from "../../epoxy-client/src/transport/fetch-agent.ts";
import { createAgent } from "../../epoxy-client/src/transport/undici-agent.ts";
import { steadyRuntime } from "../support/clients.ts";
import { until } from "../support/wait.ts";

async function hostOf(t: TestContext, server: Server): Promise<string> {
  const sockets: Socket[] = [];
  await once(
    server.on("connection", (socket) => sockets.push(socket)).listen(0, "127.0.0.1"),
    "listening",
  );
  t.after(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return `127.0.0.1:${server.address().port}`;
}

for (const [name, create] of Object.entries({
  undici: createAgent,
  fetch: createFetchAgent,
  "node:http": createHttpAgent,
}))
  test(`with ${name}, the connection of the losing attempt is closed`, async (t) => {
    const silent = createServer();
    silent.once("request", (_request, response) =>
      response.setHeader("epoxy-cluster", "ours").end('{"results":[{"ok":true,"version":1}]}'),
    );
    const arrived = once(silent, "request").then(() => once(silent, "request"));
    const healthy = createServer(
      (_request, response) =>
        void arrived.then(() => response.end('{"key":"k","value":"v","version":1}')),
    );
    const endpoints = [`http://${await hostOf(t, silent)}`, `http://${await hostOf(t, healthy)}`];
    const client = assembleClient(
      { endpoints, timeoutMs: 3_600_000 },
      { agent: create(), runtime: steadyRuntime },
    );
    await client.put("k", "v");
    assert.equal((await client.get("k"))?.value, "v");
    const [{ socket }] = await arrived;
    await until("the connection is closed", () => socket.destroyed);
    await client.close();
  });

test("an aborted request or watch that is still connecting holds up neither its caller nor close()", async (t) => {
  // The TLS handshake never completes.
  const url = `https://${await hostOf(t, createTcpServer())}`;
  const agent = createAgent();
  const failed = new Promise((resolve) => {
    const abort = agent.dispatch(
      { method: "GET", url, headers: {} },
      { isWanted: () => false, onError: resolve },
    );
    abort(new Error("the hedge has won"));
  });
  const stop = new AbortController();
  const opening = agent.openStream({ url, headers: {}, headersMs: 3_600_000, signal: stop.signal });
  stop.abort();
  await assert.rejects(opening, { name: "AbortError" });
  await agent.close();
  assert.equal(await failed, "closed", "close() has waited for the connect timeout");
});
