import { type Mutant, mutant } from "./mutant.ts";

/** spec/LEASES.md: a rule of it is left out. */
export const leases: readonly Mutant[] = [
  mutant(
    "L",
    "a lease is ended however often it was renewed",
    "protocol/leases.ts",
    "if (command.renewals !== null && command.renewals !== lease.renewals)",
    "if (command.renewals === -1)",
    "protocol/leases: H3",
  ),
  mutant(
    "L",
    "a lease gets an id that another one had",
    "proposals/leases/leases.ts",
    "ctx.random.id().slice(CLUSTER_DIGITS)",
    '"0".repeat(24)',
    "sim/leases: H6",
  ),
  mutant(
    "L",
    "a key is deleted whatever its lease is by now",
    "protocol/state-machine.ts",
    "if (before.lease !== command.lease)",
    "if (before.value === null)",
    "protocol/leases: H2",
  ),
  mutant(
    "L",
    "a newcomer forgets the leases that end while it copies",
    "proposals/membership/learn.ts",
    'write.kind === "lease" && write.record === null ?',
    'write.kind === "lease" && write.id === "" ?',
    "proposals/leases: H11",
  ),
  mutant(
    "L",
    "a voter counts the time in which it hears no quorum",
    "proposals/leases/watch-time.ts",
    "return heard.sort((a, b) => b - a)[thresholds(voters.length).slow - 1] as number;",
    "return Math.max(...heard);",
    "sim/leases: H4",
  ),
  mutant(
    "L",
    "the time before a renewal was seen counts for it",
    "proposals/core/lease-watch.ts",
    "return watchedMs + sinceMs;",
    "return watchedMs;",
    "proposals/leases: step 8",
  ),
  mutant(
    "L",
    "only the voter that ended a lease deletes its keys",
    "proposals/leases/end-leases.ts",
    "if (!mayDelete || watchedMs - sinceMs >= turnMs(ctx, id))",
    "if (sinceMs === -Infinity)",
    "sim/leases: H13",
  ),
  mutant(
    "L",
    "the holder counts from the answer, not from when it sent the request",
    "client/leases.ts",
    "passedMs = sentMs;",
    "passedMs = runtime.stopwatch();",
    "client/leases: a lease counts from when its request was sent",
  ),
];
