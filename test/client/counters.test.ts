/** An add to a value that is no counter, in virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { virtualClient } from "../support/clients.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const add = { kind: "add", key: "n", delta: 1 };

async function withText(t) {
  const { urlOf } = await virtualDatacenters(t);
  const client = virtualClient(t, { endpoints: [urlOf(1)] });
  await client.put("n", "41\n");
  return client;
}

for (const [name, call] of Object.entries({
  add: (client) => client.add("n", 1),
  "add with a limit": (client) => client.add("n", 1, { max: 100 }),
  "add with mustApply": (client) => client.add("n", 1, { mustApply: true }),
  txn: (client) => client.txn({ checks: [], commands: [add] }),
}))
  test(`${name} throws notACounter for a value that is no counter`, async (t) => {
    await assert.rejects(call(await withText(t)), { name: "NothingHappened", code: "notACounter" });
  });

test("propose returns notACounter as a result, because its other commands are applied", async (t) => {
  const client = await withText(t);
  const { results } = await client.propose([add, { kind: "set", key: "k", value: "v" }]);
  assert.deepEqual(results, [
    { ok: false, error: "notACounter" },
    { ok: true, version: 1 },
  ]);
});
