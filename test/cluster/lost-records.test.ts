/**
 * The procedures for lost records in recovery.md, after a real eviction, on the shipped
 * configuration of Redis.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { inspectRedis } from "../../store/redis/inspect.ts";
import { runCli } from "../cli/api-stub.ts";
import { freeBase } from "../support/cluster.ts";
import { datacenterAt } from "../support/datacenter.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";
import { startTemporal } from "../workflows/support/temporal.ts";

test("every voter loses a record, and the cluster returns from the one that accepts its loss", {
  timeout: 4 * hangTimeoutMs,
}, async (t) => {
  const temporal = await startTemporal();
  const base = await freeBase();
  const [lima, paris, tokyo, osaka] = await Promise.all(
    ["lima", "paris", "tokyo", "osaka"].map((name, i) =>
      datacenterAt(t, name, base + 10 * i, temporal.address),
    ),
  );
  t.after(() => temporal.teardown());
  const all = [lima, paris, tokyo];
  const epoxy = async (at, expected: number, ...args: string[]) => {
    const { code, stdout, stderr } = await runCli([
      ...args,
      "--api",
      at.api.url,
      "--timeout",
      "60",
    ]);
    assert.equal(code, expected, stdout + stderr);
    return stdout + stderr;
  };
  const redis = (at, ...command: string[]) =>
    inspectRedis(at.adminUrl(), hangTimeoutMs).call(...command);
  const reports = (at, text: RegExp) =>
    eventually(`/readyz has ${text}`, hangTimeoutMs, async () =>
      text.test((await at.api.request("GET", "/readyz")).text),
    );
  for (const each of [...all, osaka]) each.start();
  await epoxy(lima, 0, "init", ...all.map(({ listed }) => listed), "--wait");
  for (const each of all) await reports(each, /"ready":true/);
  for (const key of ["evicted", "deleted/key"]) await epoxy(paris, 0, "put", key, "first");
  const addOsaka = ["members", "add", "osaka", "--peer-url", osaka.listed.split("=")[1]];
  await epoxy(paris, 0, ...addOsaka, "--api-url", osaka.api.url, "--learner", "--wait");
  const [good, rest, learned, removed] = ["good", "rest", "learned", "removed"].map((name) =>
    join(paris.folder(), `${name}.backup`),
  );
  for (const each of all) await epoxy(each, 0, "backup", good, "--strict");

  await t.test(
    "an eviction stops the datacenter, although its policy is correct again",
    async () => {
      // This policy evicts only the key that has a TTL.
      await redis(tokyo, "EXPIRE", "v:evicted", "86400");
      await redis(tokyo, "CONFIG", "SET", "maxmemory-policy", "volatile-lru", "maxmemory", "1");
      await eventually(
        "it is evicted",
        hangTimeoutMs,
        async () => (await redis(tokyo, "EXISTS", "v:evicted")) === 0,
      );
      await redis(tokyo, "CONFIG", "SET", "maxmemory-policy", "noeviction", "maxmemory", "1gb");
      await reports(tokyo, /has lost records.*members rejoin/);
      assert.match(await epoxy(paris, 3, "verify"), /^tokyo: missing key "evicted"$/m);
      assert.match(await epoxy(paris, 1, "doctor"), /tokyo has lost records/);
      await epoxy(tokyo, 4, "backup", rest);
    },
  );

  await t.test("after a loss everywhere, one voter accepts it and the others rejoin", async () => {
    const accept = (code: number, file: string) =>
      epoxy(paris, code, "accept-loss", "--yes", "--history-file", join(paris.folder(), file));
    for (const each of all) await redis(each, "DEL", "v:deleted/key");
    await epoxy(paris, 3, "verify");
    await epoxy(tokyo, 0, "backup", rest, "--incomplete");
    assert.match(await epoxy(tokyo, 0, "history", "deleted/key", "--read", "local"), /first/);
    assert.match(await accept(1, "refused.jsonl"), /the learner osaka knows of no loss/);
    await epoxy(osaka, 0, "backup", learned, "--incomplete");
    await osaka.stop();
    // The command refuses until the learner has missed some heartbeats.
    let attempts = 0;
    await eventually("the loss is accepted", hangTimeoutMs, async () =>
      /epoxy members remove osaka/.test(await accept(0, `${++attempts}.jsonl`)),
    );
    const saved = JSON.parse(readFileSync(join(paris.folder(), `${attempts}.jsonl`), "utf8"));
    assert.deepEqual([saved.key, saved.value], ["deleted/key", "first"]);
    await epoxy(paris, 0, "members", "takeover");
    await epoxy(paris, 0, "members", "remove", "osaka", "--wait");
    osaka.start();
    await eventually("osaka knows of its removal", hangTimeoutMs, async () =>
      /was removed/.test((await runCli(["get", "evicted", "--api", osaka.api.url])).stderr),
    );
    await epoxy(osaka, 0, "backup", removed, "--incomplete");
    assert.match(readFileSync(removed, "utf8"), /deleted\/key/);
    await epoxy(paris, 0, "import", learned, "--only", "deleted/", "--allow", "stale", "--dry-run");
    await epoxy(paris, 0, "import", learned, "--only", "deleted/", "--allow", "stale");
    for (const [name, each] of Object.entries({ tokyo, lima })) {
      await each.loseDisk();
      each.start();
      await epoxy(paris, 0, "members", "rejoin", name, "--wait");
      await reports(each, /"ready":true/);
    }
    for (const key of ["evicted", "deleted/key"])
      assert.match(await epoxy(tokyo, 0, "get", key), /^first/);
    await epoxy(lima, 0, "verify");
  });
});
