/**
 * The life of a cluster as the guides describe it: `epoxy start`, `epoxy init`, a lost disk,
 * `epoxy members rejoin`, and a restore.
 */

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { runCli } from "../cli/api-stub.ts";
import { bodyOf, untilServing } from "../support/api.ts";
import { freeBase } from "../support/cluster.ts";
import { datacenterAt } from "../support/datacenter.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";
import { startTemporal } from "../workflows/support/temporal.ts";

const names = ["lima", "paris", "tokyo"];

test("a cluster is formed, loses the coordinator's disk, and is restored from a backup", {
  timeout: 4 * hangTimeoutMs,
}, async (t) => {
  const temporal = await startTemporal();
  const base = await freeBase();
  const all = await Promise.all(
    names.map((name, i) => datacenterAt(t, name, base + 10 * i, temporal.address)),
  );
  t.after(() => temporal.teardown());
  const [lima, paris, tokyo] = all;
  const epoxy = (at, ...args: string[]) =>
    runCli([...args, "--api", at.api.url, "--timeout", "60"]);
  const init = (at, ...flags: string[]) =>
    epoxy(at, "init", ...all.map(({ listed }) => listed), ...flags);
  const succeeds = async (running) => {
    const { code, stdout, stderr } = await running;
    assert.equal(code, 0, stderr);
    return stdout;
  };
  const reserve = async (at, owner: string) =>
    (await at.api.put("unique", owner, { headers: { "if-none-match": "*" } })).status;
  const hasMembers = (at, expected: readonly string[]) =>
    eventually("it knows the members", hangTimeoutMs, async () => {
      const { replicas } = bodyOf(await at.api.request("GET", "/v1/cluster"), 200);
      assert.deepEqual(
        replicas.map(({ id, name, status }) => `${id} ${name} ${status}`),
        expected,
      );
      return true;
    });
  const isPurging = async (at) =>
    bodyOf(await at.api.request("GET", "/v1/cluster"), 200).forgetsDeletedKeys;
  const ownerAt = async (at) => {
    await untilServing(at.api);
    return at.api.value("unique");
  };

  await t.test(
    "a run in each datacenter, begun before any of them is up, forms one cluster",
    async () => {
      const runs = all.map((at) => succeeds(init(at, "--wait", "--if-new", "--json")));
      for (const each of all) each.start();
      const responses = (await Promise.all(runs)).map((stdout) => JSON.parse(stdout));
      assert.equal(new Set(responses.map(({ clusterId }) => clusterId)).size, 1);
      for (const { api } of all) await eventually("it serves", hangTimeoutMs, () => api.isReady());
      await hasMembers(tokyo, ["1 lima active", "2 paris active", "3 tokyo active"]);
      assert.equal(await isPurging(tokyo), true);
      await succeeds(epoxy(paris, "put", "unique", "paris"));
    },
  );

  await t.test(
    "the coordinator's datacenter loses its disk, and serves nothing although init runs again",
    async () => {
      await lima.loseDisk();
      lima.start();
      await eventually(
        "it is up",
        hangTimeoutMs,
        async () => (await lima.api.request("GET", "/healthz")).status === 200,
      );
      assert.match(
        await succeeds(init(lima, "--wait", "--if-new")),
        /exists already; nothing was changed/,
      );
      assert.equal(await reserve(lima, "lima"), 503);
      assert.equal((await lima.api.get("unique", "local")).status, 503);
    },
  );

  await t.test("one command brings it back", async () => {
    const rejoin = (...flags: string[]) =>
      runCli([
        "members",
        "rejoin",
        "lima",
        "--api",
        lima.api.url,
        "--api",
        tokyo.api.url,
        ...flags,
      ]);
    await eventually(
      "its worker is up, and the change is accepted",
      hangTimeoutMs,
      async () => (await rejoin()).code === 0,
    );
    // The same command again only follows the change.
    await eventually(
      "the change is done",
      hangTimeoutMs,
      async () => (await rejoin("--wait")).code === 0,
    );
    for (const at of all)
      await hasMembers(at, ["2 paris active", "3 tokyo active", "4 lima active"]);
    assert.equal(await ownerAt(lima), "paris");
  });

  await t.test(
    "init begins a new cluster with a restored backup, in the same Temporal",
    async () => {
      const backup = join(lima.folder(), "epoxy.backup");
      await succeeds(epoxy(lima, "backup", backup));
      await Promise.all([paris.loseDisk(), tokyo.loseDisk()]);
      await succeeds(runCli(["restore", backup, "--store", tokyo.store()]));
      await lima.loseDisk();
      for (const each of all) each.start();
      await succeeds(init(paris, "--wait"));
      await hasMembers(paris, ["1 tokyo active", "2 lima active", "3 paris active"]);
      assert.equal(await ownerAt(paris), "paris");
      assert.equal(await isPurging(paris), true);
    },
  );
});
