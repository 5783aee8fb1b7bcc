/**
 * A `--data` folder with the files of the real programs, after the user has installed other
 * versions.
 */
import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { test } from "node:test";
import { findRedis, outputOf } from "../../scripts/tools.mjs";
import { apiAt } from "../support/api.ts";
import { freeBase } from "../support/cluster.ts";
import { runDev, temporaryFolder } from "../support/dev-process.ts";

test("a cluster keeps the programs that can read its files, and its keys outlive Temporal's database", async (t) => {
  const data = temporaryFolder(t);
  const bin = temporaryFolder(t);
  const port = await freeBase();
  const api = apiAt(`http://127.0.0.1:${port + 10}`);
  async function whileUp(env: NodeJS.ProcessEnv, work: () => Promise<void>): Promise<string> {
    const dev = runDev(t, port, ["--datacenters", "1", "--data", data, "--json"], env);
    await dev.untilPrinted(/\n/);
    await work();
    dev.child.kill("SIGTERM");
    await dev.exited;
    return dev.output.stderr;
  }
  const hasKey = async () => assert.equal(await api.value("greeting"), "hello");
  await whileUp({}, async () => assert.equal((await api.put("greeting", "hello")).status, 200));

  // These print a version and exit, so a start with them fails. Every supported version reads the
  // files of Redis 7.0.
  const redis = outputOf(findRedis(), "--version").includes("v=7.0.") ? "6.2.6" : "7.0.15";
  for (const [name, version] of Object.entries({
    "redis-server": `Redis server v=${redis}`,
    temporal: "temporal version 9 (Server 1.99.0)",
  }))
    writeFileSync(join(bin, name), `#!/bin/sh\necho '${version}'\n`, { mode: 0o755 });
  // Releases up to 0.3.0 did not write this file.
  rmSync(join(data, "temporal.version"));
  assert.doesNotMatch(
    await whileUp({ PATH: `${bin}${delimiter}${process.env["PATH"]}` }, hasKey),
    /created by Temporal/,
  );

  const failed = runDev(t, port, ["--data", data], { TEMPORAL_CLI: join(bin, "temporal") });
  assert.equal(await failed.exited, 1);
  assert.match(
    failed.output.stderr,
    /temporal\.db was created by Temporal Server 1\.\d+.* or delete that file/,
  );
  rmSync(join(data, "temporal.db"));
  await whileUp({}, hasKey);
});
