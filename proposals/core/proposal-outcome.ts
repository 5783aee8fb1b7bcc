import type { CommitPath, EntryOutcome, InstanceRecord } from "../../protocol/types.ts";
import { samePayload } from "../../protocol/value.ts";

/**
 * The outcome of an own instance: it was executed, or a Nop or a foreign payload (PROPOSAL 56a) was
 * committed in its place.
 */
export type ProposalOutcome =
  | {
      readonly kind: "executed";
      readonly path: CommitPath;
      readonly outcomes: readonly EntryOutcome[];
    }
  | { readonly kind: "nop" }
  | { readonly kind: "foreign" };

/** Null while the instance is pending. */
export function proposalOutcomeOf(record: InstanceRecord): ProposalOutcome | null {
  if (record.phase !== "committed") return null;
  if (record.value === "nop") return { kind: "nop" };
  if (!record.executed || record.outcomes === null) return null;
  if (
    record.initPayload !== null &&
    record.value !== null &&
    !samePayload(record.initPayload, record.value)
  )
    return { kind: "foreign" };
  return { kind: "executed", path: record.path ?? "recovered", outcomes: record.outcomes };
}
