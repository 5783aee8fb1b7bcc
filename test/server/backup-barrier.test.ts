/** The read barrier of backups and exports, in virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { exportPrefix } from "../../epoxy-client/src/bulk/export.ts";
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

test("a datacenter that has not yet noticed its partition marks its backup as stale, or refuses with read=linearizable", async (t) => {
  const { cluster, servers } = await virtualDatacenters(t);
  cluster.isolate(3);
  const [plain, strict, mistyped] = await Promise.all(
    ["", "?read=linearizable", "?read=fresh"].map((query) =>
      servers[2].app.inject(`/v1/backup${query}`),
    ),
  );
  assert.deepEqual([plain.statusCode, strict.statusCode, mistyped.statusCode], [200, 503, 400]);
  assert.match(plain.body, /"stale":true/);
});

test("an export whose later page goes to a partitioned datacenter is reported as stale", async (t) => {
  const { cluster, urlOf } = await virtualDatacenters(t);
  const [healthy, behind] = [1, 3].map((datacenter) =>
    virtualClient(t, { endpoints: [urlOf(datacenter)] }),
  );
  cluster.isolate(3);
  for (const key of ["a", "b"]) await healthy.put(key, "value");
  const balanced = {
    list: (query) => (query.cursor === undefined ? healthy : behind).list({ ...query, limit: 1 }),
  };
  const { keys, stale } = await exportPrefix(balanced, { onPage() {} });
  assert.equal(keys, 1);
  assert.match(stale, /This export is stale/);
});
