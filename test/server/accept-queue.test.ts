import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { test } from "node:test";
import { fakeApp, fakeReplica } from "./fake-replica.ts";

test("connections that wait are accepted before a page is read", async (t) => {
  let accepted = 0;
  let atFirstPage: number | undefined;
  const list = async () => {
    atFirstPage ??= accepted;
    return { entries: [], folders: [], next: null };
  };
  const { app } = fakeApp({ replica: { ...fakeReplica(), list } });
  t.after(() => app.close());
  app.server.on("connection", () => accepted++);
  await app.listen({ host: "127.0.0.1", port: 0 });
  const sockets = Array.from({ length: 50 }, () => connect(app.server.address().port, "127.0.0.1"));
  for (const socket of sockets) socket.end("GET /v1/kv?read=local HTTP/1.0\r\n\r\n").resume();
  await Promise.all(sockets.map((socket) => once(socket, "close")));
  assert.equal(atFirstPage, sockets.length);
});
