/**
 * Validate: whether the value that a recovery wants to finish could have been decided at ballot 0
 * (PROPOSAL 37 to 39).
 */
import { compareBallots } from "./ballot.ts";
import { register } from "./conflict-index.ts";
import { hasDep, sameDeps } from "./deps.ts";
import { chainOutcomeOf, type VoterState } from "./epoch-fence.ts";
import { getIndexed, putInstance } from "./instance.ts";
import type { Limits } from "./limits.ts";
import type { AcceptorReply, AcceptorRequest, ValidateConflict } from "./messages.ts";
import type { InstanceId, InstanceRecord, Step, View } from "./types.ts";
import { samePayload } from "./value.ts";

type ValidateRequest = Extract<AcceptorRequest, { kind: "validate" }>;

/**
 * The scan and the entry in the index are one step. From then on every conflicting PreAccept at
 * this replica gets `id` into its deps.
 */
export function onValidate(
  view: View,
  state: VoterState,
  record: InstanceRecord,
  request: ValidateRequest,
  limits: Limits,
): Step<AcceptorReply> {
  const { id, ballot, payload, deps } = request;
  const { initPayload, initDeps } = record;
  // One id has one initial value. A different one comes from lost storage or a faulty peer, and
  // gets no vote (PROPOSAL 37).
  const sameInit =
    initPayload === null ||
    initDeps === null ||
    (samePayload(initPayload, payload) && sameDeps(initDeps, deps));
  if (compareBallots(record.ballot, ballot) !== 0 || !sameInit) {
    return { reply: { kind: "nack", id, ballot: record.ballot }, writes: [] };
  }
  const registration = register(
    view,
    { id, payload, known: deps.floor, progress: state.progress },
    limits,
  );
  const conflicts: ValidateConflict[] = [];
  for (const other of [...registration.conflicts].sort((a, b) => a - b)) {
    const conflict = invalidating(view, state, request, other);
    if (conflict !== null) conflicts.push(conflict);
  }
  // The instance is indexed, so that later conflicts find it. Validate is no vote for the value, so
  // phase, value, deps and accepted ballot stay as they are (PROPOSAL 39).
  const writes = [...registration.writes];
  if (initPayload === null)
    writes.push(putInstance({ ...record, initPayload: payload, initDeps: deps }));
  return { reply: { kind: "validateOk", id, ballot, conflicts }, writes };
}

/**
 * `other`, if neither instance depends on the other one, or if it may end so. null: `other` does
 * not speak against the value (PROPOSAL 38).
 */
function invalidating(
  view: View,
  state: VoterState,
  { id, epoch, deps }: ValidateRequest,
  other: InstanceId,
): ValidateConflict | null {
  if (hasDep(deps, other)) return null;
  const record = getIndexed(view, state, other);
  // The global floor passed `other` only because the owner knows that `id` is decided
  // (PROPOSAL 57). Rules a and b find a value that was decided by accepts. So `id` was committed
  // fast, and this scan must not speak against that.
  if (record === null) return null;
  // Epochs order these two: every instance of an earlier epoch comes before those of a later one,
  // without being in their deps.
  if (record.epoch !== epoch) return null;
  if (record.phase === "committed") {
    return record.value !== "nop" && !hasDep(record.deps, id)
      ? { id: other, committed: true }
      : null;
  }
  if (record.initDeps === null || hasDep(record.initDeps, id)) return null;
  return chainOutcomeOf(state.chain, epoch, other) === "nop"
    ? null
    : { id: other, committed: false };
}
