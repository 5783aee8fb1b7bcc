/**
 * An export that was taken while a semaphore was held must not affect the locks of the cluster that
 * imports it.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { steadyClient } from "../support/clients.ts";
import { testServer } from "../support/served-cluster.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";
import { runCli } from "./api-stub.ts";

test("import leaves out the marker of a semaphore, like its slots and its queue", async (t) => {
  const { url } = await testServer(t);
  const run = (args: string[], input = "") => runCli([...args, "--api", url], { input });
  const client = steadyClient({ endpoints: [url] });
  t.after(() => client.close());
  const ttlMs = 3_600_000;
  await client.put("note", "epoxy-semaphore:2 is a marker");
  let waiter: Promise<void> | undefined;
  const { stdout: exported } = await client.lock("job", { limit: 2, ttlMs }, async () => {
    waiter = client.lock("job", { ttlMs }, async () => {});
    const isWaiting = async () => (await client.lockStatus("job")).waiters.length > 0;
    await eventually("it waits", hangTimeoutMs, isWaiting);
    return run(["export"]);
  });
  await waiter;
  await client.lock("job", { ttlMs, owner: "paris" }, async ({ lease }) => {
    const { code, stdout, stderr } = await run(["import", "-"], exported);
    assert.deepEqual((await client.lockStatus("job")).holders, [
      { owner: "paris", lease: lease.id, slot: 0 },
    ]);
    assert.deepEqual([code, stdout], [0, "1 key written\n"]);
    assert.match(stderr, /^2 keys with a lease left out.*\n1 key of semaphores left out/);
  });
});
