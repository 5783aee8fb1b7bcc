/**
 * `epoxy dev add`, `stop` and `start` on a real cluster, as docs/local-cluster.md shows them, and
 * the removal of its folder.
 */
import assert from "node:assert/strict";
import { cpSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import type { Outcome } from "../../cli/dev/operation-types.ts";
import { portIsTaken } from "../../cli/dev/processes.ts";
import type { ClusterView } from "../../cli/dev/view.ts";
import { type Client, createClient } from "../../epoxy-client/src/client.ts";
import { runCli } from "../cli/api-stub.ts";
import { below, freeBase, isRunning } from "../support/cluster.ts";
import { runDev, temporaryFolder } from "../support/dev-process.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";

test("datacenters are stopped, started and added while epoxy dev runs, and are there after a restart", async (t) => {
  const port = await freeBase();
  const options = ["--datacenters", "2", "--tls", "--wan", "CA,OR"];
  const dev = runDev(t, port, [...options, "--json"]);
  await dev.untilPrinted(/\n/);
  const view = JSON.parse(dev.output.stdout) as ClusterView;
  let folder = dirname(dirname(view.ca as string));

  const control = async (code: number, ...words: string[]) => {
    const ran = await runCli(["dev", ...words, "--port", `${port}`]);
    assert.equal(ran.code, code, `epoxy dev ${words.join(" ")}: ${ran.stdout}${ran.stderr}`);
    return ran;
  };
  const at = (number: number): Client => {
    const ca = readFileSync(join(folder, "tls", "ca.pem"), "utf8");
    const client = createClient({
      endpoints: [`https://127.0.0.1:${port + 10 * number}`],
      ca,
      timeoutMs: 60_000,
    });
    t.after(() => client.close());
    return client;
  };
  await at(2).put("before", "kept");

  // Without a quorum, `add` is rejected and `start` does not wait for one.
  assert.match(
    (await control(0, "stop", "dc-2")).stdout,
    /^Stopped dc-2\. .* 1 of 2 voters are running: there is no quorum/,
  );
  for (const offset of [20, 21, 22, 29]) assert.equal(await portIsTaken(port + offset), false);
  assert.match(
    (await control(4, "add")).stderr,
    new RegExp(`without a quorum.*\n.* dev start dc-2 --port ${port}\n$`),
  );
  await control(0, "stop", "dc-1");
  assert.match((await control(0, "start", "dc-2")).stdout, /^Started dc-2.* there is no quorum/);
  assert.match((await control(0, "start", "dc-1")).stdout, /^Started dc-1.* 2 of 2 voters/);
  assert.equal((await at(2).get("before", { read: "local" }))?.value, "kept");

  const { datacenter, voters } = JSON.parse(
    (await control(0, "add", "--region", "JP", "--json")).stdout,
  ) as Outcome;
  assert.deepEqual(
    [datacenter.id, datacenter.name, datacenter.status, datacenter.region],
    [3, "dc-3", "active", "JP"],
  );
  assert.deepEqual(voters, { total: 3, running: 3, quorum: 2, down: [] });

  // This write has a quorum only if dc-3 votes.
  assert.match(
    (await control(0, "stop", "dc-2")).stdout,
    /2 of 3 voters are running: one more failure stops writes/,
  );
  await at(3).put("after", "written by dc-3");
  assert.equal(
    dev.output.stdout.trimEnd().split("\n").length,
    1,
    "operations add no events to the output of --json",
  );

  // The copy continues this cluster below. Stopped datacenters do not write, and Temporal may begin
  // empty.
  for (const name of ["dc-1", "dc-3"]) await control(0, "stop", name);
  const data = temporaryFolder(t);
  cpSync(folder, data, { recursive: true, filter: (path) => !path.includes("temporal.db") });
  const processes = below(dev.child.pid as number);
  assert.equal(dev.folders().length, 2, "the data and the control socket");
  dev.child.kill("SIGKILL");
  await eventually(
    "the watchdog has cleaned up",
    hangTimeoutMs,
    () => dev.folders().length === 0 && !processes.some(isRunning),
  );

  folder = data;
  const again = runDev(t, port, [...options, "--data", data]);
  await again.untilPrinted(/Ctrl-C.*\n/);
  assert.match(again.output.stdout, /^3 +dc-3 +JP +active /m);
  assert.equal((await at(2).get("after"))?.value, "written by dc-3");
  again.child.kill("SIGINT");
  assert.equal(await again.exited, 0);
  assert.deepEqual(again.folders(), []);
  assert.deepEqual(JSON.parse(readFileSync(join(data, "dev.json"), "utf8")).added, [
    { region: "JP" },
  ]);
});
