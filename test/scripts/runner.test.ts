import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import { planStages, selectFiles } from "../../scripts/test/plan.mjs";

const stage = new URL("../../scripts/test/stage.mjs", import.meta.url).href;

/** Runs files with these tests, and returns the counts. */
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
    assert.deepEqual(run(t, sources), { passed: 2, failed: 1, skipped: 3 });
  });

  test("leave out the tests that do not match the pattern", (t) => {
    assert.deepEqual(run(t, [`test("T29", () => {}); test("T30", () => { throw new Error("boom"); });`], "T29"), {
      passed: 1,
      failed: 0,
      skipped: 0,
    });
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
