/** A backup and an export have every acknowledged write, or say that they are stale. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { checkBackup } from "../../server/backup/read.ts";
import { startFaultyProxy } from "../support/faulty-proxy.ts";
import { servedCluster } from "../support/served-cluster.ts";
import { freeUrl } from "./api-stub.ts";
import { laggingCluster, runAt } from "./lagging-cluster.ts";

test("with a partitioned datacenter", async (t) => {
  const { folder, healthy, behind } = await laggingCluster(t);
  const file = join(folder, "nightly");
  const saved = async () => ({
    stale: (await checkBackup(file)).head.stale,
    hasLate: readFileSync(file, "utf8").includes('"late"'),
  });

  await t.test("backup uses the first address that is up to date, also for a pipe", async () => {
    const { code, stderr } = await runAt([behind, healthy], "backup", file);
    assert.deepEqual([code, stderr, await saved()], [0, "", { stale: false, hasLate: true }]);
    assert.match(
      (await runAt([behind, healthy], "backup", "-")).stdout,
      /^.*"stale":false.*\n.*"early".*\n.*"late"/,
    );
  });

  await t.test(
    "backup succeeds with a warning and a mark if no address is up to date",
    async () => {
      const { code, stdout, stderr } = await runAt(
        [behind, await freeUrl()],
        "backup",
        file,
        "--json",
      );
      assert.deepEqual(
        [code, JSON.parse(stdout).stale, await saved()],
        [0, true, { stale: true, hasLate: false }],
      );
      assert.match(stderr, /marked as stale.*responded with 503.*--strict/s);
    },
  );

  await t.test("backup --strict fails instead, and leaves the old file alone", async () => {
    assert.equal((await runAt([behind, healthy], "backup", file, "--strict")).code, 0);
    const good = readFileSync(file);
    for (const target of [file, "-"]) {
      const { code, stdout } = await runAt([behind], "backup", target, "--strict");
      assert.deepEqual([code, stdout], [4, ""]);
    }
    assert.deepEqual([readFileSync(file), readdirSync(folder)], [good, ["nightly"]]);
  });

  await t.test(
    "backup runs the barrier itself at servers whose backup route has none",
    async (t) => {
      const older = await Promise.all([
        startFaultyProxy(t, behind, { prefix: "/epoxy" }),
        startFaultyProxy(t, healthy, { prefix: "/epoxy" }),
      ]);
      for (const proxy of older)
        proxy.rewrite = (url) => url.replace("/v1/backup?read", "/v1/backup?unknown");
      const { code, stderr } = await runAt(
        [older[0].url, older[1].url],
        "backup",
        file,
        "--strict",
      );
      assert.deepEqual([code, stderr, (await saved()).hasLate], [0, "", true]);
    },
  );

  await t.test(
    "an empty cluster's backup replaces another cluster's with a warning, and never with --strict",
    async (t) => {
      const empty = (await servedCluster(t)).places[0].apiUrl;
      await runAt([healthy], "backup", file);
      assert.deepEqual(
        [(await runAt([empty], "backup", file, "--strict")).code, (await saved()).hasLate],
        [3, true],
      );
      const { code, stderr } = await runAt([empty], "backup", file);
      assert.deepEqual([code, (await saved()).hasLate], [0, false]);
      assert.match(stderr, /was a backup of another cluster.*--strict/);
    },
  );

  const early = '{"key":"early","value":"1"}\n';
  await t.test("export uses an address that is up to date", async () => {
    assert.deepEqual(await runAt([behind, healthy], "export"), {
      code: 0,
      stdout: `${early}{"key":"late","value":"2"}\n`,
      stderr: "2 keys\n",
    });
  });

  await t.test(
    "export succeeds with a warning if there is none, unless --read chooses a mode",
    async () => {
      const [plain, strict, local] = await Promise.all(
        [[], ["--read", "linearizable"], ["--read", "local"]].map((options) =>
          runAt([behind], "export", ...options),
        ),
      );
      assert.deepEqual([plain.code, plain.stdout, strict.code, strict.stdout], [0, early, 4, ""]);
      assert.match(plain.stderr, /This export is stale.*--read linearizable/);
      assert.deepEqual(local, { code: 0, stdout: early, stderr: "1 key\n" });
    },
  );

  await t.test("export works with a server that has no linearizable lists", async (t) => {
    const proxy = await startFaultyProxy(t, healthy, { prefix: "/epoxy" });
    proxy.rewrite = (path) => path.replace("read=", "unknown=");
    const { code, stdout, stderr } = await runAt([proxy.url], "export", "late");
    assert.deepEqual([code, JSON.parse(stdout).key], [0, "late"]);
    assert.match(stderr, /This export is stale/);
  });

  await t.test("export warns that an import will skip its keys with a TTL", async () => {
    await runAt([healthy], "put", "trial", "3", "--ttl", "3600");
    assert.match(
      (await runAt([healthy], "export")).stderr,
      /^3 keys\n1 key has a TTL or a lease.*an import skips such keys/,
    );
  });
});
