/** `client.add` with limits must never fall back silently to an add without them. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Reply, startStub } from "../cli/api-stub.ts";
import { steadyClient } from "../support/clients.ts";

test("limits are sent with the add, and the sum is its result", async (t) => {
  const results = [{ ok: true, value: "3", version: 4 }];
  const reply: Reply = { status: 200, body: { instance: "1.7", path: "fast", results } };
  const stub = await startStub(() => reply);
  const client = steadyClient({ endpoints: [stub.url] });
  t.after(async () => {
    await client.close();
    await stub.close();
  });
  assert.deepEqual((await client.add("k", 1, { min: -(2n ** 63n), max: 5 })).results, results);
  assert.deepEqual(JSON.parse(stub.seen[0]?.body ?? ""), {
    commands: [{ kind: "add", key: "k", delta: 1, min: "-9223372036854775808", max: 5 }],
  });
  for (const max of [undefined, null, "5", 1.5, Number.NaN])
    await assert.rejects(client.add("k", 1, { max: max as number }), {
      name: "TypeError",
      message: /^max must be a whole number/,
    });
  assert.equal(stub.seen.length, 1);
});
