import { type Mutant, mutant } from "./mutant.ts";

const HEDGE = "proposals/recovery/hedge.ts";
const STATUS = "proposals/core/status.ts";
const RECOVER = "proposals/recovery/recover.ts";

/** spec/LATENCY.md steps 72 to 76: each mutant removes one guard of hedging. */
export const hedging: readonly Mutant[] = [
  mutant(
    "72: the delay ignores a distant owner",
    "proposals/recovery/hedge-delay.ts",
    "2.25 * (ownerMs + quorumMs)",
    "3 * quorumMs",
    "proposals/hedge: contended writes without a fault",
  ),
  mutant(
    "72a: a server without the owner's requests takes it for silent",
    HEDGE,
    " && sinceMs < 2 * ctx.limits.quorumLostMs",
    "",
    "proposals/hedge: an unknown payload is left",
  ),
  mutant(
    "74: a hedge preempts another recovery",
    RECOVER,
    "isTaken ? null",
    "false ? null",
    "proposals/hedge: two servers of a datacenter",
  ),
  mutant(
    "74: a hedge counts as a recovery",
    RECOVER,
    'else ctx.meter.count("epoxy_recoveries_total")',
    'ctx.meter.count("epoxy_recoveries_total")',
    "proposals/hedge: a hedge finishes a stalled write",
  ),
  mutant(
    "74a: a payload in transit is hedged",
    HEDGE,
    "? Infinity : beyondMs",
    "? 0 : beyondMs",
    "proposals/hedge: an unknown payload is left",
  ),
  mutant(
    "74b: instances that block nothing are hedged",
    HEDGE,
    "if (isSilent(ctx, owner)) for",
    "for",
    "proposals/hedge: all blocking instances",
  ),
  mutant(
    "74c: no hedge follows a failed recovery",
    "proposals/recovery/recovery-due.ts",
    "ballot.counter > 1",
    "true",
    "proposals/hedge: a hedge takes over",
  ),
  mutant(
    "72a: an owner resubmits without a quorum",
    "proposals/write/submit.ts",
    'if (status !== null && hasStatus(ctx, "noQuorum")) {',
    "if (false) {",
    "proposals/hedge: an owner without a quorum",
  ),
  mutant(
    "75: a process hedges without a quorum",
    STATUS,
    'preemptOwner: ["quorumUnconfirmed"]',
    "preemptOwner: []",
    "proposals/status: completes no quorum",
  ),
  mutant(
    "75: a process hedges while it catches up",
    STATUS,
    '"catchingUp", "lagging"',
    '"lagging"',
    "proposals/hedge: catches up after a restart",
  ),
  mutant(
    "75: a process hedges while it lags",
    STATUS,
    ', "lagging"',
    "",
    "proposals/hedge: more than a page behind",
  ),
  mutant(
    "75: a process hedges during a drain",
    STATUS,
    '...NO_DATA, "draining", ',
    "...NO_DATA, ",
    "proposals/hedge: while it drains an epoch",
  ),
  mutant(
    "76: a hedge adds to the owner's load",
    RECOVER,
    "await runWithoutOwner(ctx, state, round)",
    "null",
    "proposals/hedge: a hedge finishes a stalled write",
  ),
  mutant(
    "76: an overloaded process hedges",
    HEDGE,
    "ctx.clock.busyShare() >= ctx.limits.overloadFromShare",
    "false",
    "proposals/hedge: an overloaded process",
  ),
];
