/** The table of a release claims no more than was run. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { suites } from "../faults/torture/catalog.ts";
import { repository, textOf } from "../support/doc-blocks.ts";
import { codeId, currentResults, readResults, record, withOutput } from "./results.ts";
import { steps } from "./steps.ts";
import { tableOf, verdictOf, withTable } from "./table.ts";

const nothing = { runs: 0, undecided: 0, skipped: 0, seconds: 0 };
const after = (before, output, more = {}) => withOutput(before, { command: "it", runs: 1, isPassed: true, seconds: 1, output, ...more });

test("a suite has passed only if it ran, succeeded and skipped nothing that it is for", () => {
  const results = [
    undefined,
    { lacks: "Citus" },
    after(nothing, "", { isPassed: false }),
    after(nothing, "ℹ skipped 1\n3 passed, 0 failed, 2 skipped\n"),
    after(nothing, "# pass 1\n# skipped 3\n"),
    after(nothing, "3 passed, 0 failed, 0 skipped\n"),
  ];
  assert.deepEqual(
    results.map((result) => verdictOf({ command: "it" }, result)),
    [
      "**not run**",
      "**not run:** the machine lacks Citus",
      "**failed:** `it`",
      "**incomplete:** 2 skipped",
      "**incomplete:** 3 skipped",
      "passed",
    ],
  );
});

test("the batches of a campaign add up, and undecided histories are counted apart", () => {
  const first = after(nothing, "the linearizability check was undecided for 2 seeds; every other", { runs: 50 });
  const second = after(first, "        1  runs with an undecided history\n", { runs: 50 });
  assert.equal(verdictOf({ runs: 100 }, first), "**incomplete:** 50 of 100 runs without a violation, 2 of them with an undecided history");
  assert.equal(verdictOf({ runs: 100 }, second), "passed: 100 runs, 3 of them with an undecided history");
});

test("a campaign that ended before its last run has not passed", () => {
  const endings = [
    ["stack", 2, "1 runs, 0 with violations, 9 s\nfrom seed 1: 1 runs, 0 with violations, 9 s\n"],
    ["stack", 2, "1 runs, 0 with violations, 9 s\nfrom seed 1: 2 runs, 0 with violations, 9 s\n"],
    ["torture --case a --case b", 1, "1 runs, 0 failed; the report is in .epoxy\n"],
    ["torture --case a --case b", 1, "2 runs, 0 failed; the report is in .epoxy\n"],
  ];
  assert.deepEqual(
    endings.map(([command, runs, output]) => after(nothing, output, { command, runs }).runs),
    [0, 2, 0, 1],
  );
});

test("results of other code are discarded", (t) => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-release-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const file = join(folder, "results.json");
  const program = "sim/main.ts";
  const made = { old: "0", whole: codeId(), simulated: codeId(program), other: codeId("test/explore/main.ts") };
  for (const [name, code] of Object.entries(made)) record(file, name, { code, ...nothing });
  const steps = [{ name: "old" }, { name: "whole" }, { name: "simulated", program }, { name: "other", program }, { name: "new" }];
  assert.deepEqual(Object.keys(currentResults(file, steps)), ["whole", "simulated"]);
});

const commandsOf = ({ runs, batch, commandOf }) =>
  Array.from({ length: Math.ceil(runs / batch) }, (_, nth) => commandOf(0, Math.min(batch, runs - nth * batch), nth));

test("a third of the runs on real processes have two servers, with every mix of stores", () => {
  const all = steps.filter(({ name }) => name.startsWith("processes")).flatMap(commandsOf);
  const withTwo = all.filter((each) => each.includes("--servers 2"));
  assert.deepEqual([all.length, withTwo.length, new Set(withTwo).size], [51, 17, 4]);
});

test("every case of the fault campaign is in one step with a single build, except the soak on Redis", () => {
  const commands = steps
    .flatMap((step) => step.command ?? commandsOf(step))
    .filter((command) => !command.includes("--baseline"))
    .join(" ");
  const all = suites.flatMap(({ cases }) => cases.map(({ name }) => name));
  assert.deepEqual([...commands.match(/(?<=--case )\S+/g), "soak"].sort(), all.sort());
});

test("every step is a script of package.json, and docs/testing.md has the recorded results", () => {
  const { scripts } = JSON.parse(textOf("package.json"));
  for (const step of steps) assert.ok((step.command ?? step.commandOf(1, 1, 0)).split(" ")[2] in scripts, step.name);
  const results = readResults(join(repository, "test/release/results.json"));
  const page = textOf("docs/testing.md");
  assert.ok(withTable(page, tableOf(steps, results)) === page, "run: npm run test:release -- --minutes 0 --save");
});
