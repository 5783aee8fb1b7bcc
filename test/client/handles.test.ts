/** Programs destructure the handles of leases and locks, so their methods need no `this`. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { virtualClient } from "../support/clients.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

async function connect(t: TestContext) {
  const { urlOf } = await virtualDatacenters(t);
  return virtualClient(t, { endpoints: [urlOf(1)] });
}

test("a lease survives a spread", async (t) => {
  const client = await connect(t);
  const lease = { ...(await client.lease()) };
  await client.put("k", "v", { lease });
  assert.equal(lease.isValid(), true);
  await lease.revoke();
  assert.deepEqual(
    [lease.isValid(), lease.signal.reason.message, await client.get("k")],
    [false, "the holder called revoke()", null],
  );
});

test("a lock and a leadership survive a spread", async (t) => {
  const client = await connect(t);
  const check = async ({ ...held }) => {
    assert.equal(held.isValid(), true);
    await held.release();
    assert.deepEqual(
      [held.isValid(), held.signal.reason.why, await client.get("k")],
      [false, "ended", null],
    );
  };
  await client.lock("k", check);
  await check(await client.elect("k", "paris"));
});
