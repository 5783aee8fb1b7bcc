/** The simulator's model of a link with limited bandwidth. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createLimitedLink } from "../../sim/bandwidth.ts";
import { createWorld, pause, runUntil } from "../../sim/world.ts";

test("transfers share a link equally, and a cancelled one uses no more bandwidth", async () => {
  const world = createWorld("line");
  const line = createLimitedLink(world.schedule, 10);
  const there: (readonly [string, number])[] = [];
  const carry = (name: string, bytes: number) =>
    line.carry(bytes, () => there.push([name, Math.round(world.schedule.nowMs())]));
  carry("short", 1_000);
  carry("long", 3_000);
  const giveUp = carry("given up", 3_000);
  await runUntil(world, pause(world, 300));
  assert.deepEqual(there, [["short", 300]]);
  giveUp();
  await runUntil(world, pause(world, 1_000));
  assert.deepEqual(there.slice(1), [["long", 500]]);
  assert.equal(Math.round(line.carried()), 5_000);
});
