/**
 * Release 0.5.0 could mark an intact store as cloned. These are the steps of
 * spec/INTEGRITY.md for a cluster in which that happened to a majority.
 */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { runCli } from "../cli/api-stub.ts";
import { serveDatacenter } from "../support/served-cluster.ts";
import { formed } from "../support/steady-cluster.ts";
import { set } from "../support/virtual-cluster.ts";
import { openDatacenters } from "./datacenters.ts";
import { startDatabase } from "./redis.ts";

const mark = Buffer.from(
  readFileSync(new URL("loss-cloned-e431c09.hex", import.meta.url), "utf8"),
  "hex",
);

test("the backups of a falsely marked majority have every acknowledged write", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-marked-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const fileOf = (at) => join(folder, `${at}.backup`);
  const old = await formed(t);
  await old.propose(3, set("app/everywhere", "1"));
  old.isolate(3);
  await old.propose(1, set("app/late", "2"));
  for (const at of [1, 2]) await old.process(at).stop();
  for (const at of [1, 2]) {
    old.datacenter(at).disk.records.set("m:loss", mark);
    await old.start(at);
    assert.match(old.replica(at).report().problems[0], /cloned or rolled back/);
  }

  const saving = [1, 2, 3].map(async (at) => {
    const { apiUrl } = await serveDatacenter(t, old, at, { tokens: [] });
    const saved = await runCli(["--api", apiUrl, "backup", fileOf(at), "--incomplete"]);
    assert.equal(saved.code, 0, saved.stderr);
  });
  await Promise.all(saving);
  const restore = async ({ url }) =>
    assert.equal((await runCli(["restore", fileOf(3), "--store", url])).code, 0);
  const { cluster, datacenters } = await openDatacenters(t, [restore], Date.now, startDatabase);
  await cluster.begin();
  const [{ url, client }] = datacenters;
  assert.equal((await client.get("app/everywhere")).value, "1");

  const options = "--only app/ --overwrite --allow stale --allow otherCluster".split(" ");
  const words = ["--api", url, "import", fileOf(1), ...options];
  const difference = await runCli([...words, "--dry-run"]);
  assert.match(difference.stdout, /app\/late/, difference.stderr);
  assert.doesNotMatch(difference.stdout, /app\/everywhere/);
  assert.equal((await runCli(words)).code, 0);
  assert.equal((await client.get("app/late")).value, "2");
});
