/** The table of a release claims no more than was run. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { suites } from "../faults/torture/catalog.ts";
import { repository, textOf } from "../support/doc-blocks.ts";
import { affecting, git } from "./changes.ts";
import { RECORDS, verdictOf } from "./records.ts";
import { runCommand } from "./run.ts";
import { commandsOf, steps } from "./steps.ts";
import { tableOf } from "./table.ts";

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
const cellsOf = (...records) =>
  tableOf([step], "0.4.0", records).split("\n")[2].split(" | ").slice(2, 4).join(" | ");

test("each release has its own seeds, and no two commands of a step share one", () => {
  assert.deepEqual([first, second], ["run 400000 10", "run 400010 10"]);
  assert.deepEqual(commandsOf(step, { release: "0.4.0", from: 7, times: 3 }), [
    { command: "run 7 30", seeds: [7, 36] },
    { command: "run 37 30", seeds: [37, 66] },
  ]);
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

test("a step has passed only if all its commands have, and its row has their commits and limits", () => {
  assert.equal(cellsOf(), " | **not run**");
  assert.equal(cellsOf(record(first, "passed", "aaaa", { release: "0.3.0" })), " | **not run**");
  assert.equal(
    cellsOf(record(first, "not run", "aaaa", { lacks: "Citus", counts: {} })),
    " | **not run**: the machine lacked Citus",
  );
  assert.equal(cellsOf(record(first, "passed")), "aaaa | **incomplete**: 10 runs");
  const undecided = record(second, "passed", "bbbb", { counts: { runs: 10, undecided: 1 } });
  assert.equal(
    cellsOf(record(first, "passed"), undecided),
    "aaaa, bbbb | passed: 20 runs, 1 undecided",
  );
});

test("a failure stays in the table until its command passes at another commit", () => {
  const failed = [record(first, "passed"), record(second, "failed")];
  assert.equal(
    cellsOf(...failed, record(second, "interrupted", "bbbb")),
    "aaaa | **failed**: 20 runs",
  );
  assert.equal(
    cellsOf(...failed, record(second, "passed", "bbbb")),
    "aaaa, bbbb | passed: 20 runs",
  );
  assert.equal(
    cellsOf(...failed, record(second, "passed")),
    "aaaa | passed: 20 runs; **failed** at aaaa",
  );
  const passed = [record(first, "passed"), record(second, "passed")];
  assert.equal(
    cellsOf(...passed, record("run 7 10", "failed", "cccc")),
    "aaaa | passed: 20 runs; **failed** at cccc",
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

test("an earlier pass does not make an unfinished repetition succeed", (t) => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-release-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const results = join(folder, "records.jsonl");
  writeFileSync(
    results,
    JSON.stringify(
      record("node scripts/audit.mjs", "passed", "HEAD", { release: version, step: "audit" }),
    ),
  );
  const words = [
    "--import",
    "tsx",
    "test/release/main.ts",
    "--step",
    "audit",
    "--minutes",
    "0",
    "--results",
    results,
  ];
  const exitCodeOf = (...more) =>
    spawnSync(process.execPath, [...words, ...more], { cwd: repository }).status;
  assert.deepEqual([exitCodeOf(), exitCodeOf("--again")], [0, 3]);
});

test("a change affects the steps that can load it", () => {
  const files = [
    "biome.json",
    "README.md",
    "sim/faults.ts",
    "protocol/owner.ts",
    "proposals/store/redis/store.ts",
    "deploy/redis/redis.conf",
  ];
  const [simulator, upgrade, install] = ["simulator", "upgrade", "install"].map((name) =>
    steps.find((each) => each.name === name),
  );
  assert.deepEqual(affecting(simulator, files), files.slice(2, 4));
  assert.deepEqual(affecting(upgrade, files), files.slice(3));
  assert.deepEqual(affecting(install, files), files.slice(1));
  const ofBench = ["bench/results/etcd-faults.json", "bench/outage.ts"];
  assert.deepEqual(affecting({ program: "bench/outage.ts" }, ofBench), ["bench/outage.ts"]);
  assert.deepEqual(affecting(install, ofBench), ofBench);
});

test("every case of the fault campaign runs once with a single build, except the soaks", () => {
  const { commands } = steps.find(({ name }) => name === "torture");
  const all = suites.flatMap(({ cases }) => cases.map(({ name }) => name));
  assert.deepEqual(
    [...commands.join(" ").match(/(?<=--case )\S+/g), "soak", "soak-postgres"].sort(),
    all.sort(),
  );
});

test("every script, program and page of a step exists", () => {
  for (const { commands, program, reads = [] } of steps) {
    for (const script of commands.join(" ").match(/(?<=npm run )\S+/g) ?? [])
      assert.ok(script in scripts, script);
    for (const path of [program ?? [], reads].flat())
      assert.ok(existsSync(join(repository, path)), path);
  }
});

test("no record was ever edited or removed", () => {
  const changes = `${git("log", "--numstat", "--format=", "--", RECORDS)}\n${git("diff", "--numstat", "HEAD", "--", RECORDS)}`;
  assert.deepEqual(changes.match(/^\d+\t[1-9].*/gm), null);
});
