// The failpoints of servers and workers. `call` is the code to insert, `before` or `after` a text that occurs exactly once in the module.
const step = (name) => `epoxyFailpoint(${JSON.stringify(name)});`;
/** Fires after the pending callbacks have run, so the messages have been sent. */
const soon = (name) => `setTimeout(() => epoxyFailpoint(${name}), 1);`;
/** Before a call that is the whole of an arrow function. */
const beforeCall = (name) => `epoxyFailpoint(${JSON.stringify(name)}) ??`;

export const places = [
  { file: "proposals/write/submit", before: "return { own: { id,", call: step("submitted") },
  { file: "proposals/core/quorum-call", after: "void sendWithRetries(to);", call: soon('input.request.kind + " sent"') },
  {
    file: "proposals/peer-handler",
    before: "const { reply, commits, executed, implied } = await",
    call: 'epoxyFailpoint(request.kind + " received");',
  },
  {
    file: "proposals/peer-handler",
    before: "// The sender of a commit does not wait",
    call: 'epoxyFailpoint(request.kind + " written");',
  },
  { file: "proposals/write/lead", before: "const accepted = await transactWithRetry", call: step("slow path concluded") },
  { file: "proposals/write/lead", after: 'if (accepted.kind === "lost")\n        return;', call: step("accepted by its owner") },
  {
    file: "proposals/write/lead",
    before: 'if (result?.kind === "slow")',
    call: 'if (result?.kind === "slow") epoxyFailpoint("accept quorum reached");',
  },
  { file: "proposals/execution/commit", before: 'ctx.meter.count("epoxy_commits_total"', call: step("commit written, not sent") },
  {
    file: "proposals/execution/commit",
    before: "await afterCommit(ctx, [[at.id, executed]]);",
    call: soon('"commit sent, no response yet"'),
  },
  { file: "proposals/execution/execute", before: "const next = [];", call: step("executed, not recorded") },
  { file: "proposals/recovery/recover", before: "const { voters, need } = votersOf(ctx, started.epoch);", call: step("recovery begun") },
  {
    file: "proposals/recovery/recover",
    before: "const result = await quorumCall(ctx, {\n        to: candidate.quorum",
    call: step("recovery validates"),
  },
  { file: "proposals/recovery/recover", before: 'return ended ?? { kind: "aborted", above: null };', call: step("recovery accepted") },
  { file: "activities/membership", before: "const found = await checkHealth", call: step("health check begun") },
  {
    file: "activities/membership",
    before: 'about(log, { peer: member.id }).info({ datacenter: member.name }, "a replica was admitted")',
    call: step("admitted, not reported"),
  },
  { file: "activities/learning", before: "await replica.requestLearning(request)", call: step("asked to learn") },
  { file: "activities/learning", before: "const page = await replica.learnPage", call: step("a page is asked for") },
  { file: "activities/learning", before: "replica.reportStatus(input)", call: beforeCall("learned, not reported") },
  {
    file: "activities/membership",
    before: 'about(log, { peer: replicaId(input.id) }).info({}, "a replica was dropped")',
    call: step("dropped, not reported"),
  },
  { file: "activities/voters", before: "const members = await replica.changeMembers", call: step("change of voters begun") },
  { file: "proposals/membership/reconfigure", before: "const settled = await freezeQuorum", call: step("before freeze") },
  { file: "proposals/membership/reconfigure", before: 'onPhase("closing");', call: step("after freeze") },
  { file: "proposals/membership/reconfigure", before: "await learnChain(ctx, [decided]);", call: step("after close") },
  { file: "proposals/membership/epoch-change", before: "await commitNopsOutsideK(ctx);", call: step("before drain") },
  {
    file: "proposals/membership/epoch-change",
    before: "const reply = await ctx.store.transact((tx) => {\n            if (!isStillIn(tx, epoch))",
    call: step("after drain"),
  },
  {
    file: "proposals/membership/epoch-change",
    before: "about(ctx.log, { epoch: reply.epoch }).info({ drainedMs",
    call: step("after activate"),
  },
  {
    file: "activities/voters",
    before: "about(log, { epoch }).info({ voters: wanted, stepsMs",
    call: step("live, not reported"),
  },
];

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
  "commit sent, no response yet",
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

/** The failpoints of joining and leaving, around the voter change, in order. `by` says whose worker reaches each. */
export const memberSteps = [
  { at: "health check begun", by: "coordinator", when: "joining" },
  { at: "admitted, not reported", by: "coordinator", when: "joining" },
  { at: "asked to learn", by: "coordinator", when: "joining" },
  { at: "a page is asked for", by: "learner", when: "joining" },
  { at: "learned, not reported", by: "learner", when: "joining" },
  { at: "dropped, not reported", by: "coordinator", when: "leaving" },
];
