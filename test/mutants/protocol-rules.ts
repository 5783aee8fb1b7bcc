import { FOUND, type Mutant, mutant, testRef } from "./mutant.ts";

const ADDED = "accessesConflict(access, entry.access)) found.add(entry.id);";
/**
 * Omits the instances that are Nop in this phase. An instance is stored under R.SLOT, as
 * `instanceName` formats it.
 */
const exceptNops = (phase: string) =>
  `accessesConflict(access, entry.access) && !isNop(view.get("instance", \`\${Math.floor(entry.id / 2 ** 40)}.\${entry.id % 2 ** 40}\`))) found.add(entry.id);
      function isNop(record: { readonly phase: string; readonly value: unknown } | null) { return record?.phase === "${phase}" && record.value === "nop"; }`;

/** Each mutant omits a rule of the protocol, or applies it wrongly. */
export const protocolRules: readonly Mutant[] = [
  mutant(
    "no Validate",
    "protocol/recovery.ts",
    'return { kind: "validate", payload, deps, quorum: [...replies.keys()].sort((a, b) => a - b), count: agreed.length, fallback };',
    'return { kind: "accept", value: payload, deps };',
    "T03",
  ),
  mutant(
    "Validate does not register",
    "protocol/acceptor-validate.ts",
    "const writes = [...registration.writes];",
    "const writes = registration.writes.slice(0, 0);",
    "T06",
  ),
  mutant(
    "one ballot variable",
    "protocol/acceptor.ts",
    "writes: [putInstance({ ...record, ballot })] };",
    "writes: [putInstance({ ...record, ballot, acceptedBallot: ballot })] };",
    "T01",
  ),
  mutant(
    "a stale ballot is accepted",
    "protocol/acceptor.ts",
    "  if (compareBallots(record.ballot, ballot) > 0) return nack(record);\n  if (record.phase",
    "  if (record.phase",
    "T05",
  ),
  mutant(
    "no owner guard",
    "protocol/acceptor-own.ts",
    'if (record === null || record.phase !== "preaccepted" || record.ballot.counter !== 0)',
    'if (record === null || record.phase !== "preaccepted")',
    "T04",
  ),
  mutant(
    "fast with n-e-1",
    "protocol/owner.ts",
    "if (agreed >= thresholds.fast)",
    "if (agreed >= thresholds.fast - 1)",
    "T02",
    "protocol/owner",
  ),
  mutant(
    "followers compared with each other only",
    "protocol/owner.ts",
    "filter((deps) => sameDeps(deps, initDeps)).length;",
    "filter((deps, i, all) => i === 0 || sameDeps(deps, all[1] ?? deps)).length;",
    "T02",
  ),
  mutant(
    "j3 at n-f-e",
    "protocol/recovery.ts",
    "> thresholds.n - thresholds.f - thresholds.e)",
    ">= thresholds.n - thresholds.f - thresholds.e)",
    "T08",
  ),
  mutant(
    "no rule j3",
    "protocol/recovery.ts",
    "if (records.some((record) => (record?.waitingCount ?? 0) >",
    "if (records.some((record) => -(record?.waitingCount ?? 0) >",
    "T07",
  ),
  mutant(
    "no rule h",
    "protocol/recovery.ts",
    "if (count === quorum.length - thresholds.e && all",
    "if (count === -1 && all",
    "T03",
  ),
  mutant(
    "committed Nops leave the conflicts",
    "protocol/conflict-index.ts",
    ADDED,
    exceptNops("committed"),
    "T29",
  ),
  mutant(
    "accepted Nops leave the conflicts",
    "protocol/conflict-index.ts",
    ADDED,
    exceptNops("accepted"),
    "T19",
  ),
  mutant(
    "deps computed again for a duplicate",
    "protocol/acceptor.ts",
    'return same ? replyOnly({ kind: "preAcceptOk", id, deps: record.deps }) : nack(record);',
    "if (!same) return nack(record);",
    "T13",
  ),
  mutant(
    "only the latest conflict of each owner",
    "protocol/conflict-index.ts",
    FOUND,
    "conflicts: [...found].filter((id) => ![...found].some((other) => other > id && Math.floor(other / 2 ** 40) === Math.floor(id / 2 ** 40)))",
    "T09",
  ),
  mutant(
    "silent pruning",
    "protocol/acceptor.ts",
    "known: ownerDeps.floor, progress: state.progress }, limits);",
    "known: ownerDeps.floor, progress: { ...state.progress, globalFloor: state.progress.executed } }, limits);",
    "T30",
  ),
  mutant(
    "the response is sent on commit",
    "proposals/execution/outcome.ts",
    "await ctx.waiters.wait(id, left);",
    'await ctx.waiters.wait(id, Math.min(left, 5));\n      const now = await readInstance(ctx, id);\n      if (now?.phase === "committed" && now.value !== "nop") return { kind: "executed", path: now.path ?? "recovered", outcomes: (now.value?.entries ?? []).map(({ commands }) => ({ kind: "results", results: commands.map(() => ({ kind: "added" })) })) };',
    "T12",
  ),
  mutant(
    "acknowledged before it is durable",
    "proposals/store/group-commit.ts",
    "if (mayWaitMs === 0 || later === undefined)",
    "resolve(null);\n        if (mayWaitMs === 0 || later === undefined)",
    "T17",
  ),
  mutant(
    "a queued transaction is sent after a reconnect",
    "proposals/store/group-commit.ts",
    "session === current",
    "session !== null",
    "proposals/store-redis-rollback",
  ),
  mutant(
    "thresholds of another epoch",
    "proposals/core/context.ts",
    "const link = linkOf(ctx.identity.chain, epoch);\n  if (link === null) throw",
    "const link = linkOf(ctx.identity.chain, ctx.identity.chain.length);\n  if (link === null) throw",
    "N02",
  ),
  mutant(
    "naive switch: nothing is frozen",
    "proposals/membership/reconfigure.ts",
    "const settled = await freezeQuorum(ctx, epoch, deadlineMs);",
    "const settled = linkOf(ctx.identity.chain, epoch)?.settled ?? null;",
    "N01",
  ),
  mutant(
    "freeze without the Rep test",
    "protocol/epoch-fence.ts",
    "const allowed = next === null ? state.replica.reported : next.settled;",
    "if (next === null) return true;\n  const allowed = next.settled;",
    "T27",
  ),
  mutant(
    "drain before the close is decided",
    "proposals/membership/reconfigure.ts",
    "const decided = await decide(ctx, epoch, own, deadlineMs);",
    "await learnChain(ctx, [own]);\n  const decided = await decide(ctx, epoch, own, deadlineMs);",
    "T28",
  ),
  mutant(
    "a learner becomes a voter without the values of K",
    "protocol/cluster.ts",
    "    ids.push(id);\n    if (ids.length === MISSING_MAX) break;",
    "",
    "N04",
  ),
  mutant(
    "a read ignores adders",
    "protocol/acceptor-read.ts",
    'if (access !== "read" && !covers',
    'if (access === "write" && !covers',
    "T32",
  ),
  mutant(
    "a read counts a frozen voter",
    "protocol/acceptor-read.ts",
    "const refused = refusesNew(state);",
    "const refused = state === null || !state.voter ? notVoting(state) : null;",
    "T34",
  ),
  mutant(
    "a read without the epoch fence",
    "protocol/acceptor-read.ts",
    "if (state !== null && epoch < state.replica.epoch)",
    "if (state !== null && epoch < 0)",
    "T34",
  ),
  {
    name: "idempotency records expire by a local clock",
    edits: [
      {
        file: "proposals/sync/prune.ts",
        from: "if (closedHour === null || pruning.prunedHour === closedHour) return;",
        to: "if (closedHour === null) return;",
      },
      {
        file: "proposals/sync/prune.ts",
        from: "lastHour(key, record) > closedHour) continue;",
        to: "lastHour(key, record) > Math.floor(ctx.clock.wallMs() / 3_600_000)) continue;",
      },
      {
        file: "proposals/sync/prune.ts",
        from: "if (record !== null && mayDropRecord(tx, key, { record, firstHour: closedHour + 1 }))",
        to: "if (record !== null)",
      },
    ],
    tests: [testRef("proposals/guards")],
  },
  mutant(
    "a timestamp is taken from a clock that is behind",
    "proposals/idempotency/clocks.ts",
    "Math.max(ctx.clock.wallMs(), low - fixedLimits.clocksDifferMs)",
    "ctx.clock.wallMs()",
    "proposals/clocks: a datacenter whose clock is a day behind",
  ),
  mutant(
    "the local clock is trusted when two clocks differ",
    "proposals/idempotency/clocks.ts",
    "if (!isAgreed || low",
    "if ((!isAgreed && clocks.length !== 2) || low",
    "proposals/clocks: refuse idempotency keys while their clocks differ",
  ),
  mutant(
    "a late page of an older snapshot is accepted",
    "proposals/membership/transfer-state.ts",
    'if (isReceiving && tx.get("progress", "") === null && getTransfer(tx)?.id === transferId) return;',
    "if (transferId > 0) return;",
    "proposals/learning",
  ),
  mutant(
    "Waiting is sent once",
    "proposals/recovery/recover.ts",
    "    void quorumCall(ctx, {\n      to: round.voters,",
    "    if (ctx.clock.monotonicMs() + fixedLimits.timeoutMaxMs <= deadlineMs) void quorumCall(ctx, {\n      to: round.voters,",
    "T07",
  ),
  mutant(
    "submit takes a slot that a recovery reached",
    "protocol/acceptor-own.ts",
    '(before.epoch === replica.epoch && before.phase === "initial" && before.ballot.counter === 0)',
    '(before.epoch === replica.epoch && before.phase === "initial")',
    "S1",
  ),
];
