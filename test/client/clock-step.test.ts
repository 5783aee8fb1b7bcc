/** spec/LEASES.md step 7: a holder cannot tell a step of its clock from a pause of its machine. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createClient } from "../../epoxy-client/src/client.ts";
import { testServer } from "../support/served-cluster.ts";
import { until } from "../support/wait.ts";

test("a lease that ends at a forward step of the system clock names that cause", async (t) => {
  const client = createClient({ endpoints: [(await testServer(t)).url] });
  t.after(() => client.close());
  const { signal } = await client.lease({ ttlMs: 60_000 });
  const { now } = Date;
  const stepped = t.mock.method(Date, "now", () => now() + 120_000);
  await until("the lease has ended", () => signal.aborted);
  stepped.mock.restore();
  assert.match(signal.reason.message, /the system clock jumped forward/);
});
