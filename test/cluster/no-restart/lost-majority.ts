/**
 * Two of three datacenters are lost for good: the third one promises nothing, and a new cluster
 * begins from its backup.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { asEpoxyUser } from "../../../cli/dev/redis-files.ts";
import { launcher } from "../../../cli/package-root.ts";
import { type Api, bodyOf, errorCodeOf } from "../../support/api.ts";
import { startDatacenter } from "../../support/datacenter.ts";
import { startShippedRedis } from "../../support/redis.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";
import { cluster, second } from "./cluster.ts";
import { fourth } from "./takeover.ts";

const knownMs = 5_000;

const epoxy = async (...args: string[]) =>
  (await promisify(execFile)(process.execPath, [launcher, ...args])).stdout;
/** All keys, values and versions. */
async function entriesAt(api: Api): Promise<unknown[]> {
  const found: unknown[] = [];
  for (let cursor: string | null = ""; cursor !== null; ) {
    const response = await api.request(
      "GET",
      `/v1/kv?read=local&limit=1000&cursor=${encodeURIComponent(cursor)}`,
    );
    const page: { readonly entries: readonly unknown[]; readonly cursor: string | null } = bodyOf(
      response,
      200,
    );
    found.push(...page.entries);
    cursor = page.cursor;
  }
  return found;
}

describe("a majority is lost", () => {
  const alone = () => second(3);
  const put = (key: string, value: string, timeoutMs: number) =>
    alone().put(key, value, { headers: { "epoxy-timeout-ms": `${timeoutMs}` } });

  test("the survivor refuses writes and linearizable reads, and serves local reads", async () => {
    // The Redis of dc-2 is lost already.
    for (let i = 0; i < 50; i++)
      bodyOf(await (i % 2 === 0 ? alone() : fourth.api).put(`kept/${i % 20}`, `value ${i}`), 200);
    for (let i = 30; i < 50; i++)
      await eventually(
        "dc-3 has it",
        hangTimeoutMs,
        async () => (await alone().value(`kept/${i % 20}`, "local")) === `value ${i}`,
      );
    bodyOf(await alone().put("last", "kept"), 200);
    cluster.signal("SIGKILL", 2);
    fourth.signal("SIGKILL");
    const killedMs = performance.now();
    await eventually(
      "new writes are refused",
      hangTimeoutMs,
      async () => (await put("killed", "perhaps", 200)).status === 503,
    );
    await sleep(knownMs - (performance.now() - killedMs));
    assert.equal(errorCodeOf(await alone().put("killed", "never"), 503), "noQuorum");
    assert.equal(errorCodeOf(await alone().get("last"), 503), "noQuorum");
    assert.equal(await alone().value("last", "local"), "kept");
    assert.equal((await alone().request("GET", "/v1/cluster")).status, 200);
  });

  test("a backup of the survivor restores its keys, with higher versions, into a new cluster", async (t) => {
    const folder = mkdtempSync(join(tmpdir(), "epoxy-backup-"));
    t.after(() => rmSync(folder, { recursive: true }));
    const file = join(folder, "epoxy.backup");
    const kept = await entriesAt(alone());
    const reported = JSON.parse(
      await epoxy("--api", alone().url, "--json", "backup", file, "--incomplete"),
    ) as {
      keys: number;
      replica: number;
    };
    assert.deepEqual([reported.keys, reported.replica], [kept.length, 3]);

    const redis = await startShippedRedis();
    await epoxy("restore", file, "--redis", asEpoxyUser(redis.url));
    await assert.rejects(epoxy("restore", file, "--redis", asEpoxyUser(redis.url)), /is not empty/);
    const restored = await startDatacenter(cluster, "again", {
      redis,
      serverArgs: ["--bootstrap", "--cluster", "restored"],
    });
    t.after(() => restored.end());
    const { api } = restored;
    await eventually("the new cluster serves", hangTimeoutMs, () => api.isReady());
    assert.deepEqual(
      await entriesAt(api),
      kept.map((entry) => ({ ...entry, version: entry.version + 1_000_000 })),
    );
    for (let i = 30; i < 50; i++) assert.equal(await api.value(`kept/${i % 20}`), `value ${i}`);
    bodyOf(await api.put("kept/0", "goes on"), 200);
    const [one, other] = await Promise.all(
      [api, alone()].map(async (each) =>
        bodyOf<{ clusterId: string; epoch: number }>(await each.request("GET", "/v1/cluster"), 200),
      ),
    );
    assert.notEqual(one?.clusterId, other?.clusterId);
    assert.equal(one?.epoch, 1);
  });
});
