/** The time of the last good backup, which the metric and its alerts use. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { readLastBackupMs, recordBackup } from "../../server/backup/last-backup.ts";
import { readBackupHead } from "../../server/backup/read.ts";
import { assemble, close } from "../../server/components.ts";
import { exportServerMetrics } from "../../server/process-metrics.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import { recordName } from "../../store/keys.ts";
import { createMemoryDisk, openMemoryStore } from "../../store/memory.ts";
import { startStub } from "../cli/api-stub.ts";
import { laggingCluster, runAt } from "../cli/lagging-cluster.ts";
import { startRedis } from "../support/redis.ts";
import { adminToken } from "../support/served-cluster.ts";
import { until } from "../support/wait.ts";

const depsOf = (store, nowMs = 10_000, problems = []) => ({
  store,
  clock: { wallMs: () => nowMs },
  replica: { report: () => ({ problems }) },
});

test("the last good backup", async (t) => {
  const { cluster, folder, healthy, behind } = await laggingCluster(t);
  const file = join(folder, "epoxy.backup");
  const times = () =>
    Promise.all([1, 3].map((datacenter) => readLastBackupMs(cluster.process(datacenter).store)));
  const headers = { authorization: `Bearer ${adminToken}`, "content-type": "application/json" };
  const backup = await (await fetch(`${healthy}/v1/backup`, { headers })).text();
  const head = JSON.parse(backup.split("\n")[0]);
  const confirm = (body: unknown) =>
    fetch(`${healthy}/v1/backup/confirm`, { method: "POST", headers, body: JSON.stringify(body) });

  await t.test("is not one that is stale, or that was sent but not saved", async () => {
    assert.equal((await runAt([behind], "backup", file, "--incomplete")).code, 0);
    assert.equal((await runAt([healthy], "backup", join(folder, "missing", "file"))).code, 1);
    assert.equal((await runAt([healthy], "backup", "-", "--no-confirm")).code, 0);
    assert.deepEqual(await times(), [0, 0]);
  });

  await t.test("is not changed by an invalid confirmation", async () => {
    const badTimes = [undefined, 5, "5", "soon", "1960-01-01T00:00:00.000Z"].map((takenAt) => ({
      takenAt,
    }));
    for (const change of [
      { stale: true },
      { stale: undefined },
      { clusterId: "another" },
      ...badTimes,
    ])
      assert.equal((await confirm({ ...head, ...change })).status, 400, JSON.stringify(change));
    assert.deepEqual(await times(), [0, 0]);
  });

  await t.test(
    "is the newest that was saved, even if an older one is confirmed later",
    async () => {
      await runAt([behind, healthy], "backup", file);
      const { takenAt } = await readBackupHead(file);
      assert.deepEqual(await times(), [Date.parse(takenAt), 0]);
      assert.deepEqual(await (await confirm(head)).json(), { lastBackupAt: takenAt });
    },
  );

  await t.test(
    "is not a truncated one, and a failed confirmation only causes a warning",
    async (t) => {
      let body = backup.slice(0, -20);
      let confirmations = 0;
      const stub = await startStub(({ url }) => {
        if (url !== "/v1/backup/confirm") return { status: 200, body };
        confirmations++;
        return {
          status: 507,
          body: { error: { code: "storageFull", message: "the store is full" } },
        };
      });
      t.after(() => stub.close());
      assert.deepEqual(
        [(await runAt([stub.url], "backup", file)).code === 0, confirmations],
        [false, 0],
      );
      body = backup;
      const { code, stderr } = await runAt([stub.url], "backup", file);
      assert.equal(code, 0);
      assert.match(stderr, /the backup is complete, but.*the store is full/);
    },
  );
});

test("a time in the future and a corrupt record are replaced, and a replica that is not ready writes nothing", async () => {
  const disk = createMemoryDisk();
  const [first, second] = ["first", "second"].map((processId) =>
    openMemoryStore({ disk, processId }),
  );
  assert.equal(await recordBackup(depsOf(first), 99_000), 10_000);
  assert.equal(await recordBackup(depsOf(first, 5_000), 4_000), 4_000);
  disk.records.get(recordName("backup", ""))[17] ^= 1;
  assert.equal(await readLastBackupMs(second), 0);
  await recordBackup(depsOf(second), 6_000);
  await assert.rejects(recordBackup(depsOf(second, 10_000, ["not verified"]), 7_000), {
    code: "notReady",
  });
  assert.equal(await readLastBackupMs(first), 6_000);
});

test("the metric is 0 before the first backup, and survives a restart", async (t) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const settings = loadSettings({
    flags: {},
    environment: { EPOXY_REDIS: redis.url, EPOXY_LOG_LEVEL: "silent" },
  });
  for (const seconds of [0, 9]) {
    const components = await assemble(settings, "server");
    const stop = new AbortController();
    try {
      exportServerMetrics(components, stop.signal);
      const line = `\nepoxy_last_backup_timestamp_seconds ${seconds}\n`;
      await until(line, async () => (await components.metrics.registry.metrics()).includes(line));
      await recordBackup(depsOf(components.store), 9_000);
    } finally {
      stop.abort();
      await close(components);
    }
  }
});
