/**
 * `node --import tsx test/deploy/install/upgrade-stopped.ts COMMIT [STORE]`, in the release step
 * `upgrade`: this build opens all that an earlier release stored. That release runs three voters
 * under load, saves a backup and an export, and begins to add a datacenter. Then every process is
 * killed, including the stores and Temporal, and this build starts on the same folder.
 */
import assert from "node:assert/strict";
import { symlinkSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { test } from "node:test";
import { launcher } from "../../../cli/package-root.ts";
import { reportCounts } from "../../../scripts/counts.mjs";
import { findRedis, findTemporal } from "../../../scripts/tools.mjs";
import { type Api, bodyOf, longTimeout, untilServing } from "../../support/api.ts";
import { startCluster } from "../../support/cluster.ts";
import { spawnLoneServer } from "../../support/datacenter.ts";
import { temporaryFolder } from "../../support/dev-process.ts";
import { startPostgres } from "../../support/postgres.ts";
import { startRedis } from "../../support/redis.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";
import { builtAt, releases, runEpoxy } from "./releases.ts";
import { createLoad, type Entry, PREFIX } from "./upgrade-load.ts";
import { assertVerified, beginAddition } from "./upgrade-members.ts";

const [commit = releases[0], store = "redis"] = process.argv.slice(2);
const hasLeasesAndExports = commit !== releases[0];
const voters = [1, 2, 3];

test(`this build opens what ${commit} stored in ${store}`, async (t) => {
  const program = join(builtAt(commit), "cli", "epoxy.mjs");
  const folder = temporaryFolder(t);
  const [backup, exported] = [join(folder, "backup"), join(folder, "export")];
  // The first releases look only for `redis-server` on PATH, while the set-up may have put Valkey
  // into its cache.
  symlinkSync(findRedis(), join(folder, "redis-server"));
  const env = { PATH: `${folder}${delimiter}${process.env["PATH"]}`, TEMPORAL_CLI: findTemporal() };
  // The first release has no `--store`.
  const earlier = await startCluster({ program, env, ...(store !== "redis" && { store }) });
  const { api, port } = earlier;
  let cluster = earlier;
  try {
    const atFirst = (...words: string[]) => runEpoxy(program, ...words, "--api", api(1).url);
    const load = createLoad(voters.map((voter) => api(voter)));
    await load.write(300);
    const saved = load.entries();
    // A backup has only what its datacenter has executed.
    for (const key of load.keys()) await api(1).value(key);
    await atFirst("backup", backup);
    let lease = "";
    if (hasLeasesAndExports) {
      writeFileSync(exported, await atFirst("export", PREFIX));
      lease = (await atFirst("lease", "grant", "--ttl", "3600")).trim();
      await atFirst("put", "leased", "1", "--lease", lease);
    }
    const addition = await beginAddition(earlier, launcher, 4);
    await load.interrupt(300, earlier.killEverything);

    cluster = await startCluster({ data: earlier.folder, port });

    await t.test("the cluster reaches format 9 by itself", async () => {
      for (const voter of voters)
        await eventually(
          `dc-${voter} has format 9`,
          hangTimeoutMs,
          async () => bodyOf(await api(voter).request("GET", "/v1/cluster"), 200).format === 9,
        );
    });

    await t.test("no write is lost, and a repeated one is applied once", async () => {
      await load.repeatLast();
      for (const voter of voters) assert.deepEqual(await list(api(voter), PREFIX), load.entries());
    });

    if (hasLeasesAndExports)
      await t.test("a key lasts as long as its lease", async () => {
        assert.equal(await api(2).value("leased"), "1");
        await runEpoxy(launcher, "lease", "revoke", lease, "--api", api(2).url);
        assert.equal(await api(3).value("leased"), null);
      });

    await t.test("the coordinator's run finishes the membership change", async () => {
      await addition.finish();
      assert.ok(await addition.isInSameRun());
      await load.write(60);
      assert.deepEqual(await list(api(4), PREFIX), load.entries());
    });

    await t.test("all datacenters hold the same records", () =>
      assertVerified(launcher, api(1), [...voters, 4]),
    );

    await t.test("a cluster begins from the backup", async (t) => {
      const { url, stop } = await (store === "redis" ? startRedis() : startPostgres());
      t.after(stop);
      await runEpoxy(launcher, "restore", backup, "--store", url);
      const restored = await spawnLoneServer(t, ["--store", url, "--bootstrap"]);
      await untilServing(restored.api);
      assert.deepEqual(valuesOf(await list(restored.api, PREFIX)), valuesOf(saved));
    });

    if (hasLeasesAndExports)
      await t.test("the export is imported", async () => {
        await runEpoxy(launcher, "import", exported, "--prefix", "copy/", "--api", api(2).url);
        assert.deepEqual(valuesOf(await list(api(2), "copy/")), valuesOf(saved, "copy/"));
      });
    reportCounts({ requests: load.acknowledged() });
  } finally {
    await cluster.end();
  }
});

async function list(api: Api, prefix: string): Promise<Entry[]> {
  const entries: Entry[] = [];
  for (let cursor = ""; cursor !== null; ) {
    const query = new URLSearchParams({ prefix, read: "linearizable", ...(cursor && { cursor }) });
    const page = bodyOf(await api.request("GET", `/v1/kv?${query}`, longTimeout), 200);
    entries.push(...page.entries.map(({ key, value, version }) => ({ key, value, version })));
    cursor = page.cursor;
  }
  return entries;
}

/** A restore and an import assign other versions. */
function valuesOf(entries: readonly Entry[], prefix = "") {
  return entries.map(({ key, value }) => [prefix + key, value]);
}
