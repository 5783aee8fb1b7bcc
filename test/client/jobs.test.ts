/** The work queue and the cron job of docs/guides/jobs.md, as they are written there. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { transformSync } from "esbuild";
import { NothingHappened, text } from "../../epoxy-client/src/client.ts";
import { virtualClient } from "../support/clients.ts";
import { textOf } from "../support/doc-blocks.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const { sleep } = virtualClock;
/** A lock without renewals has expired after this long. */
const expiryMs = 20_000;
const source = textOf("docs/guides/jobs.md")
  .match(/^async function .*?^}$/gms)
  .join("\n");

async function stage(t, tasks: string[]) {
  const { urlOf, servers } = await virtualDatacenters(t);
  const workers = [1, 2, 3].map((at) => virtualClient(t, { endpoints: [urlOf(at)] }));
  for (const task of tasks) await workers[0].put(`jobs/${task}`, JSON.stringify({ task }));
  const logged = [];
  const { runJobs, schedule } = new Function(
    "NothingHappened",
    "text",
    "console",
    `${transformSync(source, { loader: "ts" }).code}; return { runJobs, schedule }`,
  )(NothingHappened, text, { error: (line) => logged.push(line) });
  const runs = [];
  const record = async ({ task }) => void runs.push(task);
  const left = () => workers[2].count({ prefix: "jobs/" });
  return { servers, workers, runJobs, schedule, logged, runs, record, left };
}

test("competing workers run each job once, although their lists have finished jobs", async (t) => {
  const tasks = Array.from({ length: 20 }, (_, i) => String(10 + i));
  const { workers, runJobs, logged, runs, record, left } = await stage(t, tasks);
  // The slowest worker locks jobs that the others have finished.
  const taking = (ms) => (job) => record(job).then(() => sleep(ms));
  await Promise.all(workers.map((worker, i) => runJobs(worker, taking([10, 30, 400][i]))));
  assert.deepEqual([runs.sort(), await left(), logged], [tasks, 0, []]);
});

test("the job of a worker that dies runs again once its lock has expired", async (t) => {
  const { servers, workers, runJobs, runs, record, left } = await stage(t, ["invoice"]);
  const dying = runJobs(workers[0], async (job) => {
    await record(job);
    servers[0].isPaused = true;
    await sleep(expiryMs);
  });
  await sleep(1_000);
  await runJobs(workers[1], record);
  assert.deepEqual(runs, ["invoice"]);
  await sleep(expiryMs);
  await runJobs(workers[1], record);
  assert.deepEqual([runs, await left()], [["invoice", "invoice"], 0]);
  servers[0].isPaused = false;
  await dying;
});

test("a worker that has lost its lock does not finish the job", async (t) => {
  const { workers, runJobs, left } = await stage(t, ["invoice"]);
  await runJobs(workers[0], () => workers[1].delete("running/jobs/invoice"));
  assert.equal(await left(), 1);
});

test("a job that throws stays, and does not block the next one", async (t) => {
  const { workers, runJobs, logged, runs, record, left } = await stage(t, ["broken", "invoice"]);
  await runJobs(workers[0], (job) => (job.task === "broken" ? assert.fail() : record(job)));
  assert.deepEqual([runs, await left(), logged], [["invoice"], 1, ["jobs/broken failed:"]]);
});

test("a cron job runs once in each period, also if a machine is late or its clock is behind", async (t) => {
  const { workers, runJobs, schedule, runs, record } = await stage(t, []);
  const tick = async (worker, day) => {
    await schedule(worker, "report", day);
    await runJobs(worker, record);
  };
  for (const day of ["2030-01-01", "2030-01-02"]) {
    await Promise.all(workers.map((worker) => tick(worker, day)));
    await tick(workers[1], day);
    await tick(workers[2], "2030-01-01");
  }
  assert.deepEqual(runs, ["report", "report"]);
});

test("a machine that pauses after its read does not schedule a finished job again", async (t) => {
  const { workers, runJobs, schedule, record, left } = await stage(t, []);
  const txn = async (given) => {
    await schedule(workers[1], "report", "2030-01-01");
    await runJobs(workers[1], record);
    return workers[0].txn(given);
  };
  await schedule({ ...workers[0], txn }, "report", "2030-01-01");
  assert.equal(await left(), 0);
});
