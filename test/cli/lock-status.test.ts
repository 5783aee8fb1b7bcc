/** `epoxy lock-status` in a pipe, as "Breaking a lock" in docs/guides/locks.md uses it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { runCli } from "./api-stub.ts";

test("the second column has the holder's lease, and a free lock has no row", async (t) => {
  const { places } = await servedCluster(t);
  const at = (...args: string[]) => runCli([...args, "--api", places[0].apiUrl], { env: { EPOXY_TOKEN: adminToken } });
  const lease = (await at("lease", "grant", "3600")).stdout.trim();
  await at("put", "stuck", "locked", "--lease", lease);
  const held = await at("lock-status", "stuck");
  assert.deepEqual([held.code, held.stdout], [0, `holds\t${lease}\tlocked\n`]);
  await at("lease", "revoke", lease);
  const free = await at("lock-status", "stuck");
  assert.deepEqual([free.code, free.stdout], [0, ""]);
});
