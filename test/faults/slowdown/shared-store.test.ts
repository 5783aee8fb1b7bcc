/** The remedies of docs/operating/install.md for two servers that starve each other on a slow store. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { running, type SimDatacenter } from "../../../sim/datacenter.ts";
import { createWorld, pause } from "../../../sim/world.ts";
import { startLoad, TIMEOUT_MS } from "./load.ts";
import { type Cell, formScene, type Request } from "./scene.ts";

const CELL: Cell = { fault: "store-500", regions: ["CA", "VA", "EU"], bad: "VA", servers: 2, seed: 1, seconds: 4 };

/** The writes that arrive at the slow region in two seconds, from `settleMs` after the remedy. */
async function ownWritesAfter(remedy: (bad: SimDatacenter) => void, settleMs: number): Promise<Request[]> {
  const world = createWorld("shared store", { limits: {} });
  async function run(): Promise<Request[]> {
    const scene = await formScene(world, CELL);
    await pause(world, 1_500);
    await startLoad(scene);
    scene.bad.slowStore = { ms: 500, untilMs: Number.POSITIVE_INFINITY };
    await pause(world, 1_000 * CELL.seconds);
    remedy(scene.bad);
    await pause(world, settleMs);
    const earlier = scene.requests.length;
    await pause(world, 2_000);
    const writes = scene.requests.slice(earlier).filter(({ region }) => region === scene.bad);
    for (let ms = 0; ms < TIMEOUT_MS && writes.some(({ endMs }) => endMs === null); ms += 100) await pause(world, 100);
    return writes;
  }
  let isDone = false;
  const writes = run().finally(() => {
    isDone = true;
  });
  await world.schedule.run(() => isDone || world.violation !== null);
  assert.equal(world.violation, null);
  return writes;
}

function assertSucceeded(writes: readonly Request[]): void {
  assert.ok(writes.length > 20, "writes were measured");
  assert.equal(writes.filter(({ isOk }) => !isOk).length, 0);
}

test("a region with two servers completes its writes once its slow store has recovered", async () => {
  assertSucceeded(await ownWritesAfter((bad) => Object.assign(bad, { slowStore: { ms: 0, untilMs: 0 } }), 1_000));
});

test("a region with a slow store completes its writes once its second server is stopped", async () => {
  assertSucceeded(await ownWritesAfter((bad) => running(bad)[1]?.kill("stopped"), TIMEOUT_MS));
});
