/** Epoch fencing: which requests a replica may vote on in each epoch (PROPOSAL 2 to 8). */
import { chainOf, linkOf, linksAfter, progressOf, statusOf } from "./chain.ts";
import { ownerOf } from "./ids.ts";
import type { RefusedByEpoch } from "./messages.ts";
import { inSettled } from "./settled.ts";
import type {
  ChainLink,
  Epoch,
  InstanceId,
  InstanceRecord,
  Progress,
  ReplicaId,
  ReplicaState,
  Settled,
  View,
} from "./types.ts";

/** The epoch, the configuration and the progress of this replica. Each step reads them once. */
export type VoterState = {
  readonly replica: ReplicaState;
  readonly chain: readonly ChainLink[];
  /**
   * The link of the replica's own epoch. null: the replica is learning and has activated no epoch.
   */
  readonly link: ChainLink | null;
  readonly voter: boolean;
  /**
   * The replica starts nothing new in its epoch, because it acknowledged Freeze or knows the next
   * link.
   */
  readonly frozen: boolean;
  readonly progress: Progress;
};

/** null for a replica without identity. */
export function voterStateOf(view: View): VoterState | null {
  const replica = view.get("replica", "");
  if (replica === null) return null;
  const chain = chainOf(view);
  const link = linkOf(chain, replica.epoch);
  return {
    replica,
    chain,
    link,
    voter: link?.voters.includes(replica.self) ?? false,
    frozen: replica.frozen || linkOf(chain, replica.epoch + 1) !== null,
    progress: progressOf(view),
  };
}

/**
 * What the chain alone says about an instance that a message names as one of `epoch`:
 * `earlier`: K of the earlier epochs has it, so it is decided, and no vote of `epoch` may change
 * it. `nop`: K of the epoch that could have decided it lacks it, so it is a committed Nop
 * everywhere, with or without a record. `open`: neither of these.
 */
export type ChainOutcome = "open" | "earlier" | "nop";

/**
 * What the chain says about an instance known to be of `epoch`: the end of an epoch makes a Nop of
 * every instance that K lacks. If the link of `epoch` is not known yet, as with an early commit,
 * the result is `open` (PROPOSAL 6).
 */
export function chainOutcomeOf(
  chain: readonly ChainLink[],
  epoch: Epoch,
  id: InstanceId,
): ChainOutcome {
  const outcome = chainOutcomeOfSlot(chain, epoch, id);
  if (outcome !== "open") return outcome;
  const closed = linkOf(chain, epoch + 1)?.settled ?? null;
  return closed !== null && !inSettled(closed, id) ? "nop" : "open";
}

/**
 * What the chain says about an id whose epoch no record shows. The sender may have inferred the id
 * from later slots of its column. Above the boundary of K the id may belong to the next epoch, and
 * a closed epoch must not call it a Nop (PROPOSAL 6).
 */
export function chainOutcomeOfSlot(
  chain: readonly ChainLink[],
  epoch: Epoch,
  id: InstanceId,
): ChainOutcome {
  const opened = linkOf(chain, epoch)?.settled ?? null;
  if (opened !== null) {
    if (inSettled(opened, id)) return "earlier";
    if (isBelowBoundary(opened, id)) return "nop";
  }
  const closed = linkOf(chain, epoch + 1)?.settled ?? null;
  return closed !== null && !inSettled(closed, id) && isBelowBoundary(closed, id) ? "nop" : "open";
}

/**
 * An id that no member has a record of is a Nop for ever if its owner was removed and K of the last
 * epoch in which the owner voted lacks the id. This gives that epoch, or null if the id may be
 * something else. `removed` must come from the members key as executed here. Then no link that this
 * replica lacks has the owner among its voters (RECONFIGURE 9a).
 */
export function epochOfAbandoned(
  chain: readonly ChainLink[],
  removed: readonly ReplicaId[],
  id: InstanceId,
): Epoch | null {
  const owner = ownerOf(id);
  if (!removed.includes(owner)) return null;
  const last = chain.findLast(({ voters }) => voters.includes(owner));
  const closed = last === undefined ? null : linkOf(chain, last.epoch + 1);
  return last !== undefined && closed !== null && !inSettled(closed.settled, id)
    ? last.epoch
    : null;
}

/** Whether K names a later slot of the same column. No later epoch uses a slot below that one. */
function isBelowBoundary({ listed }: Settled, id: InstanceId): boolean {
  const above = listed.find((other) => other > id);
  return above !== undefined && ownerOf(above) === ownerOf(id);
}

/**
 * Whether this record shows that its instance is of `epoch`. A promise to a recovery does not show
 * it: the recovering replica may have inferred the slot, in an epoch that it did not know to be
 * over.
 */
export function isOf(record: InstanceRecord | null, epoch: Epoch): boolean {
  return (
    record !== null &&
    record.epoch === epoch &&
    (record.phase !== "initial" || record.initPayload !== null)
  );
}

/**
 * The record as `epoch` sees it. An undecided record of an earlier epoch counts as absent, since
 * its id is no instance of that epoch any more.
 */
export function recordIn(record: InstanceRecord | null, epoch: Epoch): InstanceRecord | null {
  return record !== null && record.phase !== "committed" && record.epoch < epoch ? null : record;
}

/**
 * Whether this voter may join a recovery of `id`, validate it, or accept a command for it. A frozen
 * voter is limited to its report, and later to K, so that no command is committed outside K
 * (PROPOSAL 7).
 */
export function mayTake(state: VoterState, id: InstanceId): boolean {
  if (!state.frozen) return true;
  const next = linkOf(state.chain, state.replica.epoch + 1);
  const allowed = next === null ? state.replica.reported : next.settled;
  return allowed !== null && inSettled(allowed, id);
}

/**
 * The refusal of a request that starts something new in the replica's own epoch, or null. Only a
 * voter takes one, and only until it freezes, since its report must be complete (PROPOSAL 4, 5 and
 * 7).
 */
export function refusesNew(state: VoterState | null): RefusedByEpoch | null {
  if (state === null || !state.voter) return notVoting(state);
  return state.frozen ? { kind: "frozen", epoch: state.replica.epoch } : null;
}

export function notVoting(state: VoterState | null): RefusedByEpoch {
  if (state === null) return { kind: "notVoting", epoch: 0, status: "joining" };
  const { replica, chain } = state;
  return { kind: "notVoting", epoch: replica.epoch, status: statusOf(replica, chain, null) };
}

/** The reply to a sender in an older epoch, with the links that it lacks. */
export function staleEpoch(state: VoterState, epoch: Epoch): RefusedByEpoch {
  return { kind: "staleEpoch", links: linksAfter(state.chain, epoch) };
}
