/**
 * Graceful shutdown: a request on an open connection gets its response with `Connection: close`,
 * and none is aborted.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { describe, type TestContext, test } from "node:test";
import type { FastifyInstance } from "fastify";
import type { KeyState } from "../../protocol/types.ts";
import { closeGracefully } from "../../server/http/closing.ts";
import { steadyClock } from "../support/steady-clock.ts";
import { formed, until } from "../support/steady-cluster.ts";
import { fakeApp, fakeReplica } from "./fake-replica.ts";

const get = (path: string) => `GET ${path} HTTP/1.1\r\nhost: x\r\n\r\n`;

async function connectTo(t: TestContext, app: FastifyInstance) {
  const socket = connect((app.server.address() as { port: number }).port, "127.0.0.1");
  t.after(() => socket.destroy());
  await once(socket, "connect");
  let text = "";
  socket.on("data", (chunk) => {
    text += chunk.toString("latin1");
  });
  const closed = once(socket, "close").then(([hadError]) => hadError as boolean);
  return {
    send: (request: string) => socket.write(request),
    said: () => text,
    closed,
    answered: (times: number) =>
      until(`${times} responses`, () => text.split("HTTP/1.1 ").length > times),
  };
}

async function listening(
  t: TestContext,
  ...given: Parameters<typeof fakeApp>
): Promise<FastifyInstance> {
  const { app } = fakeApp(...given);
  t.after(() => app.close());
  await app.listen({ host: "127.0.0.1", port: 0 });
  return app;
}

describe("a server that shuts down", () => {
  test("serves one last request on an idle connection, and takes no new connection", async (t) => {
    const app = await listening(t);
    const client = await connectTo(t, app);
    client.send(get("/v1/kv/a?read=local"));
    await client.answered(1);
    const { port } = app.server.address() as { port: number };
    const ending = closeGracefully(app, steadyClock, 5_000);
    client.send(get("/v1/kv/a?read=local"));
    await client.answered(2);
    assert.equal(await client.closed, false);
    const [first = "", last = ""] = client.said().split("HTTP/1.1 ").slice(1);
    assert.match(first, /^404/);
    assert.doesNotMatch(first, /connection: close/i);
    assert.match(last, /^404.*connection: close/is);
    assert.match(last, /"code":"notFound"/);
    const late = connect(port, "127.0.0.1");
    const [error] = (await once(late, "error")) as [NodeJS.ErrnoException];
    assert.equal(error.code, "ECONNREFUSED");
    await ending;
  });

  test("lets a request in flight complete, and then closes its connection", async (t) => {
    let release: (state: KeyState) => void = () => {};
    const held = new Promise<KeyState>((resolve) => {
      release = resolve;
    });
    const app = await listening(t, { replica: fakeReplica({ read: () => held }) });
    const client = await connectTo(t, app);
    client.send(get("/v1/kv/a"));
    await once(app.server, "request");
    const ending = closeGracefully(app, steadyClock, 5_000);
    // Longer than the time after which idle connections are closed.
    await steadyClock.sleep(700);
    release({ value: Buffer.from("late"), version: 3 });
    await client.answered(1);
    assert.equal(await client.closed, false);
    assert.match(client.said(), /^HTTP\/1.1 200.*connection: close.*late$/is);
    await ending;
  });

  test("closes idle connections, and all remaining ones after its timeout", async (t) => {
    const app = await listening(t, { replica: fakeReplica({ read: () => new Promise(() => {}) }) });
    const silent = await connectTo(t, app);
    const waiting = await connectTo(t, app);
    waiting.send(get("/v1/kv/a"));
    await once(app.server, "request");
    await closeGracefully(app, steadyClock, 1_000);
    await Promise.all([silent.closed, waiting.closed]);
    assert.equal(silent.said() + waiting.said(), "");
  });

  test("names the instance of a write without a quorum before it closes the connection", async (t) => {
    const cluster = await formed(t);
    const replica = cluster.replica(1);
    const app = await listening(t, { replica });
    for (const other of [2, 3]) cluster.isolate(other);
    const client = await connectTo(t, app);
    client.send("PUT /v1/kv/a HTTP/1.1\r\nhost: x\r\ncontent-length: 1\r\n\r\nv");
    await until("it is proposed", () => replica.report().inFlight === 1);
    await closeGracefully(app, steadyClock, 1_500, () => void replica.stop());
    assert.equal(await client.closed, false);
    assert.match(client.said(), /^HTTP\/1.1 504.*"code":"outcomeUnknown".*"instance":"1\.\d+"/s);
  });

  test("closes at once if no client is connected", async (t) => {
    const app = await listening(t);
    const startMs = steadyClock.monotonicMs();
    await closeGracefully(app, steadyClock, 20_000);
    assert.ok(
      steadyClock.monotonicMs() - startMs < 500,
      "it does not wait for idle connections to send a request",
    );
  });
});
