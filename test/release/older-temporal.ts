/**
 * A `--data` folder of release 0.4.0, whose set-up downloaded Temporal CLI 1.5.1, opens with this
 * build and its Temporal. Go builds the older CLI into the cache, which takes minutes, once.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { reportCounts } from "../../scripts/counts.mjs";
import { cacheFolder, findTemporal, onPath, outputOf } from "../../scripts/tools.mjs";
import { runCli } from "../cli/api-stub.ts";
import { builtAt } from "../deploy/install/releases.ts";
import { startCluster } from "../support/cluster.ts";
import { runDev, temporaryFolder } from "../support/dev-process.ts";

function buildTemporal(version: string): string {
  const folder = join(cacheFolder(), "temporal", version);
  if (!existsSync(join(folder, "temporal"))) {
    const go = onPath("go") ?? assert.fail("install Go, which builds the older Temporal CLI");
    execFileSync(go, ["install", `github.com/temporalio/cli/cmd/temporal@v${version}`], {
      env: { ...process.env, GOBIN: folder, CGO_ENABLED: "0" },
    });
  }
  return join(folder, "temporal");
}

test("a folder of an older Temporal keeps its keys, and accepts a new datacenter", async (t) => {
  const [older, newer] = [buildTemporal("1.5.1"), findTemporal()];
  assert.doesNotMatch(
    outputOf(newer, "--version"),
    /Server 1\.2\d\./,
    `replace ${newer} with a newer CLI`,
  );
  const data = temporaryFolder(t);
  const first = await startCluster({
    datacenters: 1,
    data,
    program: join(builtAt("cb59a565"), "cli", "epoxy.mjs"),
    env: { TEMPORAL_CLI: older },
  });
  t.after(() => first.end());
  const { port, api } = first;
  assert.equal((await api(1).put("greeting", "hello")).status, 200);
  await first.stop();

  const dev = runDev(t, port, ["--data", data, "--json"], { TEMPORAL_CLI: newer });
  await dev.untilPrinted(/\n/);
  assert.match(dev.output.stderr, /was created by Temporal Server 1\.29/);
  assert.equal(await api(1).value("greeting"), "hello");
  // Unlike reads and writes, a membership change needs Temporal.
  const added = await runCli(["dev", "add", "--port", `${port}`]);
  assert.equal(added.code, 0, added.stdout + added.stderr);
  assert.equal(await api(2).value("greeting"), "hello");
  await dev.stop("SIGTERM");
  reportCounts({ folder: 1 });
});
