import { type Mutant, mutant, testRef } from "./mutant.ts";

const BARRIER = "proposals/read/periodic-barrier.ts";
const BY_TURN = "proposals/read/by-turn.ts";
const READER = "proposals/read/bounded.ts";

function planted(name: string, file: string, from: string, to: string, test: string): Mutant {
  return mutant(`61c: ${name}`, file, from, to, `proposals/bounded-read: ${test}`);
}

/**
 * spec/PROPOSAL.md steps 61c and 61d: each mutant omits a check of a read with a bounded age, or a
 * rule of a batch of reads.
 */
export const boundedReads: readonly Mutant[] = [
  planted(
    "the age is not checked",
    READER,
    "ageMs < maxAgeMs",
    "ageMs >= 0 || maxAgeMs > 0",
    "serves its old value",
  ),
  planted(
    "the age counts from the end of the barrier",
    BARRIER,
    "newest = barrier;",
    "newest = { ...barrier, began: readClocks(clock) };",
    "counts the age from the start",
  ),
  planted(
    "only the monotonic clock counts",
    BARRIER,
    ", now.wallMs - began.wallMs, now.uptimeMs - began.uptimeMs",
    "",
    "notices the time",
  ),
  planted(
    "the value comes from the cache",
    "proposals/read/local.ts",
    'ctx.store.read("value"',
    'ctx.store.readCached("value"',
    "another server",
  ),
  planted(
    "a suspension during the read is ignored",
    READER,
    "!wasSuspendedSince(ctx, barrier) && ",
    "",
    "was rolled back",
  ),
  planted(
    "a suspension that has ended is ignored",
    READER,
    "ctx.votingGuard.suspensions !== barrier.suspensions || ",
    "",
    "has already ended",
  ),
  planted(
    "a resync is ignored",
    READER,
    " && newestEpoch === barrier.epoch",
    "",
    "during a resync",
  ),
  planted(
    "the barriers never stop",
    BARRIER,
    "clock.monotonicMs() + DEMAND_MS",
    "Number.POSITIVE_INFINITY",
    "follow the smallest",
  ),
  {
    name: "61d: the age is checked when a batch opens, before its later reads began",
    edits: [
      {
        file: READER,
        from: "  const readInTurn = byTurn(",
        to: "  const readInTurn = byTurn({ afterTurn: (run) => { early = barriers.newestFor([]); clock.afterTurn(run); } } ?? ",
      },
      {
        file: READER,
        from: "const { barrier, ageMs } = newest;",
        to: "const { barrier, ageMs } = early ?? newest;",
      },
      {
        file: READER,
        from: "  const { store, clock, meter } = ctx;",
        to: "  const { store, clock, meter } = ctx;\n  let early = null;",
      },
    ],
    tests: [testRef("proposals/by-turn: its own bound")],
  },
  mutant(
    "61d: a batch stays open while the store is read",
    BY_TURN,
    "if (waiting.push({ read, resolve, reject }) === 1) clock.afterTurn(endTurn);",
    `const open = (waiting.open ??= new Map());
    const shared = open.get(read.key) ?? new Promise((resolve, reject) => {
      if (waiting.push({ read, resolve, reject }) === 1) clock.afterTurn(endTurn);
    }).finally(() => open.delete(read.key));
    open.set(read.key, shared);
    shared.then(resolve, reject);`,
    "proposals/by-turn: begins while the store is read",
  ),
  mutant(
    "61d: a corrupt key fails its whole batch",
    BY_TURN,
    "void serveBatch([waiter])",
    "waiter.reject(error)",
    "proposals/by-turn: corrupt",
  ),
];
