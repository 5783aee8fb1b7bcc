/** `npm run bench -- etcd` with tiny counts. Nothing here depends on how fast either store is. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { readResults } from "../../bench/etcd/files.ts";
import { findEtcd, findGo, goModule } from "../../bench/etcd/programs.ts";
import { reportOf } from "../../bench/etcd/report.ts";
import { summaryRows } from "../../bench/etcd/summary.ts";
import { widthRows } from "../../bench/etcd/width-rows.ts";
import { batchKeys } from "../../bench/etcd/workloads.ts";
import { portIsTaken } from "../../cli/dev/processes.ts";
import { build, distIsCurrent } from "../../scripts/build.mjs";
import { cacheFolder, hasPython } from "../../scripts/tools.mjs";
import { freeBase } from "../support/cluster.ts";
import { runNode } from "../support/run-node.ts";

const skip = whyNot();

/** Without etcd the Go tests are skipped too, since compiling its client takes minutes. */
function whyNot(): string | false {
  if (process.platform !== "linux") return "the comparison runs only on Linux";
  if (findGo() === null) return "Go is missing";
  return findEtcd() === null ? "etcd 3.6 is missing: npm run bench -- etcd builds it" : false;
}

test("the load generator and the relay pass go vet and their Go tests", { skip }, () => {
  for (const command of ["vet", "test"]) {
    const { status, stdout, stderr } = spawnSync(findGo() ?? "go", [command, "./..."], {
      cwd: goModule,
      encoding: "utf8",
    });
    assert.equal(status, 0, `${stdout}${stderr}`);
  }
});

/** Runs the comparison, and checks that it prints its report and leaves nothing behind. */
async function compare(t: TestContext, options: string[]) {
  if (!distIsCurrent()) build();
  // In the cache, because the temporary folder may be in memory, which the comparison refuses.
  mkdirSync(cacheFolder(), { recursive: true });
  const folder = mkdtempSync(join(cacheFolder(), "tmp-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  const out = join(folder, "results.json");
  const port = await freeBase();
  const tiny = ["--pairs=1", "--seconds=0.1", "--warmup-writes=100", "--warmup-single=10"];
  const { code, output } = await runNode(
    ["bench/etcd.ts", ...tiny, ...options, `--out=${out}`, `--port=${port}`],
    { TMPDIR: folder },
  );
  assert.equal(code, 0, output);

  const results = readResults(out);
  assert.ok(output.includes(reportOf(results)), output);
  assert.deepEqual(
    readdirSync(folder).filter((name) => name.startsWith("epoxy-")),
    [],
  );
  for (let offset = 0; offset < 50; offset++)
    assert.equal(await portIsTaken(port + offset), false, `port ${port + offset}`);
  return { folder, results };
}

test("the comparison measures each ratio of the summary, and draws the charts", {
  skip,
}, async (t) => {
  const { folder, results } = await compare(t, [
    "--parts=machine,three,locks,contention,loss,disks",
  ]);
  assert.match(results.versions.etcd ?? "", /^etcd 3\.6\./);
  // So short a run may use less than one tick of CPU time. It has no five regions.
  const hasSlowDisk = !results.incidents.some((text) =>
    text.startsWith("the slow disk is skipped"),
  );
  const optional = hasSlowDisk ? /CPU|five regions/ : /CPU|five regions|slow disk/;
  const unmeasured = summaryRows.filter(
    (row) => row.ratios(results, "epoxy").length === 0 && !optional.test(row.title),
  );
  assert.deepEqual(unmeasured, []);
  for (const candidate of ["etcd", "epoxy"]) {
    const runs = results.runs.filter((run) => run.candidate === candidate);
    assert.ok(runs.every(({ requests }) => requests > 0));
    const workloads = new Set(
      runs.filter(({ round }) => round === 0).map(({ workload }) => workload),
    );
    assert.equal(workloads.size, candidate === "etcd" ? 22 : 27);
    assert.equal(
      runs.find(({ round, workload }) => round === "warm-up" && workload === "write-64")?.requests,
      100,
    );
    // A quorum needs each key and its value at one other member at least.
    assert.ok(
      (runs.find(({ workload }) => workload === "batch-bytes")?.peerBytes ?? 0) >=
        batchKeys * (16 + 64),
    );
    const across = runs.find(({ round, workload }) => round === 0 && workload === "region-write-1");
    assert.ok(across.peerBytes >= across.requests * (16 + 64));
  }
  assert.deepEqual(
    new Set(results.runs.map(({ leader }) => leader)),
    new Set([null, "CA", "VA", "EU"]),
  );
  assert.ok(
    (results.roundTrips.find(({ from, to }) => from === "CA" && to === "EU")?.measuredMs ?? 0) >=
      141.2,
  );
  for (const chart of ["results.svg", "results-loss.svg"])
    assert.ok(existsSync(join(folder, chart)), chart);
  assert.equal(results.losses?.length, hasSlowDisk ? 12 : 9);
  assert.ok(results.runs.some(({ activity }) => (activity?.fastCommits ?? 0) > 0));
  const syncs = results.runs.flatMap((run) => run.syncs ?? []);
  const hasDisks = !results.incidents.some((text) => text.startsWith("the part disks is skipped"));
  // Two workloads and two times of a sync, for Epoxy and for each place of etcd's leader.
  assert.equal(syncs.length, hasDisks ? 16 : 0);
  assert.ok(syncs.every(({ p50Ms, configuredMs }) => p50Ms >= configuredMs));
  assert.doesNotMatch(results.incidents.join(), /SIGKILL/);
  // Three servers after each turn, and a turn for each of etcd's twelve workloads on one machine.
  assert.deepEqual(
    results.usage?.map(({ serverMiB }) => serverMiB.filter((each) => each > 0).length),
    [36, 36],
  );
});

test("the part width measures each figure of each row, for both stores", { skip }, async (t) => {
  const rows = widthRows.filter(({ id }) => id !== "python" || hasPython());
  // One more key than etcd takes in a transaction.
  const { results } = await compare(t, [
    "--parts=width",
    `--keys=${batchKeys + 1}`,
    `--rows=${rows.map(({ id }) => id)}`,
  ]);
  for (const candidate of ["etcd", "epoxy"]) {
    const runs = results.width?.filter((run) => run.candidate === candidate) ?? [];
    assert.deepEqual(
      runs.map(({ row, figures }) => [row, Object.keys(figures).sort()]),
      rows.map(({ id, figures }) => [
        id,
        id === "python" && candidate === "etcd" ? [] : Object.keys(figures).sort(),
      ]),
    );
    // An event may be early, and so few keys may use less than one tick of CPU time.
    for (const { row, figures } of runs)
      for (const [name, figure] of Object.entries(figures))
        assert.ok(figure > 0 || row === "event" || name === "membersCpuMs", `${row} ${name}`);
  }
});
