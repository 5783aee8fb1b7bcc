import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { assess } from "../../admin/health/assess.ts";
import { createMetrics } from "../../server/telemetry/metrics.ts";
import { writeEverywhere } from "../proposals/damage-suite.ts";
import { serveDatacenter, servedCluster } from "../support/served-cluster.ts";
import { set } from "../support/virtual-cluster.ts";
import { runCli } from "./api-stub.ts";

test("verify, doctor, backup and accept-loss, as more and more stores are damaged", async (t) => {
  const { cluster, places } = await servedCluster(t, { tokens: [] });
  const folder = mkdtempSync(join(tmpdir(), "epoxy-verify-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const run = async (at: number, args: string[], code: number, text: RegExp) => {
    const ran = await runCli([...args, "--api", places[at - 1].apiUrl]);
    assert.match(ran.stdout + ran.stderr, text);
    assert.equal(ran.code, code, ran.stdout + ran.stderr);
    return ran;
  };
  const records = (at: number) => cluster.datacenter(at).disk.records;
  const metricsAt = (at: number) =>
    createMetrics(cluster.replica(at).report, () => true).registry.metrics();
  await writeEverywhere(cluster, set("a", "1"), set("b", "1"), set("c", "1"));
  const good = join(folder, "good.backup");

  await t.test("intact stores agree, and a member that refuses is not verified", async () => {
    await run(1, ["verify"], 0, /^\d+ records checked in dc-1, dc-2, dc-3: no differences\n$/);
    await run(3, ["backup", good], 0, /3 keys/);
    cluster.intercept(({ to, request }) =>
      to === 2 && request.kind === "inspect" ? "refused" : "deliver",
    );
    await run(1, ["verify"], 4, /in dc-1, dc-3: no differences\ndc-2 was not verified: /);
    cluster.intercept(null);
    for (const query of ["cursor=%%", "cursor=eg", "skip=dc-2"])
      assert.equal((await fetch(`${places[0].apiUrl}/v1/verify?${query}`)).status, 400);
  });

  await t.test("a difference is reported, and /readyz names no key", async () => {
    const old = records(3).get("v:a");
    await writeEverywhere(cluster, set("a", "2"));
    const right = records(3).get("v:a");
    records(3).set("v:a", old);
    const { stdout } = await run(1, ["verify", "--json"], 3, /"ok":false/);
    assert.deepEqual(JSON.parse(stdout).differences, [
      { datacenter: "dc-3", replica: 3, problem: "stale", record: "key", name: "a" },
    ]);
    // Only dc-1 has found the difference so far.
    await run(3, ["backup", good], 4, /or their latest versions/);
    await run(2, ["backup", good], 0, /3 keys/);
    await run(3, ["verify"], 3, /dc-3: stale key "a"/);
    await run(
      1,
      ["doctor", "--strict"],
      1,
      /stored records\trecords in the store of dc-3 are corrupt or differ/,
    );
    const overview = await (await fetch(`${places[1].apiUrl}/console/overview`)).json();
    const inConsole = assess(overview).problems.filter(({ check }) => check === "stored records");
    assert.deepEqual(overview.datacenters[0].own.advisories[0].about, [3]);
    assert.equal(inConsole.length, 1, "two servers report it, and the console lists it once");
    assert.match(inConsole[0].found, /store of dc-3 are corrupt or differ/);
    assert.match(await metricsAt(1), /^epoxy_differing_records 1$/m);
    assert.match(
      await (await fetch(`${places[0].apiUrl}/readyz`)).text(),
      /^(?!.*"a").*"ready":true.*recordsDiffer/,
    );
    records(3).set("v:a", right);
    // The report of dc-1 is outdated now.
    await run(3, ["backup", good], 0, /3 keys/);
    await run(3, ["verify"], 0, /no differences/);
  });

  await t.test(
    "a backup that would lack a record fails, unless it is marked as incomplete",
    async () => {
      records(3).delete("v:b");
      const file = join(folder, "rest.backup");
      await run(3, ["backup", file, "--strict"], 4, /has lost records/);
      await run(3, ["backup", file], 4, /epoxy backup --incomplete/);
      assert.equal(existsSync(file), false);
      for (const query of ["", "?read=linearizable"]) {
        const response = await fetch(`${places[2].apiUrl}/v1/backup${query}`);
        assert.deepEqual([response.status, (await response.json()).error.code], [503, "notReady"]);
      }
      await run(3, ["backup", good, "--incomplete"], 3, /an incomplete one never replaces/);
      await run(3, ["backup", file, "--incomplete"], 0, /2 keys.*marked as incomplete/s);
      assert.match(readFileSync(file, "utf8"), /"stale":true,"incomplete":true/);
    },
  );

  await t.test("a marked datacenter serves no data on any route", async () => {
    const local = [
      "/v1/kv/c?read=local",
      "/v1/kv?read=local&prefix=c",
      "/gateway/collect?read=local&entries=none&summary=true&prefix=c",
    ];
    for (const path of [
      ...local,
      "/v1/watch?prefix=c",
      "/v1/history?key=c",
      "/v1/deletions",
      "/v1/leases",
      "/console/keys",
      "/readyz",
    ]) {
      const response = await fetch(places[2].apiUrl + path);
      assert.equal(response.status, 503, path);
      assert.match(await response.text(), /has lost records/, path);
    }
    await run(
      3,
      ["verify"],
      3,
      /dc-3: missing key "b"\n.*dc-3 has lost records, and serves no clients/s,
    );
    assert.match(await metricsAt(3), /^epoxy_store_has_lost_records 1$/m);
  });

  await t.test("a loss is accepted only if every voter has one", async () => {
    records(2).delete("v:c");
    await run(1, ["verify"], 3, /dc-2: missing key "c"/);
    await run(
      1,
      ["status", "--check"],
      3,
      /dc-2 and dc-3 have lost records; dc-1 still reports a quorum/,
    );
    const accept = (file) => ["accept-loss", "--yes", "--history-file", join(folder, file)];
    await run(2, accept("refused"), 1, /dc-1 knows of no loss/);
    records(1).delete("v:c");
    await run(2, ["accept-loss"], 2, /save every store/);
    await run(2, accept("accepted"), 0, /serves again/);
    await run(2, ["get", "b"], 0, /^1/);
  });
});

test("verify shows its progress on stderr if the store has several pages", async (t) => {
  const { cluster, places } = await servedCluster(t, { tokens: [] });
  // A page ends after 16 MiB.
  for (let i = 0; i < 18; i++) await writeEverywhere(cluster, set(`${i}`, "v".repeat(2 ** 20)));
  const { code, stderr } = await runCli(["verify", "--api", places[0].apiUrl]);
  assert.equal(code, 0);
  assert.match(stderr, /^compared \d0 % of about \d+ records\n$/);
});

test("verify --voters contacts no learner, and only a voter runs it", async (t) => {
  const options = { datacenters: 4, voters: 3 };
  const { cluster, places } = await servedCluster(t, { tokens: [] }, options);
  await cluster.join(4);
  const learner = (await serveDatacenter(t, cluster, 4, { tokens: [] })).apiUrl;
  const voter = places[0].apiUrl;
  const run = (api: string, ...args: string[]) => runCli(["verify", "--api", api, ...args]);
  let inspections = 0;
  cluster.intercept(({ to, request }) => {
    if (to !== 4 || request.kind !== "inspect") return "deliver";
    inspections++;
    return "refused";
  });
  for (const api of [voter, `${learner},${voter}`]) {
    const { code, stdout } = await run(api, "--voters");
    assert.match(stdout, /in dc-1, dc-2, dc-3: no differences\n1 learner was left out\n$/);
    assert.equal(code, 0);
  }
  const { ok, omittedLearners } = JSON.parse((await run(voter, "--voters", "--json")).stdout);
  assert.deepEqual([ok, omittedLearners, inspections], [true, ["dc-4"], 0]);
  assert.equal((await run(voter)).code, 4);

  const atLearner = await run(learner, "--voters");
  assert.match(atLearner.stderr, /does not vote, .* use a voter's address/);
  assert.equal(atLearner.code, 4);
  assert.equal((await fetch(`${voter}/v1/verify?voters=yes`)).status, 400);

  await cluster.process(3).store.transact((tx) => {
    tx.put({ kind: "value", id: "extra", record: { value: null, version: 1 } });
  });
  assert.equal((await run(voter, "--voters")).code, 3);
  cluster.intercept(({ to, request }) =>
    to === 3 && request.kind === "inspect" ? "refused" : "deliver",
  );
  assert.equal((await run(voter, "--voters")).code, 4);
});
