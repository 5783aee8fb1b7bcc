/** Commit db7078b, the first to hand locks over, took this backup of a holder and a waiter. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { restored } from "../client/falling-versions.ts";
import { hold, queued } from "../client/holding.ts";

test("a queue whose entries have `handOver` opens, and serves the next waiter", async (t) => {
  const backup = readFileSync(new URL("lock-queue-db7078b.ndjson", import.meta.url));
  const { client } = await restored(t, backup);
  const owners = async () => (await client.lockStatus("job")).holders.map(({ owner }) => owner);
  assert.deepEqual(await owners(), ["holder"]);
  const next = hold(client, "job", { ordered: true, owner: "next" });
  await queued(client, "job", ["waiter", "next"]);
  await next;
  assert.deepEqual(await owners(), ["next"]);
});
