/** `epoxy undelete` and `epoxy list --deleted` on real routes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { timeOf } from "../../cli/time-option.ts";
import { Secret } from "../../server/access/secret.ts";
import { steadyClient } from "../support/clients.ts";
import { purge } from "../support/deleted-folder.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { runCli } from "./api-stub.ts";

const tokens = [
  { scope: "admin", token: new Secret(adminToken) },
  { scope: "write", token: new Secret("writer"), prefix: "app/" },
  { scope: "read", token: new Secret("reader"), prefix: "app/" },
];
const TIME = /\d{4}-[\d-]+T[\d:.]+Z/g;
const REACH = "This datacenter's change stream reaches back to TIME.\n";

async function served(t) {
  const { cluster, places } = await servedCluster(t, { tokens });
  const [{ apiUrl }] = places;
  const client = steadyClient({ endpoints: [apiUrl], token: adminToken });
  t.after(() => client.close());
  await client.put("app/leased", "l", { ttlMs: 3_600_000 });
  for (const key of ["app/a", "app/b", "secret"]) await client.put(key, `was ${key}`);
  for (const key of ["app/leased", "app/a", "app/b", "secret"]) await client.delete(key);
  const run = async (line, token = "writer") => {
    const { code, stdout, stderr } = await runCli([...line.split(" "), "--api", apiUrl], {
      env: { EPOXY_TOKEN: token },
    });
    return [code, stdout.replace(TIME, "TIME"), stderr.replace(TIME, "TIME")];
  };
  return { cluster, client, run };
}

test("list --deleted shows each key's time, state and value, the newest first, and how far back the stream reaches", async (t) => {
  const { run } = await served(t);
  const rows =
    "app/b\tTIME\trestorable\twas app/b\napp/a\tTIME\trestorable\twas app/a\napp/leased\tTIME\tlease\tl\n";
  assert.deepEqual(await run("list app/ --deleted", "reader"), [0, rows, REACH]);
  assert.deepEqual(await run("list app/ --deleted --keys-only --limit 2"), [
    0,
    "app/b\napp/a\n",
    REACH,
  ]);
  assert.deepEqual(await run("list app/ --deleted --count-only"), [0, "3\n", ""]);
  assert.deepEqual(await run("list app/ --deleted --since 0s"), [0, "", REACH]);
  const { deleted, reachMs } = JSON.parse((await run("list app/ --deleted --json"))[1]);
  assert.deepEqual(deleted[0], {
    key: "app/b",
    version: 2,
    atMs: deleted[0].atMs,
    value: "was app/b",
    reason: null,
  });
  assert.ok(deleted.length === 3 && reachMs <= deleted[2].atMs);
});

test("undelete restores a key or a prefix, and names what it did not restore", async (t) => {
  const { client, run } = await served(t);
  assert.deepEqual(await run("undelete app/a"), [0, "1 key restored\n", ""]);
  assert.match(
    (await run("undelete app/a")).join(),
    /^3,,epoxy: "app\/a" is not restored: it exists/,
  );
  assert.deepEqual(await run("undelete app/ --prefix --since 0s"), [0, "0 keys restored\n", REACH]);
  assert.deepEqual(await run("undelete app/ --prefix --since 1h"), [
    3,
    "1 key restored\n",
    `not restored: app/leased had a lease\n${REACH}`,
  ]);
  const { skipped, restored } = JSON.parse(
    (await run("undelete app/ --prefix --since 1h --json"))[1],
  );
  assert.deepEqual([skipped, restored], [[{ key: "app/leased", reason: "lease" }], 0]);
  assert.deepEqual(
    (await client.list()).entries.map(({ value }) => value),
    ["was app/a", "was app/b"],
  );
});

test("a prefix without --since is refused, and restores nothing", async (t) => {
  const { client, run } = await served(t);
  const [code, , stderr] = await run("undelete app/ --prefix");
  assert.deepEqual([code, await client.count()], [2, 0]);
  assert.match(stderr, /--prefix needs --since/);
});

test("purged keys are listed and restored like the others", async (t) => {
  const { cluster, client, run } = await served(t);
  await purge(cluster, ["app/a", "app/b", "app/leased", "secret"]);
  assert.deepEqual(await run("list app/ --deleted", "reader"), [
    0,
    "app/b\tTIME\tpurged\twas app/b\napp/a\tTIME\tpurged\twas app/a\napp/leased\tTIME\tlease\tl\n",
    REACH,
  ]);
  assert.deepEqual(await run("undelete app/a"), [0, "1 key restored\n", ""]);
  assert.deepEqual(await run("undelete app/ --prefix --since 1d"), [
    3,
    "1 key restored\n",
    `not restored: app/leased had a lease\n${REACH}`,
  ]);
  assert.deepEqual(
    (await client.list()).entries.map(({ value }) => value),
    ["was app/a", "was app/b"],
  );
});

test("a token sees and restores only what its scope and prefix allow", async (t) => {
  const { client, run } = await served(t);
  for (const [line, token] of [
    ["list --deleted"],
    ["undelete secret"],
    ["undelete ap --prefix --since 1h"],
    ["undelete app/a", "reader"],
  ]) {
    const [code, stdout, stderr] = await run(line, token);
    assert.deepEqual([code, stdout], [1, ""], line);
    assert.match(stderr, /token/);
  }
  assert.equal(await client.count(), 0);
});

test("options that do not go together are refused", async () => {
  for (const line of [
    "list --since 1h",
    "list --deleted --contains a",
    "list --deleted --delimiter /",
    "undelete  --prefix --since 1h",
    "undelete a --since 5",
    "undelete a/ --prefix --since 2999-01-01",
  ])
    assert.equal((await runCli([...line.split(" "), "--api", "http://127.0.0.1:1"])).code, 2, line);
});

test("a time is a duration before now or a date, and nothing else", () => {
  const nowMs = Date.UTC(2026, 2, 1);
  const valid = {
    "90s": nowMs - 90_000,
    "7d": nowMs - 7 * 86_400_000,
    "2026-02-28T14:05:00.250Z": Date.UTC(2026, 1, 28, 14, 5, 0, 250),
    "2026-02-28 14:05+01:00": Date.UTC(2026, 1, 28, 13, 5),
    "2026-02-28": new Date(2026, 1, 28).getTime(),
  };
  for (const [text, ms] of Object.entries(valid))
    assert.equal(timeOf("--since", text, nowMs), ms, text);
  for (const text of [
    "",
    "10",
    "-1h",
    "2026-02-30",
    "2026-13-01",
    "2026-02-28T25:00",
    "03/01/2026",
  ])
    assert.throws(() => timeOf("--since", text, nowMs), /--since must be a duration/, text);
});
