/**
 * The invariants that can be checked from a record and the one that it replaces. A bug that breaks
 * one stops the process before the write is durable, and before any peer can rely on it.
 * spec/INVARIANTS.md, "What a replica asserts", argues why no input can break them.
 */

import { assert, InvariantViolation } from "../protocol/assert.ts";
import { compareBallots } from "../protocol/ballot.ts";
import { isReceivingSnapshot } from "../protocol/chain.ts";
import { sameDeps } from "../protocol/deps.ts";
import { frontierWithin } from "../protocol/frontier.ts";
import type {
  InstanceRecord,
  Progress,
  RecordKind,
  Records,
  ReplicaState,
  Write,
} from "../protocol/types.ts";
import { sameValue } from "../protocol/value.ts";

/**
 * Must be called inside the step, where an error counts only once its reads are validated.
 *
 * @param before the record as the step last saw it; null if it is absent or was not read
 * @throws InvariantViolation
 */
export function assertMayReplace(before: Records[RecordKind] | null, write: Write): void {
  if (before === null || write.record === null) return;
  if (write.kind === "instance") {
    const violation = violationOf(before as InstanceRecord, write.record);
    if (violation !== null) throw new InvariantViolation(`instance ${write.id}: ${violation}`);
  } else if (write.kind === "replica") assertReplica(before as ReplicaState, write.record);
  else if (write.kind === "chain") assertChain(before as Records["chain"], write.record);
  else if (write.kind === "progress") assertProgress(before as Progress, write.record);
}

function violationOf(before: InstanceRecord, after: InstanceRecord): string | null {
  const acceptedOrder = compareBallots(after.acceptedBallot, before.acceptedBallot);
  if (compareBallots(after.ballot, before.ballot) < 0) return "its ballot fell (I3)";
  if (acceptedOrder < 0) return "its accepted ballot fell (I3)";
  if (compareBallots(after.acceptedBallot, after.ballot) > 0)
    return "its accepted ballot is above its ballot (I3)";
  if (after.executed && after.phase !== "committed") return "it is executed but not committed";
  if (before.phase === "committed") {
    if (after.phase !== "committed") return "it is no longer committed (I4)";
    // The close of an epoch overrules a faulty peer's Commit with a Nop (decision 14).
    const isOverruled = after.value === "nop" && !before.executed;
    if (after.epoch !== before.epoch || !(isOverruled || sameProposal(before, after)))
      return "its committed value, deps or epoch changed (I1)";
  }
  const isSameVote =
    before.phase === "accepted" && after.phase === "accepted" && acceptedOrder === 0;
  return isSameVote && !sameProposal(before, after) ? "it has two values at one ballot (I7)" : null;
}

/** A step copies the fields that it keeps, so comparing references usually suffices. */
function sameProposal(a: InstanceRecord, b: InstanceRecord): boolean {
  if (a.deps !== b.deps && !sameDeps(a.deps, b.deps)) return false;
  return a.value === null || b.value === null ? a.value === b.value : sameValue(a.value, b.value);
}

function assertReplica(before: ReplicaState, after: ReplicaState): void {
  assert(
    after.self === before.self && after.clusterId === before.clusterId,
    "the replica's identity changed",
  );
  // A resync returns to epoch 0, in which no replica votes (RECONFIGURE 10b).
  if (isReceivingSnapshot(after)) return;
  assert(
    after.epoch >= before.epoch,
    `the replica's epoch fell from ${before.epoch} to ${after.epoch} (I16)`,
  );
  assert(
    after.epoch > before.epoch || after.frozen || !before.frozen,
    `the replica is no longer frozen in epoch ${after.epoch} (I16)`,
  );
}

/** Each link's hash covers the link before it, so the last one stands for the whole chain. */
function assertChain({ links }: Records["chain"], after: Records["chain"]): void {
  assert(
    after.links[links.length - 1]?.hash === links.at(-1)?.hash,
    `the configuration of epoch ${links.length} was replaced or dropped (I17)`,
  );
}

function assertProgress(before: Progress, after: Progress): void {
  assert(frontierWithin(before.executed, after.executed), "the executed prefix shrank (I13)");
  assert(frontierWithin(before.globalFloor, after.globalFloor), "the global floor fell");
}
