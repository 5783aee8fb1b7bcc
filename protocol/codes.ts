/**
 * The codes that programs read in place of a message. Responses carry them to other releases, so a
 * code never changes (spec/ERRORS.md).
 */

/** Why a datacenter is not ready. */
export const PROBLEM_CODES = [
  "notVoter",
  "forming",
  "noQuorum",
  "catchingUp",
  "backingOff",
  "corrupt",
  "recordsLost",
  "storageUnverified",
  "storeUnreachable",
  "storeUnsafe",
  "storeFull",
  "auditStalled",
  "shuttingDown",
  "temporalUnreachable",
] as const;
export type ProblemCode = (typeof PROBLEM_CODES)[number];
export type Problem = { readonly code: ProblemCode; readonly message: string };

/** The stage of a datacenter in a membership change. */
export const STAGE_CODES = [
  "starting",
  "healthCheck",
  "registering",
  "admission",
  "learning",
  "readyToVote",
  "steppingDown",
  "handingOver",
  "stoppingTransfer",
  "leaving",
  "updating",
  "waiting",
  "failed",
] as const;
export type StageCode = (typeof STAGE_CODES)[number];
