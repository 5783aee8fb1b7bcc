/** `epoxy members upgrade` against servers that know format 2: RECONFIGURE steps 20 and 21. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultLimits } from "../../protocol/limits.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { until } from "../support/steady-cluster.ts";
import { runCli, startStub } from "./api-stub.ts";

const env = { EPOXY_TOKEN: adminToken };

test("a cluster gets the newest format once every process knows it, and before that the command names those that do not", async (t) => {
  const { cluster, places } = await servedCluster(
    t,
    {},
    { newestFormat: 1, limits: { processHeartbeatMs: 3_600_000 } },
  );
  const run = (...args: string[]) => runCli([...args, "--api", places[0].apiUrl], { env });
  const newest = await run("members", "upgrade");
  assert.match(newest.stdout, /^the cluster has format 1, /, newest.stderr);
  assert.equal(cluster.replica(1).report().epoch, 2, "nothing was to do");

  cluster.formats.newest = 2;
  // Their heartbeats are those of the previous build, which knows format 1.
  const refused = await run("members", "upgrade");
  assert.equal(refused.code, 4, refused.stdout);
  for (const id of [1, 2, 3])
    assert.match(refused.stderr, new RegExp(`dc-${id} has site-${id} of build test`));
  assert.match((await run("doctor")).stdout, /^ok\tformat\t1$/m);

  cluster.limits.processHeartbeatMs = defaultLimits.processHeartbeatMs;
  await until("all processes have written a heartbeat", () =>
    [1, 2, 3].every((datacenter) =>
      cluster
        .replica(datacenter)
        .report()
        .processes.every(({ format }) => format === 2),
    ),
  );
  const { peerUrl } = places[2];
  const wrongPort = await startStub(() => ({
    status: 404,
    body: { error: { code: "notFound", message: "there is nothing at this path" } },
  }));
  t.after(() => wrongPort.close());
  places[2].peerUrl = wrongPort.url;
  const without = await run("members", "upgrade");
  assert.match(
    without.stderr,
    /Not so: dc-3 cannot be queried \(.* is not the peer port of a datacenter/,
  );
  places[2].peerUrl = peerUrl;

  // The queried server caches the reports of the others, so it may still have those from before the
  // heartbeats.
  await until("doctor suggests the upgrade", async () =>
    /^ok\tformat\t1\. All datacenters know 2: .*`epoxy members upgrade`$/m.test(
      (await run("doctor")).stdout,
    ),
  );
  const upgraded = await run("members", "upgrade", "--json");
  assert.deepEqual(JSON.parse(upgraded.stdout), { format: 2, epoch: 3 }, upgraded.stderr);
  assert.equal(JSON.parse((await run("members", "--json")).stdout).format, 2);
  assert.match((await run("doctor")).stdout, /^ok\tformat\t2$/m);
});
