/** The table of a release claims no more than was run. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { suites } from "../faults/torture/catalog.ts";
import { repository, textOf } from "../support/doc-blocks.ts";
import { verdictOf } from "./records.ts";
import { runCommand } from "./run.ts";
import { commandsOf, steps } from "./steps.ts";
import { PAGE, tableOf } from "./table.ts";

const { scripts, version } = JSON.parse(textOf("package.json"));
const step = {
  name: "it",
  what: "What",
  limit: "Limit.",
  commands: ["run FROM SEEDS", "run FROM SEEDS"],
  seeds: 10,
};
const [first, second] = commandsOf(step, { release: "0.4.0" }).map(({ command }) => command);
const record = (command, verdict, commit = "aaaa", more = {}) => {
  return {
    release: "0.4.0",
    step: "it",
    command,
    verdict,
    commit,
    counts: { runs: 10, undecided: 0 },
    ...more,
  };
};
const cellsOf = (...records) => tableOf([step], "0.4.0", records).split("\n")[2].split(" | ")[2];

test("each release has its own seeds, and no two commands of a step share one", () => {
  assert.deepEqual([first, second], ["run 400000 10", "run 400010 10"]);
  assert.deepEqual(commandsOf(step, { release: "0.4.0", from: 7, times: 3 }), [
    { command: "run 7 30", seeds: [7, 36] },
    { command: "run 37 30", seeds: [37, 66] },
  ]);
  const fixed = { ...step, commands: ["run FROM SEEDS", "run FROM --seeds 4"] };
  assert.deepEqual(commandsOf(fixed, { release: "0.4.0", from: 7 })[1].seeds, [17, 20]);
});

test("a command has passed only if it succeeded, reported a figure, and skipped nothing that it is for", () => {
  const ends = [
    [1, { runs: 5 }],
    [null, { runs: 5 }],
    [0, {}],
    [0, { runs: 0 }],
    [0, { runs: 4, skipped: 1 }],
    [0, { runs: 5, skipped: 0 }],
  ];
  assert.deepEqual(
    ends.map(([exitCode, counts]) => verdictOf(exitCode, counts, false)),
    ["failed", "failed", "incomplete", "incomplete", "incomplete", "passed"],
  );
  assert.equal(verdictOf(0, { tests: 4, skipped: 1 }, true), "passed");
});

test("a step has passed only if all its commands have, and its row sums their counts", () => {
  assert.equal(cellsOf(), "**not run**");
  assert.equal(cellsOf(record(first, "passed", "aaaa", { release: "0.3.0" })), "**not run**");
  assert.equal(
    cellsOf(record(first, "not run", "aaaa", { lacks: "Citus", counts: {} })),
    "**not run**: the machine lacked Citus",
  );
  assert.equal(cellsOf(record(first, "passed")), "**incomplete**: 10 runs");
  const undecided = record(second, "passed", "bbbb", { counts: { runs: 10, undecided: 1 } });
  assert.equal(cellsOf(record(first, "passed"), undecided), "passed: 20 runs, 1 undecided");
});

test("a failure stays in the table until its command passes at another commit", () => {
  const failed = [record(first, "passed"), record(second, "failed")];
  assert.equal(cellsOf(...failed, record(second, "interrupted", "bbbb")), "**failed**: 20 runs");
  assert.equal(cellsOf(...failed, record(second, "passed", "bbbb")), "passed: 20 runs");
  assert.equal(
    cellsOf(...failed, record(second, "passed")),
    "passed: 20 runs; **failed** in 1 other run",
  );
  const passed = [record(first, "passed"), record(second, "passed")];
  assert.equal(
    cellsOf(...passed, record("run 7 10", "failed", "cccc")),
    "passed: 20 runs; **failed** in 1 other run",
  );
});

test("a record has the counts of the command itself, and not those of a program that it starts", async (t) => {
  const logs = mkdtempSync(join(tmpdir(), "epoxy-release-"));
  t.after(() => rmSync(logs, { recursive: true }));
  const program = join(logs, "program.mjs");
  writeFileSync(
    program,
    `import { execFileSync } from "node:child_process";
    import { reportCounts } from ${JSON.stringify(new URL("../../scripts/counts.mjs", import.meta.url).href)};
    reportCounts({ runs: Number(process.argv[2]) });
    if (process.argv[2] === "2") execFileSync(process.execPath, [process.argv[1], "9"]);
    console.log("its output");`,
  );
  const setting = {
    release: "0.4.0",
    commit: "HEAD",
    versions: {},
    logs,
    signal: AbortSignal.abort(),
  };
  const { counts, verdict } = await runCommand(step, { command: `node ${program} 2` }, setting);
  assert.deepEqual([counts, verdict], [{ runs: 2 }, "interrupted"]);
  const log = readdirSync(logs).find((name) => name.endsWith(".log"));
  assert.equal(readFileSync(join(logs, log), "utf8"), "its output\n");
});

/** Reports the step `audit` from these records, without starting its command. */
function reportOf(t, ...verdicts) {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-release-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const results = join(folder, "records.jsonl");
  const records = verdicts.map(([verdict, commit]) =>
    record("node scripts/audit.mjs", verdict, commit, { release: version, step: "audit" }),
  );
  writeFileSync(results, records.map((each) => JSON.stringify(each)).join("\n"));
  const words = "--import tsx test/release/main.ts --step audit --minutes 0 --results".split(" ");
  return (...more) => {
    const ended = spawnSync(process.execPath, [...words, results, ...more], { cwd: repository });
    assert.match(readFileSync(results, "utf8"), /}\n$/, "the next record would share a line");
    return ended.status;
  };
}

test("an earlier pass does not make an unfinished repetition succeed, and one step leaves the page alone", (t) => {
  const page = textOf(PAGE);
  const exitCodeOf = reportOf(t, ["passed", "aaaa"]);
  assert.deepEqual([exitCodeOf(), exitCodeOf("--failed"), exitCodeOf("--again")], [0, 0, 3]);
  assert.equal(textOf(PAGE), page);
});

test("a pass after a failure succeeds only on another commit", (t) => {
  const exitCodes = ["aaaa", "bbbb"].map((commit) =>
    reportOf(t, ["failed", "aaaa"], ["passed", commit])(),
  );
  assert.deepEqual(exitCodes, [1, 0]);
});

test("a bad option is refused before any work, with its value and a remedy", (t) => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-release-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const other = join(folder, "other.json");
  writeFileSync(other, "{}\n");
  const partial = join(folder, "partial.json");
  writeFileSync(partial, '{"verdict":"passed"}\n');
  for (const [option, message] of [
    [`--results=${folder}`, /-release-\w+ is a folder\. Give --results a file, such as .*\.jsonl/],
    [`--results=${folder}/new/`, /new is a folder/],
    [`--results=${other}`, /other\.json: its line 1 is not a record.*Give --results another/],
    [`--results=${partial}`, /partial\.json: its line 1 is not a record/],
    [`--results=${other}/records`, /Cannot keep the records in .*other\.json\/records: E/],
    [`--results=${folder}/typo/records`, /typo\/records: ENOENT.*Give --results another/],
    ["--results=test/records.jsonl", /test would change the working tree\. Give --results/],
    ["--minutes=", /--minutes takes a number from 0, not ""/],
    ["--from=1.5", /--from takes a whole number .*, not "1\.5"/],
  ] as const) {
    const words = "--import tsx test/release/main.ts --step audit --minutes 0".split(" ");
    const ended = spawnSync(process.execPath, [...words, option], { cwd: repository });
    assert.match(`${ended.stderr}`, message);
    assert.deepEqual([ended.status, `${ended.stdout}`], [2, ""]);
  }
  assert.deepEqual(readdirSync(folder).sort(), ["other.json", "partial.json"]);
});

test("every case of the fault campaign runs once with a single build, except the soaks", () => {
  const { commands } = steps.find(({ name }) => name === "torture");
  const all = suites.flatMap(({ cases }) => cases.map(({ name }) => name));
  assert.deepEqual(
    [...commands.join(" ").match(/(?<=--case )\S+/g), "soak", "soak-postgres"].sort(),
    all.sort(),
  );
});

test("every script and program of a step exists", () => {
  const commands = steps.flatMap(({ commands }) => commands).join(" ");
  for (const script of commands.match(/(?<=npm run )\S+/g)) assert.ok(script in scripts, script);
  // `npm test` takes its files relative to test/.
  for (const path of commands.match(/\S+\.(ts|mjs)\b/g))
    assert.ok(
      [".", "test"].some((folder) => existsSync(join(repository, folder, path))),
      path,
    );
});
