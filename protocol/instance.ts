/** The record of one instance: how it is created, read and committed. */
import { assert, Contradiction } from "./assert.ts";
import { ownerBallot } from "./ballot.ts";
import { register } from "./conflict-index.ts";
import { NO_DEPS, sameDeps } from "./deps.ts";
import { chainOutcomeOf, recordIn, type VoterState } from "./epoch-fence.ts";
import { covers } from "./frontier.ts";
import { instanceName } from "./ids.ts";
import type { Limits } from "./limits.ts";
import type { Deps, Epoch, InstanceId, InstanceRecord, Value, View, Write } from "./types.ts";
import { samePayload, sameValue } from "./value.ts";

/** The record of an instance that a replica knows nothing of. It means the same as no record. */
export function blankInstance(epoch: Epoch, id: InstanceId): InstanceRecord {
  const ballot = ownerBallot(epoch, id);
  return {
    id,
    epoch,
    phase: "initial",
    ballot,
    acceptedBallot: ballot,
    value: null,
    deps: NO_DEPS,
    initPayload: null,
    initDeps: null,
    executed: false,
    waitingCount: 0,
    path: null,
    outcomes: null,
    resubmittedAs: null,
  };
}

export function getInstance(view: View, id: InstanceId): InstanceRecord | null {
  return view.get("instance", instanceName(id));
}

/**
 * The record of an id that is in the conflict index. Null if all members have executed the instance
 * and its record was pruned. It is then below the global floor, or below the floor of earlier data
 * that a resync discarded (RECONFIGURE 10b).
 */
export function getIndexed(
  view: View,
  { progress }: VoterState,
  id: InstanceId,
): InstanceRecord | null {
  const record = getInstance(view, id);
  assert(
    record !== null || covers(progress.executed, id),
    `${instanceName(id)} is in the index without a record`,
  );
  return record;
}

export function putInstance(record: InstanceRecord): Write {
  return { kind: "instance", id: instanceName(record.id), record };
}

export type CommitInput = {
  readonly id: InstanceId;
  readonly epoch: Epoch;
  readonly value: Value;
  readonly deps: Deps;
  readonly path: InstanceRecord["path"];
};

/**
 * Commits an instance, at any ballot. A committed record does not change any more, except that its
 * `path` may become known: replicas do not agree on the path (PROPOSAL 25 to 27).
 *
 * @throws Contradiction if the instance is committed with another decision, or if its epoch was
 *   closed without it
 */
export function commitInstance(
  view: View,
  state: VoterState,
  input: CommitInput,
  limits: Limits,
): Write[] {
  const { id, epoch, value, path } = input;
  const deps = value === "nop" ? NO_DEPS : input.deps;
  const known = getInstance(view, id);
  // The instance came with a snapshot, or was dropped. With a new record it would be executed twice
  // (PROPOSAL 27).
  if (known === null && covers(state.progress.executed, id)) return [];
  if (known?.phase === "committed") {
    if (known.value === null || !sameValue(known.value, value))
      throw new Contradiction(`${instanceName(id)}: two values committed`);
    if (!sameDeps(known.deps, deps))
      throw new Contradiction(`${instanceName(id)}: two dependency sets committed`);
    return known.path === null && path !== null ? [putInstance({ ...known, path })] : [];
  }
  if (value !== "nop" && chainOutcomeOf(state.chain, epoch, id) === "nop") {
    throw new Contradiction(
      `${instanceName(id)}: committed in epoch ${epoch}, whose close does not list it`,
    );
  }
  const before = recordIn(known, epoch) ?? blankInstance(epoch, id);
  const taken = takeValue(view, state, before, value, limits);
  return [
    ...taken.writes,
    putInstance({ ...before, epoch, phase: "committed", value: taken.value, deps, path }),
  ];
}

/**
 * The value for the record, and the writes of its index entries. If the record has the payload
 * already, the index has its entries, too (PROPOSAL 25a). Then the record keeps its own copy of the
 * payload, and the index is not read.
 */
export function takeValue(
  view: View,
  { progress }: VoterState,
  { id, value: before, initPayload }: InstanceRecord,
  value: Value,
  limits: Limits,
): { readonly value: Value; readonly writes: readonly Write[] } {
  if (value === "nop") return { value, writes: [] };
  if (before !== null && sameValue(before, value)) return { value: before, writes: [] };
  if (initPayload !== null && samePayload(initPayload, value))
    return { value: initPayload, writes: [] };
  // The deps are decided, so the conflicts are not needed.
  return {
    value,
    writes: register(view, { id, payload: value, known: null, progress }, limits).writes,
  };
}
