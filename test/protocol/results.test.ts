/**
 * Results that exceed the size limit: the entry has no effect at any replica, and nothing is
 * written that cannot be read or sent.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { executeComponents } from "../../protocol/execution.ts";
import { instanceName } from "../../protocol/ids.ts";
import { fixedLimits, defaultLimits as limits } from "../../protocol/limits.ts";
import { overlay } from "../../protocol/overlay.ts";
import { applyEntries } from "../../protocol/state-machine.ts";
import type {
  Command,
  Entry,
  EntryOutcome,
  InstanceRecord,
  KeyState,
  SimpleCommand,
} from "../../protocol/types.ts";
import { encodeChange, encodeRecord } from "../../protocol/wire/records.ts";
import { type TestView, testView } from "../support/view.ts";
import { bytes, id, key } from "./arbitrary.ts";
import { instance, replica } from "./committed.ts";

const here = id(1, 1);
const k = key("k");
const add: Command = { kind: "add", key: key("n"), delta: 1n };
const largest: KeyState = { value: new Uint8Array(fixedLimits.valueBytesMax), version: 4 };
const refused: EntryOutcome = { kind: "results", results: [] };
const entryOf = (commands: readonly Command[], name: string | null = null): Entry => ({
  commands,
  idempotency: name === null ? null : { key: name, fingerprint: "f".repeat(64), stampMs: 0 },
});
const holding = () => testView([{ kind: "value", id: k, record: largest }]);
const runAll = (view: TestView, entries: readonly Entry[], at = here) => {
  const written = overlay(view);
  const outcomes = applyEntries(written, at, entries, limits);
  view.apply(written.writes);
  return { outcomes, writes: written.writes };
};
const gets = (count: number): SimpleCommand[] =>
  Array.from({ length: count }, () => ({ kind: "get", key: k }));
const notMet = { kind: "version", version: 1 } as const;
const failing: Command = { kind: "checkAndSet", key: k, expect: notMet, newValue: null };
const txn = (checks: number, ...commands: readonly SimpleCommand[]): Command => ({
  kind: "txn",
  checks: Array.from({ length: checks }, () => ({ key: k, expect: notMet })),
  commands,
});
const tooMuch = {
  gets: gets(4),
  "conditions that are not met": Array.from({ length: 4 }, () => failing),
  "a txn": [txn(0, ...gets(4))],
  "checks of txns that are not met": Array.from({ length: 4 }, () => txn(1)),
};

test("three of the largest values are returned", () => {
  const [outcome] = runAll(holding(), [entryOf(gets(3))]).outcomes;
  assert.deepEqual(outcome?.kind === "results" && outcome.results.map(({ kind }) => kind), [
    "value",
    "value",
    "value",
  ]);
});

for (const [name, commands] of Object.entries(tooMuch)) {
  test(`${name}: nothing was done, and there are no results`, () => {
    const view = holding();
    const { outcomes, writes } = runAll(view, [
      entryOf([add, ...commands, { kind: "delete", key: k }]),
    ]);
    assert.deepEqual([outcomes, writes], [[refused], []]);
  });
}

test("a retry of an entry with oversized results is refused too, even if they would now fit", () => {
  const view = holding();
  const entry = entryOf([add, ...gets(4)], "once");
  assert.deepEqual(runAll(view, [entry]).outcomes[0], refused);
  runAll(view, [entryOf([{ kind: "delete", key: k }])]);
  assert.deepEqual(runAll(view, [entry], id(2, 9)).outcomes[0], refused);
  assert.equal(view.get("value", "n"), null);
  assert.equal(view.get("idempotency", "once")?.instance, here);
});

test("an entry that fits alone, but not with the earlier ones of its instance, has no effect", () => {
  const view = holding();
  const entries = ["a", "b", "c"].map((name) => entryOf([add, ...gets(2)], name));
  assert.deepEqual(
    runAll(view, entries).outcomes.map(
      (outcome) => outcome.kind === "results" && outcome.results.length,
    ),
    [3, 0, 0],
  );
  assert.deepEqual(
    [view.get("value", "n"), view.get("idempotency", "b")],
    [{ value: bytes("1"), version: 1 }, null],
  );
  assert.notDeepEqual(runAll(view, entries.slice(1, 2), id(1, 2)).outcomes[0], refused);
});

test("the stored results of a retry count towards the size limit of its instance", () => {
  const view = holding();
  for (const name of ["a", "b"]) runAll(view, [entryOf(gets(2), name)]);
  const { outcomes } = runAll(view, [entryOf(gets(2), "a"), entryOf(gets(2), "b")]);
  assert.deepEqual(outcomes[1], refused);
});

test("the records that an instance leaves can always be written, and sent to a learner", () => {
  const entries = Array.from({ length: limits.batchEntriesMax }, (_, i) =>
    entryOf(gets(3), i % 2 === 0 ? `${i}` : null),
  );
  const writes = Array.from({ length: 4 }, (_, i) => ({
    kind: "set" as const,
    key: key(`${i}`),
    value: new Uint8Array(fixedLimits.valueBytesMax - 100),
  }));
  const committed = instance(here).record as InstanceRecord;
  const value = { seq: 1, entries: [entryOf([...writes, ...gets(3)], "first"), ...entries] };
  const view = holding();
  view.apply([
    replica(),
    { kind: "instance", id: instanceName(here), record: { ...committed, value } },
  ]);
  const step = executeComponents(view, [[here]], limits);
  view.apply(step.writes);
  const record = view.get("instance", instanceName(here)) as InstanceRecord;
  assert.ok(
    record.outcomes !== null &&
      encodeRecord("instance", record).length < 4 * fixedLimits.peerMessageBytesMax,
  );
  for (const change of step.changes)
    assert.ok(encodeChange(change).length < fixedLimits.peerMessageBytesMax);
});
