/** The read barrier of backups and exports, in virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { exportPrefix } from "../../admin/bulk/export.ts";
import { virtualClient } from "../support/clients.ts";
import { set } from "../support/virtual-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

test("a backup has an acknowledged write whose Commit has not arrived", async (t) => {
  const { cluster, servers } = await virtualDatacenters(t);
  cluster.partition(1, 3);
  await cluster.propose(1, set("order", "paid"));
  assert.match(
    (await servers[2].app.inject("/v1/backup")).body,
    /"stale":false.*\n\{"key":"order"/,
  );
});

test("a datacenter that has not yet noticed its partition refuses a backup, unless it may be incomplete", async (t) => {
  const { cluster, servers } = await virtualDatacenters(t);
  cluster.isolate(3);
  const [incomplete, ...others] = await Promise.all(
    ["?incomplete=true", "", "?read=linearizable", "?read=fresh"].map((query) =>
      servers[2].app.inject(`/v1/backup${query}`),
    ),
  );
  assert.deepEqual(
    others.map(({ statusCode }) => statusCode),
    [503, 503, 400],
  );
  assert.match(incomplete.body, /"stale":true/);
});

test("an export by pages fails if a later page goes to a partitioned datacenter", async (t) => {
  const { cluster, urlOf } = await virtualDatacenters(t);
  const [healthy, behind] = [1, 3].map((datacenter) =>
    virtualClient(t, { endpoints: [urlOf(datacenter)] }),
  );
  cluster.isolate(3);
  for (const key of ["a", "b"]) await healthy.put(key, "value");
  const balanced = {
    list: (query) => (query.cursor === undefined ? healthy : behind).list({ ...query, limit: 1 }),
  };
  await assert.rejects(exportPrefix(balanced, { snapshot: false, onPage() {} }), { status: 503 });
});
