import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { keepDuration, recordedDurations, saveDurations } from "../../scripts/test/durations.mjs";
import {
  isBundled,
  isSlow,
  parseSelection,
  pathOf,
  planRun,
  selectFiles,
  selectShard,
} from "../../scripts/test/plan.mjs";
import { runPlan } from "../../scripts/test/scheduler.mjs";

const quick = [
  "cli/cluster-commands.test.ts",
  "new-folder/a.test.ts",
  "protocol/deps.test.ts",
  "tidy.test.ts",
];
const slow = [
  "cluster/kill.test.ts",
  "limits/limits.test.ts",
  "protocol/fuzz.slow.test.ts",
  "sim/seeds.slow.test.ts",
];
const all = [...quick, ...slow];

describe("the selection", () => {
  const select = (wanted, slow = false, slowCases = {}) =>
    selectFiles(all, { slow, wanted, slowCases });

  test("gives every file to one of the two suites, and a file with slow cases to both", () => {
    const slowCases = { "tidy.test.ts": ["a"] };
    assert.deepEqual(select("unit", false, slowCases), quick);
    assert.deepEqual(select("unit", true, slowCases), ["tidy.test.ts", ...slow]);
  });

  test("finds a folder by its name, and otherwise the files with the text in their path", () => {
    assert.deepEqual(select("cluster"), ["cluster/kill.test.ts"]);
    assert.deepEqual(select("test/protocol/deps.test.ts"), ["protocol/deps.test.ts"]);
    assert.deepEqual(select("protocol"), ["protocol/deps.test.ts", "protocol/fuzz.slow.test.ts"]);
    assert.deepEqual(select("protocol", true), ["protocol/fuzz.slow.test.ts"]);
    assert.deepEqual(select("nothing"), []);
  });

  test("tells further files from a pattern", () => {
    assert.deepEqual(parseSelection(["protocol", "T29"]), { wanted: ["protocol"], pattern: "T29" });
    assert.deepEqual(parseSelection(quick), { wanted: quick, pattern: undefined });
  });

  test("gives every file to exactly one shard, and refuses a shard that does not exist", () => {
    for (const count of [1, 2, 4, 9]) {
      const shards = Array.from({ length: count }, (_, i) =>
        selectShard(all, `${i + 1}/${count}`, { "tidy.test.ts": 100 }),
      );
      assert.deepEqual(shards.flat().sort(), all.toSorted());
      assert.ok(shards.every(({ length }) => length <= Math.ceil(all.length / count)));
    }
    for (const shard of ["0/4", "5/4", "1/0", "2", "1/2/3", ""])
      assert.equal(selectShard(all, shard, {}), null);
  });

  test("gives the longest files to different shards", () => {
    assert.deepEqual(selectShard(["a", "b", "c", "d"], "1/2", { a: 90, b: 2, c: 80, d: 1 }), [
      "a",
      "b",
    ]);
  });
});

describe("the plan", () => {
  test("has every file once: quick ones share processes, and those with clusters run one at a time", () => {
    const files = [
      ...all,
      "server/peer-versions.test.ts",
      ...Array.from({ length: 17 }, (_, i) => `server/${i}.test.ts`),
    ];
    const plan = planRun(files, {});
    const planned = Object.values(plan).flatMap(({ processes }) => processes.flat());
    const sizes = plan.quick.processes.map(({ length }) => length);
    assert.deepEqual(planned.sort(), files.toSorted());
    assert.deepEqual(sizes, [9, 8, 1, 1, 1, 1, 1]);
    assert.deepEqual(plan.exclusive, {
      processes: [["cluster/kill.test.ts"], ["limits/limits.test.ts"]],
      concurrency: 1,
    });
    assert.deepEqual(plan.background.processes, [["sim/seeds.slow.test.ts"]]);
  });

  test("starts the longest file first, and a new file before the short ones", () => {
    const short = "a.slow.test.ts";
    const added = "b.slow.test.ts";
    const long = "c.slow.test.ts";
    assert.deepEqual(planRun([short, added, long], { [short]: 3, [long]: 300 }).slow.processes, [
      [long],
      [added],
      [short],
    ]);
  });

  test("runs only one background process beside real programs, at the lowest priority", async () => {
    const stage = (names, concurrency) => ({
      processes: [...names].map((name) => [name]),
      concurrency,
    });
    const plan = {
      quick: stage("q", 3),
      slow: stage("st", 2),
      exclusive: stage("xy", 1),
      background: stage("abcd", 2),
    };
    const running = new Map();
    const done = runPlan(
      plan,
      ([name], { isBackground }) =>
        new Promise((end) => running.set(isBackground ? `(${name})` : name, end)),
    );
    const seen = [];
    for (const ending of ["q", "s", "t", "(a)", "x", "y", "(b)", "c", "d"]) {
      seen.push([...running.keys()].sort().join(" "));
      running.get(ending)();
      running.delete(ending);
      await turn();
    }
    await done;
    assert.deepEqual(seen, [
      "q",
      "(a) s t",
      "(a) t",
      "(a) x",
      "(b) x",
      "(b) y",
      "(b) c",
      "c d",
      "d",
    ]);
  });
});

test("saved durations are the latest measurements, and the earlier record of the files that have not run", (t) => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-durations-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const paths = {
    record: join(folder, "record.json"),
    measured: join(folder, "cache", "measured.jsonl"),
  };
  writeFileSync(paths.record, JSON.stringify({ a: 9, c: 9, deleted: 9 }));
  keepDuration({ files: ["a", "b"], ms: 4_000 }, paths);
  keepDuration({ files: ["b"], ms: 3_000 }, paths);
  saveDurations(["a", "b", "c", "added"], paths);
  assert.deepEqual(recordedDurations(paths), { a: 2, b: 3, c: 9 });
});

test("slow-cases.json names only files of the quick suite", () => {
  const files = Object.keys(JSON.parse(readFileSync(pathOf("slow-cases.json"), "utf8")));
  const stale = files.filter(
    (file) => !existsSync(pathOf(file)) || isSlow(file) || !isBundled(file),
  );
  assert.deepEqual(stale, []);
});
