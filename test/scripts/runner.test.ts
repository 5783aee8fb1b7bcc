import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import { planStages, selectFiles, selectShard } from "../../scripts/test/plan.mjs";
import { summarize } from "../../scripts/test/summary.mjs";

const stage = new URL("../../scripts/test/stage.mjs", import.meta.url).href;

/** Runs files with these tests, and returns the report. */
function run(t, sources, pattern = undefined) {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-runner-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  const files = sources.map((_, i) => join(folder, `${i}.test.mjs`));
  for (const [i, file] of files.entries()) writeFileSync(file, `import { after, describe, test } from "node:test";\n${sources[i]}\n`);
  const program = `import { runStage } from "${stage}";
    console.error(JSON.stringify(await runStage({ processes: [${JSON.stringify(files)}], concurrency: 1 }, ${JSON.stringify(pattern)})));`;
  // With the outer runner's variable, the inner one would report to its parent.
  const { NODE_TEST_CONTEXT: _, ...env } = process.env;
  const { stderr } = spawnSync(process.execPath, ["--input-type=module", "--eval", program], { env, encoding: "utf8" });
  return JSON.parse(stderr.trim().split("\n").at(-1));
}

describe("the totals", () => {
  test("count every file of a shared process", (t) => {
    const sources = [
      `describe("d", () => { test("e", () => { throw new Error("boom"); }); test("f", () => {}); });`,
      `test("a", () => {}); test.skip("b", () => {}); test("c", (t) => t.skip("no Java"));`,
      `describe("g", { skip: "no Citus" }, () => test("h", () => {}));`,
    ];
    assert.equal(summarize([run(t, sources)], {}).lines.at(-1), "2 passed, 1 failed, 3 skipped");
  });

  test("leave out the tests that do not match the pattern", (t) => {
    const report = run(t, [`test("T29", () => {}); test("T30", () => { throw new Error("boom"); });`], "T29");
    assert.deepEqual(summarize([report], { CI: "true" }).lines, ["1 passed, 0 failed, 0 skipped"]);
  });

  for (const [name, source] of Object.entries({
    "a file that throws at the start": `throw new Error("boom");`,
    "a file that exits in a test": `test("a", () => process.exit(3));`,
    "a suite's hook that throws": `describe("d", () => { after(() => { throw new Error("boom"); }); test("a", () => {}); });`,
    "an uncaught exception": `test("a", () => { setTimeout(() => { throw new Error("boom"); }, 1); });`,
    "an unhandled rejection": `test("a", () => { void Promise.reject(new Error("boom")); });`,
  })) {
    test(`have a failure for ${name}`, (t) => assert.equal(run(t, [source]).failed, 1));
  }
});

describe("the summary", () => {
  for (const [kind, source] of Object.entries({
    test: `test("b", { skip: "promtool is missing" }, () => {});`,
    suite: `describe("b", { skip: "Helm is missing" }, () => test("c", () => {}));`,
    "subtest without a reason": `test("c", (t) => t.test("b", (t) => t.skip()));`,
  })) {
    test(`fails for a skipped ${kind} only if CI is set, and names it`, (t) => {
      const reports = [run(t, [`test("a", () => {}); ${source}`])];
      for (const CI of [undefined, "", "false"]) assert.equal(summarize(reports, { CI }).isPassed, true);
      const { lines, isPassed } = summarize(reports, { CI: "true" });
      assert.equal(isPassed, false);
      assert.match(lines.join("\n"), /^✖ b: .*passed, 1 failed, 0 skipped$/ms);
    });
  }

  test("accepts a listed skip in CI", (t) => {
    const report = run(t, [`test("a", () => {}); test("b", { skip: "Citus is missing: install it" }, () => {});`]);
    assert.deepEqual(summarize([report], { CI: "true" }), {
      lines: ["Skipped (1): Citus is missing: install it", "1 passed, 0 failed, 1 skipped"],
      counts: { tests: 1, skipped: 1 },
      isPassed: true,
    });
  });

  test("lists the ten slowest files, the slowest first", (t) => {
    const report = run(t, [`test("a", () => {});`, `test("b", () => {});`]);
    const quicker = { ...report, durations: Array.from({ length: 12 }, (_, i) => ({ file: `quick-${i}`, ms: i / 1_000 })) };
    const { lines } = summarize([quicker, report], {});
    assert.match(lines[1], /\d s .*0\.test\.mjs and 1 more in its process$/);
    assert.match(lines.at(-2), /quick-3$/);
  });
});

test("no test draws a seed of its own: they come from test/support", () => {
  const folder = new URL("..", import.meta.url);
  const unseeded = /Math\.random\(|\brandomInt\(|from "fast-check";$|[sS]eed\b.*Date\.now\(/m;
  const files = readdirSync(folder, { recursive: true }).filter((file) => file.endsWith(".test.ts"));
  assert.deepEqual(
    files.filter((file) => unseeded.test(readFileSync(new URL(file, folder), "utf8"))),
    [],
  );
});

describe("the plan", () => {
  const quick = ["cli/cluster-commands.test.ts", "new-folder/a.test.ts", "protocol/deps.test.ts", "tidy.test.ts"];
  const slow = ["cluster/kill.test.ts", "limits/limits.test.ts", "protocol/fuzz.slow.test.ts"];
  const all = [...quick, ...slow];

  test("gives every file to exactly one of the two commands", () => {
    assert.deepEqual(selectFiles(all, { slow: false }), quick);
    assert.deepEqual(selectFiles(all, { slow: true }), slow);
  });

  test("selects a folder by its name, and otherwise the files with the text in their path", () => {
    const select = (wanted, slow = false) => selectFiles(all, { slow, wanted });
    assert.deepEqual(select("unit"), quick);
    assert.deepEqual(select("cluster"), ["cluster/kill.test.ts"]);
    assert.deepEqual(select("test/protocol/deps.test.ts"), ["protocol/deps.test.ts"]);
    assert.deepEqual(select("protocol"), ["protocol/deps.test.ts", "protocol/fuzz.slow.test.ts"]);
    assert.deepEqual(select("protocol", true), ["protocol/fuzz.slow.test.ts"]);
    assert.deepEqual(select("nothing"), []);
  });

  test("gives every file to exactly one shard, and refuses a shard that does not exist", () => {
    for (const count of [1, 2, 4, 9]) {
      const shards = Array.from({ length: count }, (_, i) => selectShard(all, `${i + 1}/${count}`));
      assert.deepEqual(shards.flat().sort(), all.toSorted());
      assert.ok(shards.every(({ length }) => length <= Math.ceil(all.length / count)));
    }
    for (const shard of ["0/4", "5/4", "1/0", "2", "1/2/3", ""]) assert.equal(selectShard(all, shard), null);
  });

  test("runs every file once: quick ones share processes, and those with clusters run alone at the end", () => {
    const files = [...all, "server/peer-versions.test.ts", ...Array.from({ length: 17 }, (_, i) => `server/${i}.test.ts`)];
    const stages = planStages(files);
    assert.deepEqual(stages.flatMap(({ processes }) => processes.flat()).sort(), [...files].sort());
    assert.deepEqual(
      stages.map(({ processes }) => processes.map(({ length }) => length)),
      [[1, 1, 1, 1, 1, 9, 8], [1], [1, 1]],
    );
    assert.deepEqual(stages.at(-1), { processes: [["cluster/kill.test.ts"], ["limits/limits.test.ts"]], concurrency: 1 });
  });
});
