/** `epoxy lock` and `epoxy lease` at the servers of three real replicas. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { launcher } from "../../cli/package-root.ts";
import { until } from "../support/memory-cluster.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { runCli } from "./api-stub.ts";

const env = { EPOXY_TOKEN: adminToken };

test("a lock is held while its command runs, which gives the exit code", async (t) => {
  const { cluster, places } = await servedCluster(t);
  const at = (site: number) => ["--api", places[site - 1]?.apiUrl as string];
  const command = [process.execPath, "-e", "console.log('token', process.env.EPOXY_LOCK_TOKEN); process.exit(7)"];
  const first = await runCli([...at(1), "lock", "report", "--ttl", "5", "--", ...command], { env });
  assert.deepEqual([first.code, first.stdout], [7, "token 1\n"], first.stderr);
  assert.equal(await cluster.read(2, "report"), null);

  const wait = [process.execPath, "-e", "process.on('SIGTERM', () => process.exit(9)); setInterval(() => {}, 1000); console.log('runs')"];
  const child = spawn(process.execPath, [launcher, ...at(1), "lock", "report", "--", ...wait], { env: { ...process.env, ...env } });
  t.after(() => child.kill("SIGTERM"));
  await once(child.stdout, "data");
  const refused = await runCli([...at(2), "lock", "report", "--wait", "0", "--", "true"], { env });
  assert.equal(refused.code, 3, refused.stderr);
  assert.match(refused.stderr, /another caller holds "report"/);
  child.kill("SIGTERM");
  assert.deepEqual(await once(child, "exit"), [9, null]);
  assert.equal(await cluster.read(2, "report"), null);
  const missing = await runCli([...at(3), "lock", "report", "--", "no-such-program"], { env });
  assert.equal(missing.code, 1);
  assert.match(missing.stderr, /cannot run no-such-program: command not found/);
  await until("the lock is free", async () => (await cluster.read(1, "report")) === null);
});

test("a lease is granted, given a key, renewed, listed and revoked", async (t) => {
  const { places } = await servedCluster(t);
  const at = (...args: string[]) => runCli([...args, "--api", places[0].apiUrl], { env });
  const run = (...args: string[]) => at("lease", ...args);
  const granted = await run("grant", "--ttl", "600");
  const id = granted.stdout.trim();
  assert.match(id, /^[0-9a-f]{32}$/, granted.stderr);
  assert.equal((await at("put", "worker", "here", "--lease", id)).code, 0);
  assert.equal(JSON.parse((await at("get", "worker", "--json")).stdout).lease, id);
  // An unset variable of a script must not write a key that stays for ever.
  const unset = await at("put", "other", "here", "--lease", "");
  assert.deepEqual([unset.code, /lease/i.test(unset.stderr)], [1, true], unset.stderr);
  assert.equal((await run("renew", id)).code, 0);
  assert.match((await run("list")).stdout, new RegExp(`^${id}\t600\t(600|5\\d\\d)\n$`));
  assert.equal((await run("revoke", id)).code, 0);
  assert.equal((await run("revoke", id)).code, 3);
  assert.equal((await run("renew", id)).code, 3);
  const late = await at("put", "worker", "again", "--lease", id);
  assert.deepEqual([late.code, /the lease has ended/.test(late.stderr)], [3, true], late.stderr);
  for (const key of ["worker", "other"]) assert.equal((await at("get", key)).code, 3);
  assert.equal((await run("list")).stdout, "");
  assert.equal((await run("grant", "--ttl", "1")).code, 2);
});
