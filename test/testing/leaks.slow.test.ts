/** A test suite starts thousands of servers in one process, so a closed one must leave nothing. */
import assert from "node:assert/strict";
import { createHook } from "node:async_hooks";
import { once } from "node:events";
import { get, request } from "node:http";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { systemClock } from "../../server/clock.ts";
import { startMemoryServer } from "../../server/test-server/memory-server.ts";

setFlagsFromString("--expose-gc");
const gc = runInNewContext("gc");

const SERVERS = 100;
/** These fill the caches of the process, and let V8 compile the code. */
const WARM_UP = 20;
/** Leaves room for the code that V8 goes on compiling. A live server takes many times as much. */
const GROWTH_BYTES_MAX = 50_000;
/** Node has a timer of its own for the Date header. */
const PROCESS_TIMERS = 1;

/** Without an agent, so that the client keeps no socket and no timer. */
async function send(method: string, url: string, body: string): Promise<void> {
  const options = { method, headers: { "content-type": "application/json" }, agent: false };
  const [response] = await once(request(url, options).end(body), "response");
  assert.ok(response.statusCode < 300, `${url}: ${response.statusCode}`);
  await once(response.resume(), "end");
}

/** @returns a reference to the server's clock, which its replica and its routes hold */
async function useOneServer(): Promise<WeakRef<object>> {
  const clock = { ...systemClock, busyShare: () => 0 };
  const { url, close } = await startMemoryServer({ clock });
  const [watch] = await once(get(`${url}/v1/watch?progress=true`, { agent: false }), "response");
  const isOver = new Promise((resolve) => watch.resume().once("close", resolve));
  await send("PUT", `${url}/v1/kv/k`, "v");
  await send("POST", `${url}/v1/leases`, '{"ttlMs":60000}');
  await close();
  await isOver;
  return new WeakRef(clock);
}

async function heapBytes(): Promise<number> {
  // Destroy hooks run, and weak references are cleared, only in later turns.
  for (let i = 0; i < 3; i++) {
    await nextTurn();
    gc();
  }
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

test("a hundred servers, each closed with a lease and an open watch, leave no memory, timer or port", async (t) => {
  // Unlike getActiveResourcesInfo, a hook also sees unreferenced timers.
  const open = new Map<number, string>();
  const hook = createHook({
    init: (id, type) => void (/^(Timeout|TCP(SERVER)?WRAP)$/.test(type) && open.set(id, type)),
    destroy: (id) => void open.delete(id),
  }).enable();
  t.after(() => hook.disable());

  for (let i = 0; i < WARM_UP; i++) await useOneServer();
  const beforeBytes = await heapBytes();
  const clocks: WeakRef<object>[] = [];
  for (let i = 0; i < SERVERS; i++) clocks.push(await useOneServer());
  const grownBytes = ((await heapBytes()) - beforeBytes) / SERVERS;

  const left = [...open.values()];
  t.diagnostic(`${Math.round(grownBytes)} bytes for each server; still open: ${left}`);
  assert.deepEqual(
    left.filter((type) => type !== "Timeout"),
    [],
  );
  assert.ok(left.length <= PROCESS_TIMERS, `${left.length} timers are left`);
  assert.equal(clocks.filter((clock) => clock.deref() !== undefined).length, 0);
  assert.ok(grownBytes < GROWTH_BYTES_MAX, `each server left ${grownBytes} bytes`);
});
