/**
 * What the owner of an instance concludes from the replies to its PreAccept (PROPOSAL 16 to 18).
 */
import { sameDeps, unionDeps } from "./deps.ts";
import type { Thresholds } from "./quorum.ts";
import type { Deps, ReplicaId } from "./types.ts";

export type PreAcceptConclusion =
  | { readonly kind: "fast" }
  | { readonly kind: "slow"; readonly deps: Deps }
  | { readonly kind: "wait" };

/**
 * @param input.oks the deps in each voter's OK, in the order of arrival, the owner's own first
 * @param input.refused voters that will give no OK
 */
export function concludePreAccepts(input: {
  readonly thresholds: Thresholds;
  readonly initDeps: Deps;
  readonly oks: ReadonlyMap<ReplicaId, Deps>;
  readonly fastTimedOut: boolean;
  readonly refused: ReadonlySet<ReplicaId>;
}): PreAcceptConclusion {
  const { thresholds, initDeps, oks, fastTimedOut, refused } = input;
  const agreed = [...oks.values()].filter((deps) => sameDeps(deps, initDeps)).length;
  // A voter that has not replied has not agreed. A fast quorum also needs at least `slow` replies
  // (PROPOSAL 16).
  if (oks.size < thresholds.slow) return { kind: "wait" };
  // The replies must equal the owner's deps. It is not enough that they equal each other
  // (PROPOSAL 17).
  if (agreed >= thresholds.fast) return { kind: "fast" };
  // The slow path costs another round trip, so the owner waits while a fast quorum is possible and
  // not late (PROPOSAL 18).
  const outstanding = thresholds.n - oks.size - [...refused].filter((id) => !oks.has(id)).length;
  const fastPossible = agreed + outstanding >= thresholds.fast;
  if (fastPossible && outstanding > 0 && !fastTimedOut) return { kind: "wait" };
  // Any slow quorum reports every conflict that matters. The later OKs would only add dependencies
  // on the instances of distant or faulty owners, so they count as lost (PROPOSAL 18).
  const firstQuorum = [...oks.values()].slice(0, thresholds.slow);
  return { kind: "slow", deps: firstQuorum.reduce(unionDeps, initDeps) };
}
