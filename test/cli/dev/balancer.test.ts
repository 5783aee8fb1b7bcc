/** The load balancer in front of the peer ports of a local datacenter with several servers. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { type TestContext, test } from "node:test";
import { startBalancer } from "../../../cli/dev/balancer.ts";
import { freePorts } from "../../support/ports.ts";

/** An echo server that prefixes its name. */
async function echo(t: TestContext, port: number, name: string): Promise<{ end(): void }> {
  const open = new Set<Socket>();
  const server = createServer((socket) => {
    open.add(socket);
    socket.on("error", () => undefined);
    socket.on("data", (chunk) => socket.write(`${name}: ${chunk}`));
  });
  server.listen(port, "127.0.0.1");
  await once(server, "listening");
  const end = () => {
    server.close();
    for (const socket of open) socket.destroy();
  };
  t.after(end);
  return { end };
}

/** null: the connection was closed without a response. */
async function send(port: number, text: string): Promise<string | null> {
  const socket = connect(port, "127.0.0.1");
  socket.on("error", () => undefined);
  socket.write(text);
  const [chunk] = await Promise.race([
    once(socket, "data"),
    once(socket, "close").then(() => [null]),
  ]);
  socket.destroy();
  return chunk === null ? null : String(chunk);
}

test("distributes connections round-robin, and skips a server that is down", async (t) => {
  const [port = 0, a = 0, b = 0] = await freePorts(3);
  const balancer = await startBalancer(port, [a, b]);
  t.after(() => balancer.close());
  assert.equal(await send(port, "nobody"), null);
  await echo(t, a, "a");
  assert.deepEqual([await send(port, "1"), await send(port, "2")], ["a: 1", "a: 2"]);
  const second = await echo(t, b, "b");
  assert.deepEqual([await send(port, "3"), await send(port, "4")].sort(), ["a: 3", "b: 4"].sort());
  second.end();
  assert.deepEqual([await send(port, "5"), await send(port, "6")], ["a: 5", "a: 6"]);
});

test("a server that stops closes its connections, and the balancer's stop closes all", async (t) => {
  const [port = 0, a = 0] = await freePorts(2);
  const balancer = await startBalancer(port, [a]);
  const server = await echo(t, a, "a");
  const held = async () => {
    const socket = connect(port, "127.0.0.1");
    socket.on("error", () => undefined);
    socket.write("x");
    await once(socket, "data");
    return { closed: new Promise((resolve) => socket.once("close", resolve)) };
  };
  const first = await held();
  server.end();
  await first.closed;
  await echo(t, a, "a");
  const second = await held();
  balancer.close();
  await second.closed;
});

test("a port that is taken is an error that names it", async (t) => {
  const [port = 0] = await freePorts(1);
  await echo(t, port, "other");
  await assert.rejects(startBalancer(port, [1]), new RegExp(`port ${port}`));
});
