/** `epoxy members purge-tombstones` against real servers: spec/TOMBSTONES.md step 1. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Key } from "../../protocol/types.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { until } from "../support/steady-cluster.ts";
import { set } from "../support/virtual-cluster.ts";
import { runCli } from "./api-stub.ts";

test("a cluster purges tombstones only after the operator has confirmed the effects on programs", async (t) => {
  const { cluster, places } = await servedCluster(
    t,
    {},
    { limits: { purgeEveryMs: 50, countCheckMs: 50, countEveryMs: 50 } },
  );
  // The commands report the state of the queried datacenter, so the test waits at the same one:
  // replica 1.
  const run = (...args: string[]) =>
    runCli([...args, "--api", places[0].apiUrl], { env: { EPOXY_TOKEN: adminToken } });
  const { epoch } = cluster.replica(1).report();
  await cluster.propose(1, set("k", "x"));
  await cluster.propose(1, { kind: "delete", key: "k" as Key });
  await until("it is counted", () => cluster.replica(1).report().deletedKeys?.count === 1);
  assert.match(
    (await run("doctor")).stdout,
    /^ok\tdeleted keys\t1 \(under 0\.1 MB of tombstones in Redis\); `epoxy members purge-tombstones` explains how/m,
  );

  const unconfirmed = await run("members", "purge-tombstones");
  assert.match(unconfirmed.stdout, /expectVersion 0/);
  assert.match(unconfirmed.stdout, /Nothing was changed.*--yes$/m);
  assert.deepEqual([unconfirmed.code, cluster.replica(1).report().epoch], [0, epoch]);
  assert.deepEqual(JSON.parse((await run("members", "purge-tombstones", "--json")).stdout), {
    forgetsDeletedKeys: false,
  });

  const begun = await run("members", "purge-tombstones", "--yes");
  assert.equal(begun.code, 0, begun.stderr);
  assert.deepEqual(
    [cluster.replica(1).report().purgesTombstones, cluster.replica(1).report().epoch],
    [true, epoch + 1],
  );
  assert.match(
    (await run("doctor")).stdout,
    /^ok\tdeleted keys\t.*; each is purged after a day or two$/m,
  );
  for (const again of [["--yes"], []])
    assert.match(
      (await run("members", "purge-tombstones", ...again)).stdout,
      /^This cluster already purges tombstones\.$/m,
    );
  await cluster.propose(1, set("l", "x"));
  await cluster.propose(1, { kind: "delete", key: "l" as Key });
  await until("it is counted as well", () => cluster.replica(1).report().deletedKeys?.count === 2);
  assert.equal(cluster.replica(1).report().epoch, epoch + 1, "nothing was to do");
  assert.equal(JSON.parse((await run("members", "--json")).stdout).forgetsDeletedKeys, true);
});

for (const name of ["purge-tombstones", "forget-deleted"]) {
  test(`POST /v1/cluster/${name} starts purging, for an admin only`, async (t) => {
    const { cluster, places } = await servedCluster(t);
    const post = (headers: Record<string, string>) =>
      fetch(`${places[0].apiUrl}/v1/cluster/${name}`, { method: "POST", headers });
    assert.equal((await post({})).status, 401);
    assert.equal((await post({ authorization: `Bearer ${adminToken}` })).status, 200);
    assert.equal(cluster.replica(1).report().purgesTombstones, true);
  });
}
