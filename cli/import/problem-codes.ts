/** The problems of an import's source. It imports nothing, since every command loads it. */
export const problemCodes = [
  "skipped",
  "notCheckedOut",
  "ignored",
  "gitFailed",
  "lfsPointer",
  "empty",
  "unverifiable",
  "stale",
  "otherCluster",
  "splitsName",
  "doubledPrefix",
  "optionAsPrefix",
  "normalization",
] as const;
export type ProblemCode = (typeof problemCodes)[number];
