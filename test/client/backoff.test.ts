/**
 * A TCP load balancer stops routing to a server that backs off (LATENCY 77), but leaves its
 * connections open.
 */

import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import { test } from "node:test";
import { BACKING_OFF } from "../../proposals/core/status.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed } from "../support/virtual-cluster.ts";
import { listen } from "../support/virtual-network.ts";
import { virtualServer } from "../support/virtual-servers.ts";

async function stage(t) {
  const { replica, store } = (await formed(t)).process(1);
  const state = { isBackingOff: false };
  const yielding = {
    ...replica,
    isBackingOff: () => state.isBackingOff,
    propose: (input) =>
      state.isBackingOff
        ? Promise.reject(new EpoxyError("notReady", BACKING_OFF))
        : replica.propose(input),
    onBarrier: (listener) =>
      replica.onBarrier((beganMs) => state.isBackingOff || listener(beganMs)),
  };
  const first = await virtualServer(t, { replica: yielding, store });
  const second = await virtualServer(t, { replica, store });
  const route = (socket) =>
    (state.isBackingOff ? second : first).app.server.emit("connection", socket);
  return {
    state,
    first,
    client: virtualClient(t, {
      endpoints: [listen(t, new EventEmitter().on("connection", route)).url],
    }),
  };
}

// The virtual agent never reuses a connection, so this test reads the header that makes a real one
// reconnect.
test("a server that backs off closes the connections of single writes, multiplexed writes and watches", async (t) => {
  const { state, first } = await stage(t);
  const client = virtualClient(t, { endpoints: [first.url], maxAttempts: 1 });
  await client.put("k", "before");
  const seen = new Set();
  first.app.server.prependListener("request", ({ url }, response) => {
    response.setHeader("connection", "keep-alive");
    response.on("close", () =>
      seen.add(`${url.split(/[/?]/)[2]} ${response.getHeader("connection")}`),
    );
  });
  state.isBackingOff = true;
  await assert.rejects(client.put("k", "refused"), { code: "notReady" });
  await Promise.allSettled(Array.from({ length: 20 }, () => client.put("k", "refused")));
  for await (const _ of client.watch({ gapFirst: true })) break;
  await virtualClock.sleep(100);
  assert.deepEqual([...seen].sort(), ["joined close", "proposals close", "watch close"]);
});

test("a cache leaves a server that backs off", async (t) => {
  const { state, client } = await stage(t);
  const cache = await client.cache("k");
  state.isBackingOff = true;
  await virtualClock.sleep(12_000);
  assert.ok(cache.ageMs() < 3_000, `${cache.ageMs()} ms`);
});
