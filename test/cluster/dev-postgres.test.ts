/** `epoxy dev` with PostgreSQL, as docs/local-cluster.md shows it. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import type { ClusterView } from "../../cli/dev/view.ts";
import { createClient } from "../../epoxy-client/src/client.ts";
import { findPostgres } from "../../scripts/tools.mjs";
import { runCli } from "../cli/api-stub.ts";
import { below, freeBase, isRunning } from "../support/cluster.ts";
import { runDev, temporaryFolder } from "../support/dev-process.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";

function clientAt(t: TestContext, port: number) {
  const client = createClient({
    endpoints: [`http://127.0.0.1:${port}`],
    timeoutMs: hangTimeoutMs,
  });
  t.after(() => client.close());
  return client;
}

async function epoxy(...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await runCli(words);
  assert.equal(code, 0, `epoxy ${words.join(" ")}: ${stdout}${stderr}`);
  return stdout;
}

test("the data outlives kill -9 of PostgreSQL and of epoxy dev, and no process does", async (t) => {
  const port = await freeBase();
  const data = join(temporaryFolder(t), "my cluster");
  const dev = runDev(t, port, [
    "--datacenters",
    "1",
    "--store",
    "postgres",
    "--data",
    data,
    "--json",
  ]);
  await dev.untilPrinted(/\n/);
  const [{ store, pids }] = (JSON.parse(dev.output.stdout.split("\n")[0]) as ClusterView)
    .datacenters;
  assert.equal(store, `postgres://epoxy@127.0.0.1:${port + 12}/epoxy`);
  const client = clientAt(t, port + 10);
  await client.put("first", "kept");
  const tables = "SELECT count(*) > 0 FROM pg_tables WHERE schemaname = 'epoxy'";
  assert.equal(
    execFileSync(join(findPostgres(), "psql"), ["-XAtc", tables, store], { encoding: "utf8" }),
    "t\n",
  );

  process.kill(pids.store, "SIGKILL");
  await dev.untilPrinted(/"event":"restarted","datacenter":1,"process":"postgres"/);
  await eventually("a write succeeds again", hangTimeoutMs, () =>
    client.put("second", "kept").then(Boolean, () => false),
  );

  const processes = below(dev.child.pid);
  dev.child.kill("SIGKILL");
  await eventually("all processes have ended", hangTimeoutMs, () => !processes.some(isRunning));

  const refused = runDev(t, port, ["--data", data, "--store", "redis"]);
  assert.equal(await refused.exited, 2);
  assert.match(refused.output.stderr, /holds a cluster with --store postgres: leave --store out/);

  const again = runDev(t, port, ["--data", data]);
  await again.untilPrinted(/Ctrl-C/);
  assert.ok(again.output.stdout.includes(store), again.output.stdout);
  const reader = clientAt(t, port + 10);
  for (const key of ["first", "second"]) assert.equal((await reader.get(key))?.value, "kept");
  again.child.kill("SIGINT");
  assert.equal(await again.exited, 0);
});

test("a cluster moves from Redis to PostgreSQL, and kill -9 leaves no folder of it", async (t) => {
  const port = await freeBase();
  const dev = runDev(t, port, ["--datacenters", "1"]);
  await dev.untilPrinted(/Ctrl-C/);
  await clientAt(t, port + 10).put("greeting", "hello");

  const control = (...words: string[]) => epoxy("dev", ...words, "--port", `${port}`);
  assert.match(
    await control("add", "--store", "postgres"),
    /^Added dc-2 with PostgreSQL as a voter/,
  );
  await epoxy("--api", `http://127.0.0.1:${port + 20}`, "members", "remove", "dc-1", "--wait");
  await control("stop", "dc-1");
  await control("stop", "dc-2");
  await control("start", "dc-2");
  assert.equal((await clientAt(t, port + 20).get("greeting"))?.value, "hello");

  const processes = below(dev.child.pid);
  dev.child.kill("SIGKILL");
  await eventually("all processes have ended", hangTimeoutMs, () => !processes.some(isRunning));
  assert.deepEqual(dev.folders(), []);
});
