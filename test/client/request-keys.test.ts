/** The idempotency keys that the client makes itself: spec/KEYS.md rule 12. */

import assert from "node:assert/strict";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { NothingHappened, OutcomeUnknown } from "../../epoxy-client/src/client.ts";
import type { ProposeInput } from "../../proposals/api.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { fakeApp, fakeReplica } from "../server/fake-replica.ts";
import { steadyClient } from "../support/clients.ts";

const HOUR_MS = 3_600_000;
const expired = () => new EpoxyError("idempotencyKeyExpired", "over");

/** A server whose cluster time is this many hours after 1970. null: it does not send the time. */
async function connect(
  t: TestContext,
  refuse: (input: ProposeInput, nth: number) => Error | null = () => null,
) {
  const now = { hours: null as number | null };
  const replica = fakeReplica({ time: () => (now.hours === null ? null : now.hours * HOUR_MS) });
  const { propose, proposed } = replica;
  let requests = 0;
  const keys: string[] = [];
  replica.propose = async (input) => {
    keys.push(String(input.idempotencyKey));
    const error = refuse(input, requests++);
    if (error !== null) throw error;
    return propose(input);
  };
  const { app } = fakeApp({ replica });
  await app.listen({ host: "127.0.0.1", port: 0 });
  const client = steadyClient({
    endpoints: [`http://127.0.0.1:${(app.server.address() as AddressInfo).port}`],
  });
  t.after(async () => {
    await client.close();
    await app.close();
  });
  return { client, now, keys, proposed };
}

test("a generated idempotency key has the hour once a server has sent the time, for each multiplexed request, and leaves given keys alone", async (t) => {
  const { client, now, keys } = await connect(t);
  await client.put("k", "1");
  assert.match(keys.pop() as string, /^[0-9a-f-]{36}$/, "a plain one");
  now.hours = 490_000.5;
  await client.get("k");
  await Promise.all([
    client.put("k", "1"),
    client.add("n", 1),
    client.put("l", "1"),
    client.delete("l"),
  ]);
  for (const key of keys) assert.match(key, /^490000\t[0-9a-f]{20}$/);
  assert.equal(new Set(keys.splice(0)).size, 4);
  await client.put("k", "1", { idempotencyKey: "mine" });
  assert.deepEqual(keys.splice(0), ["mine"]);
  await assert.rejects(client.put("k", "1", { idempotencyKey: "" }), { code: "badRequest" });
  now.hours = 490_001.5;
  await client.get("k");
  await client.put("k", "1");
  assert.match(keys[0] as string, /^490001\t/);
});

test("a machine that was suspended names a closed hour: the call gets a new key, once", async (t) => {
  const { client, now, keys } = await connect(t, ({ idempotencyKey }) =>
    idempotencyKey?.startsWith("490009") === true ? null : expired(),
  );
  now.hours = 490_000.5;
  await client.get("k");
  now.hours = 490_009.5;
  await client.put("k", "1");
  assert.deepEqual(
    keys.splice(0).map((key) => key.slice(0, 7)),
    ["490000\t", "490009\t"],
  );
  now.hours = 490_020.5;
  await client.get("k");
  await assert.rejects(
    client.put("k", "1"),
    (error) => error instanceof NothingHappened && error.code === "idempotencyKeyExpired",
  );
  assert.equal(keys.length, 2);
  await assert.rejects(client.put("k", "1", { idempotencyKey: "mine" }), {
    code: "idempotencyKeyExpired",
  });
});

test("after an attempt with an unknown outcome there is no new key", async (t) => {
  const { client, now, keys } = await connect(t, (_, nth) =>
    nth === 0 ? new EpoxyError("outcomeUnknown", "who knows") : expired(),
  );
  now.hours = 490_000.5;
  await client.get("k");
  await assert.rejects(client.put("k", "1"), OutcomeUnknown);
  assert.equal(new Set(keys).size, 1);
  assert.equal(keys.length, 2);
});
