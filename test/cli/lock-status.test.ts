/** `epoxy lock-status` in a pipe, as "Breaking a lock" in docs/guides/locks.md uses it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { testServer } from "../support/served-cluster.ts";
import { runCli } from "./api-stub.ts";

test("the second column has the holder's lease, a free lock has no row, and a leftover marker is reported", async (t) => {
  const { url } = await testServer(t);
  const at = (...args: string[]) => runCli([...args, "--api", url]);
  const lease = (await at("lease", "grant", "3600")).stdout.trim();
  await at("put", "stuck", "locked", "--lease", lease);
  const held = await at("lock-status", "stuck");
  assert.deepEqual([held.code, held.stdout], [0, `holds\t${lease}\tlocked\n`]);
  await at("lease", "revoke", lease);
  const free = await at("lock-status", "stuck");
  assert.deepEqual([free.code, free.stdout, free.stderr], [0, "", '"stuck" is free\n']);
  await at("put", "stuck", "epoxy-semaphore:2");
  const marked = await at("lock-status", "stuck");
  assert.deepEqual([marked.code, marked.stdout], [0, ""]);
  assert.match(
    marked.stderr,
    /^"stuck" has no holder, but .* marker of a semaphore with the limit 2/,
  );
});
