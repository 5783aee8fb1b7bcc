/** Which process recovers an instance next: PROPOSAL 64 and 65. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { instanceId } from "../../protocol/ids.ts";
import { blankInstance } from "../../protocol/instance.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import type {
  ChainLink,
  Epoch,
  InstanceId,
  ReplicaId,
  ReplicaState,
  Slot,
} from "../../protocol/types.ts";
import { setPeer, standaloneContext } from "../support/standalone-context.ts";

const at5 = (slot: number) => instanceId(5 as ReplicaId, slot as Slot);

/** Replica 1 of five voters, of which 5 is down. */
function voter() {
  const { ctx, parts, at } = standaloneContext();
  const { recovery } = parts;
  ctx.identity.replica = { self: 1, epoch: 1, frozen: false } as unknown as ReplicaState;
  ctx.identity.chain = [{ epoch: 1, voters: [1, 2, 3, 4, 5] } as unknown as ChainLink];
  ctx.votingGuard.setUnverifiedStorage(null);
  const markReachable = () => {
    for (const id of [2, 3, 4])
      setPeer(ctx, id, { lastSeenMs: at.ms, syncMs: at.ms, roundTripMs: 10, epoch: 1 });
  };
  const recoversAt = (id: InstanceId) => {
    for (; at.ms < 60_000; at.ms += 10) {
      markReachable();
      recovery.recoverDue([id]);
      if (recovery.recoverer.running.has(id)) return at.ms;
    }
    return assert.fail("it is never recovered");
  };
  return { recovery, at, hear: markReachable, recoversAt };
}

test("the replica whose ballot failed last is last in the next order", () => {
  const after = (failed: number) => {
    const { recovery, hear: markReachable, recoversAt } = voter();
    markReachable();
    const blank = blankInstance(1 as Epoch, at5(7));
    recovery.schedule.recordUndecided(at5(7), {
      ...blank,
      ballot: { ...blank.ballot, counter: 1, replica: failed as ReplicaId },
    });
    return recoversAt(at5(7));
  };
  const places = [1, 2, 3, 4].map(after);
  // Among the reachable voters, 1 comes right after 4, and last after itself.
  assert.deepEqual(
    places,
    [...places].sort((a, b) => b - a),
  );
  assert.ok(new Set(places).size === 4, places.join());
});

test("while an older large value waits for its turn, no younger one is started", () => {
  const { recovery, at, hear: markReachable } = voter();
  at.ms = 100_000;
  markReachable();
  const [running, older, younger, small] = [1, 2, 3, 4].map(at5) as [
    InstanceId,
    InstanceId,
    InstanceId,
    InstanceId,
  ];
  const sizes = new Map([
    [running, 20 * 1024],
    [older, defaultLimits.recoveriesBytesMax],
    [younger, 20 * 1024],
    [small, 10],
  ]);
  let firstSeenMs = 0;
  for (const [id, bytes] of sizes) {
    recovery.schedule.recordUndecided(id, null);
    Object.assign(recovery.schedule.stuck.get(id) ?? {}, {
      firstSeenMs: firstSeenMs++,
      lastAttemptMs: 0,
      bytes,
      turnStartMs: 0,
    });
  }
  void recovery.recoverer.recover(running);
  recovery.recoverDue([...sizes.keys()]);
  assert.deepEqual([...recovery.recoverer.running.keys()], [running, small]);
});
