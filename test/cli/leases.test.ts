/** `epoxy lease` at a test server. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { testServer } from "../support/served-cluster.ts";
import { runCli } from "./api-stub.ts";
import { virtualCli } from "./virtual-cli.ts";

test("a lease is granted, given a key, renewed, listed and revoked", async (t) => {
  const { url } = await testServer(t);
  const at = (...args: string[]) => runCli([...args, "--api", url]);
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
  assert.deepEqual(
    [late.code, /the lease has expired, was revoked/.test(late.stderr)],
    [3, true],
    late.stderr,
  );
  for (const key of ["worker", "other"]) assert.equal((await at("get", key)).code, 3);
  assert.equal((await run("list")).stdout, "");
  for (const seconds of ["1", "604801"])
    assert.equal((await run("grant", "--ttl", seconds)).code, 2);
  assert.equal(JSON.parse((await run("grant", "604800", "--json")).stdout).ttlMs, 604_800_000);
});

test("put --ttl combines with a condition and an idempotency key", async (t) => {
  const { url } = await testServer(t);
  const at = (...args: string[]) => runCli([...args, "--api", url]);
  const put = (idempotencyKey: string) =>
    at("put", "k", "v", "--ttl", "600", "--if-absent", "--idempotency-key", idempotencyKey);
  const first = await put("first");
  assert.equal(first.code, 0, first.stderr);
  assert.equal((await put("first")).stdout, first.stdout);
  assert.equal((await put("second")).code, 3);
  const { lease } = JSON.parse((await at("get", "k", "--json")).stdout);
  assert.match((await at("lease", "list")).stdout, new RegExp(`^${lease}\t600\t\\d+\n$`));
  assert.equal((await at("put", "k", "v", "--ttl", "600", "--lease", lease)).code, 2);
});

test("a duration takes a unit, and a number without one is in seconds", async (t) => {
  const { run } = await virtualCli(t);
  for (const words of [
    "lease grant 600",
    "lease grant 1h",
    "lease grant --ttl 1h30m",
    "put k v --ttl 24h",
    "get k --max-age 500ms",
  ])
    assert.equal((await run(`${words} --timeout 5s`)).stderr, "", words);
  const { leases } = JSON.parse((await run("lease list --json")).stdout);
  assert.deepEqual(
    new Set(leases.map(({ ttlMs }) => ttlMs)),
    new Set([600_000, 3_600_000, 5_400_000, 86_400_000]),
  );
});
