/**
 * What the coordinator of a recovery concludes from the replies, by rules a to l (PROPOSAL 31 to
 * 50).
 */
import { assert, assertAgreed } from "./assert.ts";
import { compareBallots } from "./ballot.ts";
import { hasDep, NO_DEPS, sameDeps, unionDeps } from "./deps.ts";
import { instanceName, ownerOf } from "./ids.ts";
import type { PeerReplyOf, ValidateConflict } from "./messages.ts";
import type { Thresholds } from "./quorum.ts";
import type { Deps, InstanceId, InstanceRecord, Payload, ReplicaId, Value } from "./types.ts";
import { samePayload } from "./value.ts";

type RecoverOk = PeerReplyOf<"recoverOk">;
/** The coordinator proposes this at the recovery's ballot. */
export type Proposal = { readonly kind: "accept"; readonly value: Value; readonly deps: Deps };
/**
 * An initial value that may have been committed fast, and the replies that speak for it. Validate
 * checks it.
 */
export type Candidate = {
  readonly payload: Payload;
  readonly deps: Deps;
  /** The voters that replied to Recover. Validate goes to exactly these. */
  readonly quorum: readonly ReplicaId[];
  /** How many of them pre-accepted it with the owner's own deps: |R|. */
  readonly count: number;
  /** What to propose once a fast commit is ruled out (rule l). */
  readonly fallback: Proposal;
};

const NOP: Proposal = { kind: "accept", value: "nop", deps: NO_DEPS };

/**
 * Rules a to e, k and l, on all replies so far. A ballot's first result other than `wait` is final:
 * it must not be evaluated again.
 *
 * @param input.replies of voters of the instance's epoch, all at the recovery's ballot
 */
export function concludeRecover(input: {
  readonly thresholds: Thresholds;
  readonly id: InstanceId;
  readonly replies: ReadonlyMap<ReplicaId, RecoverOk>;
}): Proposal | ({ readonly kind: "validate" } & Candidate) | { readonly kind: "wait" } {
  const { thresholds, id, replies } = input;
  // Fewer replies than a slow quorum could miss a value that was chosen (PROPOSAL 31).
  if (replies.size < thresholds.slow) return { kind: "wait" };
  assertOneBallot(id, [...replies.values()]);
  // A committed value is final, and the one accepted at the highest ballot may have been chosen, so
  // these come first (PROPOSAL 32 and 33, rules a and b).
  const decided = acceptedValue([...replies.values()]);
  if (decided !== null) return decided;
  // If a slow quorum has found no conflict outside D0, no other deps can have been committed
  // (PROPOSAL 33a, rule k).
  const preaccepted = [...replies.values()].filter(({ phase }) => phase === "preaccepted");
  const agreed = preaccepted.filter(agreesWithOwner);
  const confirmed = slowPathValue(thresholds, agreed);
  if (confirmed !== null) return confirmed;
  // The fallback is proposed once a fast commit is ruled out. The pre-accepts of a slow quorum
  // order all conflicts, so they can finish the write. With fewer it is a Nop (PROPOSAL 33b,
  // rule l).
  const fallback = slowPathValue(thresholds, preaccepted) ?? NOP;
  // The owner has not committed. It has joined this ballot, so it never will commit at its own
  // (PROPOSAL 34, rule c).
  if (replies.has(ownerOf(id))) return fallback;
  // A fast quorum lacks at most e voters. So if all but e of the replies agree with D0, the
  // instance may have been committed fast, and its value must be validated (PROPOSAL 35, rule d).
  const [first] = agreed;
  if (first !== undefined && agreed.length >= replies.size - thresholds.e) {
    const { initPayload: payload, initDeps: deps } = first;
    assertAgreed(payload !== null && deps !== null, "agreed without an initial value");
    for (const { initDeps } of agreed)
      assertAgreed(
        initDeps !== null && sameDeps(initDeps, deps),
        `${instanceName(id)}: two initial dependency sets`,
      );
    return {
      kind: "validate",
      payload,
      deps,
      quorum: [...replies.keys()].sort((a, b) => a - b),
      count: agreed.length,
      fallback,
    };
  }
  // Too few voters agree with D0 for a fast commit to have happened (PROPOSAL 36, rule e).
  return fallback;
}

/**
 * The value of a slow path with these pre-accepts, or null unless they are a slow quorum with one
 * initial value. The owner's vote is never assumed: its store may have lost it, and the slot may
 * have been used again (decision 0034).
 */
function slowPathValue({ slow }: Thresholds, votes: readonly RecoverOk[]): Proposal | null {
  const [first] = votes;
  if (first === undefined || votes.length < slow) return null;
  const { initPayload, initDeps } = first;
  assertAgreed(
    initPayload !== null && initDeps !== null,
    `${instanceName(first.id)}: pre-accepted without an initial value`,
  );
  for (const vote of votes) {
    if (vote.initPayload === null || !samePayload(vote.initPayload, initPayload)) return null;
    if (vote.initDeps === null || !sameDeps(vote.initDeps, initDeps)) return null;
  }
  return {
    kind: "accept",
    value: initPayload,
    deps: votes.map(({ deps }) => deps).reduce(unionDeps, initDeps),
  };
}

/**
 * A committed value if there is one. Otherwise the value with the highest ballot at which it was
 * accepted, not the highest ballot joined.
 */
function acceptedValue(replies: readonly RecoverOk[]): Proposal | null {
  let best: RecoverOk | null = null;
  for (const reply of replies) {
    if (reply.phase === "committed") return proposalOf(reply);
    if (reply.phase !== "accepted") continue;
    if (best === null || compareBallots(reply.acceptedBallot, best.acceptedBallot) > 0)
      best = reply;
  }
  return best === null ? null : proposalOf(best);
}

function proposalOf({ id, value, deps }: RecoverOk): Proposal {
  assertAgreed(value !== null, `${instanceName(id)}: accepted without a value`);
  return { kind: "accept", value, deps };
}

function agreesWithOwner({ deps, initDeps }: RecoverOk): boolean {
  return initDeps !== null && sameDeps(deps, initDeps);
}

function assertOneBallot(id: InstanceId, replies: readonly RecoverOk[]): void {
  const [first] = replies;
  for (const reply of replies) {
    assertAgreed(
      reply.id === id,
      `a reply about ${instanceName(reply.id)} in the recovery of ${instanceName(id)}`,
    );
    assertAgreed(
      first !== undefined && compareBallots(reply.ballot, first.ballot) === 0,
      `${instanceName(id)}: replies of two ballots`,
    );
  }
}

/**
 * Rules f to i. The result is `incomplete` until the whole quorum has replied. If one of them
 * fails, the recovery needs a new ballot.
 */
export function concludeValidate(
  input: Candidate & {
    readonly thresholds: Thresholds;
    readonly id: InstanceId;
    readonly conflicts: ReadonlyMap<ReplicaId, readonly ValidateConflict[]>;
  },
):
  | Proposal
  | { readonly kind: "waitFor"; readonly ids: readonly InstanceId[] }
  | { readonly kind: "incomplete" } {
  const { thresholds, payload, deps, quorum, count, fallback, conflicts } = input;
  // Any member of the quorum may be the only one that knows a conflict, so all must reply
  // (PROPOSAL 40).
  if (!quorum.every((replica) => conflicts.has(replica))) return { kind: "incomplete" };
  const all = quorum.flatMap((replica) => conflicts.get(replica) ?? []);
  // No conflict contradicts the value, so it is safe whether or not it was committed fast
  // (PROPOSAL 41, rule f).
  if (all.length === 0) return { kind: "accept", value: payload, deps };
  // A conflicting instance is committed, and neither one depends on the other. So this instance was
  // not committed fast (PROPOSAL 42, rule g).
  if (all.some(({ committed }) => committed)) return fallback;
  // For a fast commit all voters outside the quorum must have agreed, and that owner among them,
  // before it submitted its own instance. But then that instance would have this one in its deps
  // (PROPOSAL 43, rule h).
  if (count === quorum.length - thresholds.e && all.some(({ id }) => !quorum.includes(ownerOf(id))))
    return fallback;
  // The conflicts are undecided, and may still be committed with or without this instance in their
  // deps. So the coordinator waits for them (PROPOSAL 44, rule i).
  return { kind: "waitFor", ids: [...new Set(all.map(({ id }) => id))].sort((a, b) => a - b) };
}

/**
 * Rules j1 to j4. The caller applies j5: a higher ballot ends this recovery.
 *
 * @param input.conflicts this replica's newest records of `waitFor`. An id whose record was dropped
 *   decides nothing: the global floor passed it only because this instance's owner knows that this
 *   instance is decided. A new ballot finds that decision
 * @param input.late the RecoverOks at this ballot. Those of the quorum are ignored
 */
export function concludeWaiting(
  input: Candidate & {
    readonly thresholds: Thresholds;
    readonly id: InstanceId;
    readonly waitFor: readonly InstanceId[];
    readonly conflicts: ReadonlyMap<InstanceId, InstanceRecord | null>;
    readonly late: ReadonlyMap<ReplicaId, RecoverOk>;
  },
): Proposal | { readonly kind: "wait" } {
  const { thresholds, id, payload, deps, quorum, fallback, waitFor, conflicts } = input;
  assert(waitFor.length > 0, `${instanceName(id)} waits for nothing`);
  const late = [...input.late].filter(([replica]) => !quorum.includes(replica));
  // A late reply from outside the quorum can end the wait. An accepted or committed value counts
  // before the owner's reply, since it may have been chosen (PROPOSAL 49, rule j4).
  const decided = acceptedValue(late.map(([, reply]) => reply));
  if (decided !== null) return decided;
  if (late.some(([replica]) => replica === ownerOf(id))) return fallback;
  const records = waitFor.map((other) => conflicts.get(other) ?? null);
  const ordered = records.map(
    (record) =>
      record?.phase === "committed" && (record.value === "nop" || hasDep(record.deps, id)),
  );
  // A conflict that is committed as a command without this instance in its deps rules out a fast
  // commit (PROPOSAL 46, rule j1).
  if (records.some((record, i) => record?.phase === "committed" && !ordered[i])) return fallback;
  // If every conflict is committed as a Nop or with this instance in its deps, none contradicts the
  // value (PROPOSAL 47, rule j2).
  if (ordered.every(Boolean)) return { kind: "accept", value: payload, deps };
  // A waiting conflict with enough votes rules out a fast commit of this instance. The count must
  // be above n-f-e: at exactly n-f-e either one may have been committed fast (PROPOSAL 48,
  // rule j3).
  if (
    records.some(
      (record) => (record?.waitingCount ?? 0) > thresholds.n - thresholds.f - thresholds.e,
    )
  )
    return fallback;
  return { kind: "wait" };
}
