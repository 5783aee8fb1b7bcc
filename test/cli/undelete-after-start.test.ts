/**
 * An undelete of a purged key needs the cluster's time, which a server must have from its start.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { clientAt } from "../support/console-client.ts";
import { purgedBeforeRestart } from "../support/purged-on-redis.ts";
import { formed } from "../support/steady-cluster.ts";
import { until } from "../support/wait.ts";
import { runCli } from "./api-stub.ts";

test("a purged key is restored by the first write of a restarted server on Redis", async (t) => {
  const apiUrl = await purgedBeforeRestart(t, "app/theme", "dark");
  const { code, stdout, stderr } = await runCli(["undelete", "app/theme", "--api", apiUrl]);
  assert.deepEqual([code, stdout], [0, "1 key restored\n"], stderr);
  assert.equal((await clientAt(t, apiUrl).get("app/theme")).value, "dark");
});

test("the servers of a new cluster send the time before they have taken a write", async (t) => {
  const cluster = await formed(t, { limits: { bucketsEveryMs: 3_600_000 } });
  await until("all send the time", () => [1, 2, 3].every((at) => cluster.replica(at).time()));
});
