/** The names of all failpoints of a server. */
export const steps = [
  "submitted",
  "preAccept sent",
  "preAccept received",
  "preAccept written",
  "slow path concluded",
  "accepted by its owner",
  "accept sent",
  "accept received",
  "accept written",
  "accept quorum reached",
  "commit written, not sent",
  "commit sent",
  "commit received",
  "commit written",
  "executed, not recorded",
  "recovery begun",
  "recover received",
  "recover written",
  "validate received",
  "recovery accepted",
];

/** The failpoints of a voter change, in order: before, during and after each of its steps. */
export const driverSteps = [
  "change of voters begun",
  "before freeze",
  "freeze sent",
  "after freeze",
  "closePrepare sent",
  "closeAccept sent",
  "after close",
  "before drain",
  "after drain",
  "after activate",
  "live, not reported",
];

/**
 * The failpoints of joining and leaving, around the voter change, in order. `by` says whose worker
 * reaches each.
 */
export const memberSteps = [
  { at: "health check begun", by: "coordinator", when: "joining" },
  { at: "admitted, not reported", by: "coordinator", when: "joining" },
  { at: "asked to learn", by: "coordinator", when: "joining" },
  { at: "a page is asked for", by: "learner", when: "joining" },
  { at: "learned, not reported", by: "learner", when: "joining" },
  { at: "dropped, not reported", by: "coordinator", when: "leaving" },
];
