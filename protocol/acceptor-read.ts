/** A voter's side of a linearizable read (PROPOSAL 58 and 59). */
import { assert } from "./assert.ts";
import { pagesAbove } from "./conflict-index.ts";
import {
  chainOutcomeOf,
  notVoting,
  refusesNew,
  staleEpoch,
  type VoterState,
  voterStateOf,
} from "./epoch-fence.ts";
import { covers, maxFrontier } from "./frontier.ts";
import { getIndexed, getInstance } from "./instance.ts";
import type { PeerReplyOf, RefusedByEpoch } from "./messages.ts";
import type { Epoch, Footprint, Frontier, InstanceId, Step, View } from "./types.ts";

/**
 * Every id that is registered here as writing `wanted` or adding to it, in any phase, above the
 * floor that the reply names. Committed Nops are left out. The floor covers the global floor and
 * `executedThere`, which the reader is known to have executed.
 *
 * @param announce is called with all instances that will be read, before the first one is read
 */
export function readIndex(
  view: View,
  epoch: Epoch,
  wanted: readonly Footprint[],
  executedThere: Frontier = [],
  announce: (ids: readonly InstanceId[]) => void = () => undefined,
): Step<PeerReplyOf<"readIndexOk"> | RefusedByEpoch> {
  const state = readerState(view, epoch);
  if ("kind" in state) return { reply: state, writes: [] };
  const floor = maxFrontier([state.progress.globalFloor, executedThere]);
  const ids = new Set<InstanceId>();
  let hasAdders = false;
  for (const footprint of wanted) {
    for (const { id, access } of pagesAbove(view, footprint, floor).flatMap(
      ({ entries }) => entries,
    )) {
      // An add that the reader has executed counts too: a later add may come that does not wait for
      // it.
      if (access === "add" && !covers(state.progress.globalFloor, id)) hasAdders = true;
      if (access !== "read" && !covers(floor, id)) ids.add(id);
    }
  }
  const found = [...ids].sort((a, b) => a - b);
  // Instances that are executed here are listed even if they are Nops. After an outage a reader
  // lacks thousands of them, and the voter would have to load the whole value of each one to filter
  // out the Nops.
  const isPassed = (id: InstanceId) => covers(state.progress.executed, id);
  announce(found.filter((id) => !isPassed(id)));
  const named = found.filter((id) => isPassed(id) || !isNop(view, state, id));
  return { reply: { kind: "readIndexOk", ids: named, hasAdders, globalFloor: floor }, writes: [] };
}

/**
 * The same for a list. `open` has every id above the executed prefix that had a record here at some
 * moment after the request arrived, and before this step runs (PROPOSAL 61b).
 *
 * @param unvoted the ids whose records probably hold no vote. Each is left out if that is so, since
 *   a slow quorum has voted for every committed instance. No other record is read
 */
export function readOpen(
  view: View,
  epoch: Epoch,
  open: readonly InstanceId[],
  unvoted: readonly InstanceId[] = [],
): Step<PeerReplyOf<"readIndexOk"> | RefusedByEpoch> {
  const state = readerState(view, epoch);
  if ("kind" in state) return { reply: state, writes: [] };
  const { executed } = state.progress;
  const omitted = new Set(unvoted.filter((id) => getInstance(view, id)?.phase === "initial"));
  const ids = open.filter((id) => !covers(executed, id) && !omitted.has(id));
  return {
    reply: { kind: "readIndexOk", ids, hasAdders: true, globalFloor: executed },
    writes: [],
  };
}

/**
 * The state of a voter of exactly this epoch, or the refusal to send to the reader (PROPOSAL 59).
 */
function readerState(view: View, epoch: Epoch): VoterState | RefusedByEpoch {
  const state = voterStateOf(view);
  if (state !== null && epoch < state.replica.epoch) return staleEpoch(state, epoch);
  if (state !== null && epoch > state.replica.epoch) return notVoting(state);
  const refused = refusesNew(state);
  if (refused !== null) return refused;
  assert(state !== null, "a replica without identity was not refused");
  return state;
}

function isNop(view: View, state: VoterState, id: InstanceId): boolean {
  const record = getIndexed(view, state, id);
  if (record === null) return false;
  return record.phase === "committed"
    ? record.value === "nop"
    : chainOutcomeOf(state.chain, record.epoch, id) === "nop";
}
