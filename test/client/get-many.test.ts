/** `getMany` reads many keys in one request. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fixedLimits } from "../../protocol/limits.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

async function connect(t) {
  const { urlOf } = await virtualDatacenters(t);
  return [1, 3].map((at) => virtualClient(t, { endpoints: [urlOf(at)] }));
}

for (const read of [undefined, "local", "optimistic"])
  test(`getMany returns what get does for each key, with read: ${read}`, async (t) => {
    const [writer, other] = await connect(t);
    const binary = Uint8Array.of(0xff, 0);
    await writer.put("plain", "1");
    await writer.put(binary, binary);
    await writer.put("leased", "", { ttlMs: 600_000 });
    await writer.put("deleted", "1");
    await writer.delete("deleted");
    const client = read === "local" ? writer : other;
    const keys = ["plain", "absent", binary, "deleted", "leased", "plain"];
    const found = await client.getMany(keys, { read });
    assert.deepEqual(
      found.map((entry) => entry?.value),
      ["1", undefined, { base64: "/wA=" }, undefined, "", "1"],
    );
    assert.deepEqual(found, await Promise.all(keys.map((key) => client.get(key))));
  });

test("getMany takes from no key up to the limit of a request", async (t) => {
  const [client] = await connect(t);
  const keys = Array.from({ length: fixedLimits.commandsMax }, (_, i) => `k${i}`);
  await client.propose(keys.map((key) => ({ kind: "set", key, value: key })));
  assert.deepEqual(await client.getMany([]), []);
  for (const read of ["linearizable", "local"])
    assert.deepEqual(
      (await client.getMany(keys, { read })).map(({ value }) => value),
      keys,
    );
  await assert.rejects(client.getMany([...keys, "more"]), { message: /1 to 512 keys/ });
});

test("getMany refuses values that exceed a response", async (t) => {
  const [client] = await connect(t);
  await client.put("large", "x".repeat(fixedLimits.valueBytesMax));
  await assert.rejects(client.getMany(Array(4).fill("large")), { code: "tooLarge" });
});

test("getMany refuses one key in place of a list", async (t) => {
  const [client] = await connect(t);
  await assert.rejects(client.getMany("key"), /getMany needs a list of keys/);
});
