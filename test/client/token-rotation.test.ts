/** The option `token` as a function. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { live } from "../../server/access/live.ts";
import { Secret } from "../../server/access/secret.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { virtualDatacenters, virtualStub } from "../support/virtual-servers.ts";

const writers = (...texts: string[]) =>
  texts.map((text) => ({ scope: "write" as const, token: new Secret(text) }));

async function setUp(t: TestContext) {
  const tokens = live(writers("old"));
  const { urlOf } = await virtualDatacenters(t, { tokens });
  return {
    tokens,
    connect: (token: string | (() => string)) => virtualClient(t, { endpoints: [urlOf(1)], token }),
  };
}

test("a leadership and a watch outlast a rotation", async (t) => {
  const { tokens, connect } = await setUp(t);
  let current = "old";
  const client = connect(() => `${current}\n`);
  const leadership = await client.elect("primary", "paris", { ttlMs: 5_000 });
  const watch = client.watch({ prefix: "config/", gapFirst: true });
  await watch.next();
  const event = watch.next();
  for (const lines of [["old", "new"], ["new", "old"], ["new"]]) {
    tokens.set(writers(...lines));
    current = lines[0];
    await virtualClock.sleep(10_000);
  }
  await connect("new").put("config/a", "1");
  assert.deepEqual([(await event).value.data.key, leadership.isValid()], ["config/a", true]);
});

test("a request or a watch whose token was replaced in flight is sent once more", async (t) => {
  const { connect } = await setUp(t);
  const changing = () => {
    const texts = ["revoked"];
    return connect(() => texts.shift() ?? "old");
  };
  assert.equal((await changing().put("a", "1")).version, 1);
  assert.equal((await changing().watch({ gapFirst: true }).next()).value.event, "gap");
  let count = 0;
  const unknown = connect(() => `unknown-${count++}`);
  await assert.rejects(unknown.put("a", "2"), { name: "NothingHappened", status: 401 });
  await assert.rejects(unknown.watch().next(), { name: "NothingHappened", status: 401 });
});

test("concurrent requests never borrow each other's token", async (t) => {
  const { tokens, connect } = await setUp(t);
  tokens.set(["a", "b"].map((name) => ({ scope: "write", token: new Secret(name), prefix: name })));
  const order = [..."aaaabbbaab"];
  const texts = ["a", ...order];
  const client = connect(() => texts.shift() ?? "");
  await client.put("a", "1");
  const written = await Promise.all(order.map((name, i) => client.put(`${name}${i}`, "1")));
  assert.equal(written.length, order.length);
});

test("a token function that fails sends nothing, and does not hide an unknown outcome", async (t) => {
  const stub = virtualStub(t, () => "reset");
  const connect = (token: () => unknown) =>
    virtualClient(t, { endpoints: [stub.url], token, maxAttempts: 2 });
  const asynchronous = connect(async () => "a-token");
  await assert.rejects(asynchronous.put("a", "1"), {
    name: "NothingHappened",
    code: "unauthenticated",
    message: /synchronously/,
  });
  assert.deepEqual(stub.seen, []);
  const texts = ["a-token"];
  await assert.rejects(
    connect(() => texts.shift() ?? assert.fail("the file is gone")).put("a", "1"),
    { name: "OutcomeUnknown" },
  );
});
