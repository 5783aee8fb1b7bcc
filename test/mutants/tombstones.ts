import { type Mutant, mutant, testRef } from "./mutant.ts";

/** spec/TOMBSTONES.md: each mutant omits one of its rules. */
export const tombstones: readonly Mutant[] = [
  mutant(
    "a tombstone is purged whatever its version is by now",
    "protocol/state-machine.ts",
    "if (value !== null || version !== command.version)",
    "if (value !== null)",
    "protocol/tombstones: step 8",
  ),
  mutant(
    "the first version after a purge is 1",
    "protocol/state-machine.ts",
    "return version === 0 ? (above?.version ?? 0) : version;",
    "return above === null ? version : version;",
    "protocol/tombstones: step 4",
  ),
  mutant(
    "a version is above the floor of the replica that executes, not of the owner",
    "protocol/state-machine.ts",
    "above: aboveOf(entries) };",
    `above: aboveOf(entries) && { kind: "above", day: 1, version: JSON.parse(new TextDecoder().decode(state.get("value", "")?.value ?? new TextEncoder().encode("{}"))).forgetting?.floor ?? 0 } };`,
    "protocol/tombstones: step 4",
  ),
  mutant(
    "a counter loses the base of its version",
    "protocol/state-machine.ts",
    "if (from === undefined)",
    "if (from !== -1)",
    "protocol/tombstones: step 5",
  ),
  mutant(
    "an instance names the floor that its owner first knew",
    "protocol/tombstones.ts",
    "let found = known.get(state);",
    "let found: PurgeState | undefined = ((globalThis as { first?: PurgeState }).first ??= decodeMembers(state.value).forgetting);",
    "protocol/tombstones: step 3",
    "sim/purge.slow: a write that became a Nop",
  ),
  mutant(
    "tombstones are purged before all have executed the beginning of the purge day",
    "proposals/tombstones/purge.ts",
    "covers(ofVoters, id) ||",
    "covers(ofVoters, id) || id > 0 ||",
    "sim/purge.slow: nothing is purged while",
  ),
  mutant(
    "a purge waits for no other voter",
    "proposals/tombstones/purge.ts",
    "parts.advertisedFloor(), others)",
    "parts.advertisedFloor(), others.slice(0, 0))",
    "sim/purge.slow: nothing is purged while",
  ),
  mutant(
    "each replica purges tombstones by itself",
    "proposals/tombstones/purge.ts",
    "const { outcome } = await parts.propose({ commands, idempotencyKey: null, timeoutMs: fixedLimits.timeoutDefaultMs });",
    `const outcome = { kind: "results" };
    await ctx.store.transact((tx) => old.forEach(({ key }) => tx.put({ kind: "value", id: key, record: null })));`,
    "sim/purge.slow: a tombstone is purged",
  ),
  mutant(
    "tombstones are purged in the middle of a cycle",
    "proposals/write/propose.ts",
    "isLast ? Number.MAX_SAFE_INTEGER :",
    "isLast ? 1 :",
    "sim/purge.slow: a tombstone is purged",
  ),
  {
    name: "tombstones are purged on the next purge day",
    edits: [
      {
        file: "proposals/tombstones/purge.ts",
        from: "if (day < present.day)",
        to: "if (day <= present.day)",
      },
      {
        file: "proposals/tombstones/purge.ts",
        from: "day < present.day - 1 &&",
        to: "day < present.day &&",
      },
    ],
    tests: [testRef("sim/purge.slow: a tombstone is purged")],
  },
  {
    name: "purge days pass as fast as hours are closed",
    edits: [
      {
        file: "proposals/tombstones/purge.ts",
        from: "closedHour < closableHour(nowMs, ctx.limits) - count",
        to: "count === 0",
      },
      {
        file: "proposals/tombstones/purge.ts",
        from: "Math.max(timestampHour(nowMs), closedHour)",
        to: "closedHour",
      },
    ],
    tests: [testRef("sim/purge.slow: closing a backlog")],
  },
  mutant(
    "a purge day begins while clocks are far ahead of the closed hours",
    "proposals/tombstones/purge.ts",
    "closedHour < closableHour(nowMs, ctx.limits) - count",
    "count === 0",
    "sim/purge.slow: purge days keep advancing",
  ),
  mutant(
    "a learner keeps a page that is older than the changes it has",
    "proposals/membership/snapshot-requests.ts",
    "ahead.position === position ||",
    "ahead.position !== null ||",
    "proposals/learning: a prefetched page is fetched again",
  ),
  mutant(
    "init turns purging on for a restored backup",
    "proposals/membership/members.ts",
    "restored === null && input.purgeTombstones",
    "input.purgeTombstones",
    "proposals/purge: a bootstrap with purging",
  ),
  mutant(
    "a backup has no floor",
    "proposals/backup/take.ts",
    "(decodeMembers(members.value).forgetting?.floor ?? 0)",
    "decodeMembers(members.value).nextId * 0",
    "server/backup: TOMBSTONES 10",
  ),
  {
    name: "a backup has the floor of its beginning",
    edits: [
      {
        file: "proposals/backup/take.ts",
        from: "let position = await store.lastChange();",
        to: 'let position = await store.lastChange();\n  const [early] = await store.read("value", [MEMBERS_KEY]);',
      },
      {
        file: "proposals/backup/take.ts",
        from: "members?.value == null ? 0 : (decodeMembers(members.value)",
        to: "members?.value == null ? 0 : (decodeMembers(early?.value ?? members.value)",
      },
    ],
    tests: [testRef("server/backup: TOMBSTONES 10")],
  },
  mutant(
    "a backup without a floor is completed after purging has begun",
    "proposals/backup/take.ts",
    "floor > 0 && !isPurging",
    "floor < 0 && !isPurging",
    "server/backup: TOMBSTONES 10: a backup that began",
  ),
];
