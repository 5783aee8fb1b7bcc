/** The options and files that `npm run bench -- etcd` reads, and its choice of an etcd. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { chartOf } from "../../../bench/etcd/chart.ts";
import { readResults, writeCharts, writeResults } from "../../../bench/etcd/files.ts";
import { findEtcd } from "../../../bench/etcd/programs.ts";
import { reportOf } from "../../../bench/etcd/report.ts";
import { settingsOf } from "../../../bench/etcd/settings.ts";
import { packageRoot } from "../../../cli/package-root.ts";
import { lossOf, regionRunOf, resultsOf } from "./sample.ts";

function newFolder(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-test-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

test("by default all parts run five times after the full warm-up, and parts always run in one order", () => {
  const { parts, pairs, warmUp } = settingsOf({});
  assert.deepEqual(
    [parts, pairs, warmUp],
    [
      ["machine", "three", "locks", "contention", "loss", "disks", "five", "width"],
      5,
      { writes: 100_000, single: 20_000 },
    ],
  );
  assert.deepEqual(settingsOf({ parts: "five,machine" }).parts, ["machine", "five"]);
});

test("--only reads runs the regions after a short warm-up", () => {
  const { parts, pairs, warmUp } = settingsOf({ only: "reads" });
  assert.deepEqual([parts, pairs, warmUp], [["three", "five"], 3, { writes: 5_000, single: 0 }]);
});

test("the loss of a region has a short warm-up only when it runs alone", () => {
  assert.deepEqual(settingsOf({ parts: "loss" }).warmUp, { writes: 5_000, single: 3_000 });
  assert.deepEqual(settingsOf({ parts: "loss,three" }).warmUp, settingsOf({}).warmUp);
});

test("the part width has all rows on 1,000 and 100,000 keys, unless some are chosen", () => {
  const all = settingsOf({ parts: "width" });
  assert.deepEqual([all.rows.length, all.keys, all.store], [15, [1_000, 100_000], "redis"]);
  const some = settingsOf({ parts: "width", rows: "import,count", keys: "20", store: "postgres" });
  assert.deepEqual([some.rows, some.keys, some.store], [["count", "import"], [20], "postgres"]);
});

test("the stored results still print", () => {
  const headings = {
    machine: ["One machine", "Cold"],
    contention: ["A contended lock"],
    "three-regions": ["Three regions", "Epoxy's servers"],
    faults: ["A fault"],
    locks: ["Locks in three regions"],
    disks: ["Slower disks"],
  };
  for (const [name, own] of Object.entries(headings)) {
    const report = reportOf(
      readResults(join(packageRoot, "bench", "results", `etcd-${name}.json`)),
    );
    for (const heading of own) assert.match(report, new RegExp(`### ${heading}`));
    assert.doesNotMatch(report, /NaN|undefined/);
  }
});

test("a wrong option is refused by name", () => {
  for (const [options, message] of [
    [
      { parts: "machine,four" },
      /--parts has no part "four": choose from machine, three, locks, contention, loss, disks, five/,
    ],
    [{ only: "reads", parts: "loss" }, /leave loss out of --parts/],
    [{ only: "tail", parts: "three,disks" }, /leave disks out of --parts/],
    [{ parts: "" }, /--parts has no part ""/],
    [{ only: "writes" }, /--only takes reads or tail/],
    [{ only: "tail", parts: "loss" }, /--only tail loses no region/],
    [{ only: "reads", parts: "machine" }, /leave machine out of --parts/],
    [{ only: "tail", parts: "width" }, /leave width out of --parts/],
    [{ rows: "count" }, /--rows applies only to the part width/],
    [{ parts: "machine,width", store: "postgres" }, /--store applies only to the part width/],
    [{ parts: "width", rows: "count,scan" }, /--rows has no row "scan": choose from get, count/],
    [{ parts: "width", keys: "1000,many" }, /--keys must be a whole number/],
    [{ parts: "width", store: "etcd" }, /--store takes redis or postgres/],
    [{ pairs: "0" }, /--pairs must be a whole number from 1/],
    [{ seconds: "soon" }, /--seconds must be a number/],
    [{ "warmup-writes": "1e5" }, /--warmup-writes must be a whole number/],
    [{ out: "chart.svg" }, /--out must name a .json file/],
    [{ from: "a.json", pairs: "3" }, /--from measures nothing: leave out --pairs/],
  ] as const)
    assert.throws(() => settingsOf(options), { name: "UsageError", message });
});

test("the charts are redrawn from the JSON file, and other files are refused", (t) => {
  const file = join(newFolder(t), "new", "results.json");
  const results = resultsOf([regionRunOf(null, "region-write-1", 0, [60, 60, 80])]);
  assert.throws(() => readResults(file), /cannot read results from .*ENOENT/);
  writeResults(file, results);
  assert.equal(
    readFileSync(writeCharts(file, readResults(file))[0] ?? "", "utf8"),
    chartOf(results),
  );
  writeResults(file, resultsOf([], { losses: [lossOf("epoxy", 0, 100, 2_000)] }));
  assert.deepEqual(writeCharts(file, readResults(file)), [
    file.replace(".json", "-loss.svg"),
    file.replace(".json", "-kill.svg"),
  ]);
  for (const other of ["{}", '{"format":1,"runs":[]}']) {
    writeFileSync(file, other);
    assert.throws(() => readResults(file), /it was not written by this benchmark/);
  }
});

test("another version than etcd 3.6 is refused in ETCD, and skipped on PATH", (t) => {
  const folder = newFolder(t);
  const path = join(folder, "etcd");
  const install = (version: string) =>
    writeFileSync(path, `#!/bin/sh\necho "etcd Version: ${version}"\n`, { mode: 0o755 });
  const warned = t.mock.method(console, "error", () => undefined);
  assert.throws(() => findEtcd({ ETCD: path }), /is not a working etcd/);
  install("3.4.23");
  assert.throws(() => findEtcd({ ETCD: path }), /is etcd 3\.4\.23: set ETCD to etcd 3\.6/);
  assert.notEqual(findEtcd({ PATH: folder })?.path, path);
  assert.match(warned.mock.calls[0]?.arguments[0], /is etcd 3\.4\.23, and is skipped/);
  install("3.6.1");
  for (const env of [{ ETCD: path }, { PATH: folder }])
    assert.deepEqual(findEtcd(env), { path, version: "3.6.1" });
});
