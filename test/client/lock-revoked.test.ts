import assert from "node:assert/strict";
import { test } from "node:test";
import { clientAt } from "../support/console-client.ts";
import { testServer } from "../support/served-cluster.ts";
import { until } from "../support/steady-cluster.ts";

test("a holder whose lock was revoked and acquired again is told of the revocation", async (t) => {
  const { url } = await testServer(t);
  const [first, second] = [clientAt(t, url), clientAt(t, url)];
  const { lease, signal } = await first.elect("job", "paris", { ttlMs: 3_600_000 });
  await second.revokeLease(lease.id);
  await second.elect("job", "tokyo");
  await until("the loss is noticed", () => signal.aborted);
  assert.match(signal.reason.message, /lease was revoked/);
});
