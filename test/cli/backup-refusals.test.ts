/** A backup has every acknowledged write, or the command fails and keeps the earlier file. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { test } from "node:test";
import { gunzipSync, gzipSync } from "node:zlib";
import { checkBackup } from "../../server/backup/read.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { freeUrl } from "./api-stub.ts";
import { laggingCluster, runAt } from "./lagging-cluster.ts";

test("with a partitioned datacenter", async (t) => {
  const { folder, healthy, behind } = await laggingCluster(t);
  const file = join(folder, "nightly");

  await t.test("a backup uses the first address that has a quorum", async () => {
    const { code, stderr } = await runAt([behind, healthy], "backup", file);
    assert.deepEqual([code, stderr], [0, ""]);
    assert.match(readFileSync(file, "utf8"), /"stale":false.*\n.*"early".*\n.*"late"/);
  });
  const good = readFileSync(file, "utf8");

  await t.test("so does a backup into a pipe", async () => {
    assert.match((await runAt([behind, healthy], "backup", "-")).stdout, /"late"/);
  });

  for (const flags of [[], ["--strict"]])
    await t.test(`${["backup", ...flags].join(" ")} keeps the file without a quorum`, async () => {
      const { code, stderr } = await runAt([behind, await freeUrl()], "backup", file, ...flags);
      assert.deepEqual(
        [code, readFileSync(file, "utf8"), readdirSync(folder)],
        [4, good, ["nightly"]],
      );
      assert.match(stderr, /--incomplete/);
    });

  await t.test("a pipe gets nothing without a quorum", async () => {
    const { code, stdout } = await runAt([behind], "backup", "-");
    assert.deepEqual([code, stdout], [4, ""]);
  });

  await t.test("GET /v1/backup responds with 503 without a quorum", async () => {
    const headers = { authorization: `Bearer ${adminToken}` };
    const response = await fetch(`${behind}/v1/backup`, { headers });
    assert.deepEqual([response.status, (await response.json()).error.code], [503, "noQuorum"]);
  });

  await t.test("an empty cluster's backup does not replace another cluster's", async (t) => {
    const empty = (await servedCluster(t)).places[0].apiUrl;
    const { code, stderr } = await runAt([empty], "backup", file);
    assert.deepEqual([code, readFileSync(file, "utf8")], [3, good]);
    assert.match(stderr, /another cluster.*move it/);
  });

  await t.test("nor does it replace a compressed one", async (t) => {
    const compressed = join(folder, "other.gz");
    writeFileSync(compressed, gzipSync(good));
    const empty = (await servedCluster(t)).places[0].apiUrl;
    const { code } = await runAt([empty], "backup", compressed);
    assert.deepEqual([code, gunzipSync(readFileSync(compressed)).toString()], [3, good]);
  });

  await t.test(
    "--incomplete saves the datacenter without a quorum, and marks the file",
    async () => {
      const survivor = join(folder, "survivor");
      assert.equal((await runAt([behind], "backup", survivor, "--incomplete")).code, 0);
      const { head, keys } = await checkBackup(survivor);
      assert.deepEqual([head.stale, head.incomplete, keys], [true, true, 1]);
    },
  );
});

test("a backup in another compression is not called corrupt", () =>
  assert.rejects(
    checkBackup({ name: "b.zst", read: () => Readable.from([Buffer.from("28b52ffd00", "hex")]) }),
    {
      message: /^b.zst is not a backup of Epoxy in UTF-8 or gzip: .*decompress/,
    },
  ));
