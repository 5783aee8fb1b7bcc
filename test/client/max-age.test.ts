/**
 * The client's reads with `maxAgeMs`, against the real routes and replicas on the virtual clock.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type Client, NothingHappened } from "../../epoxy-client/src/client.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { virtualDatacenters, virtualStub } from "../support/virtual-servers.ts";

const maxAgeMs = 1_000;
const sleep = (ms: number) => new Promise<void>((resolve) => void virtualClock.after(ms, resolve));

/** The first such read starts the datacenter's barriers. */
async function warmUp(client: Client): Promise<void> {
  while ((await client.list({ maxAgeMs })).read !== "local") await sleep(100);
}

test("every plain read takes maxAgeMs, and results say how they were served", async (t) => {
  const { urlOf } = await virtualDatacenters(t);
  const client = virtualClient(t, { endpoints: [urlOf(2)] });
  const keys = ["plain", "in/body", ".."];
  for (const key of keys) await client.put(key, "v");
  await warmUp(client);
  for (const [bound, read] of [
    [maxAgeMs, "local"],
    [0, "linearizable"],
  ] as const) {
    const options = { maxAgeMs: bound };
    const expected = keys.map((key) => ({ key, value: "v", version: 1, read }));
    for (const each of expected) assert.deepEqual(await client.get(each.key, options), each);
    assert.deepEqual(
      await Promise.all(keys.map((key) => client.get(key, options))),
      expected,
      "multiplexed",
    );
    for (const key of ["absent", "absent/too"]) {
      assert.equal(await client.get(key, options), null);
      await assert.rejects(client.get(key, { ...options, mustExist: true }), {
        code: "notFound",
        details: { version: 0, read },
      });
    }
    assert.deepEqual(await client.list({ ...options, prefix: "p" }), {
      entries: [{ key: "plain", value: "v", version: 1 }],
      cursor: null,
      read,
    });
    assert.equal(await client.count(options), 3);
    assert.equal(await client.getReservation("in/body", options), "v");
    assert.equal((await client.listAll(options).next()).value?.key, "..");
  }
  assert.deepEqual(await client.get("plain", { maxAgeMs: undefined }), {
    key: "plain",
    value: "v",
    version: 1,
  });
  assert.equal((await client.get("plain", { maxAgeMs: fixedLimits.maxAgeMsMax }))?.read, "local");
});

test("a partitioned datacenter refuses such reads after the bound, and the client fails over for them but not for local reads", async (t) => {
  const { cluster, urlOf } = await virtualDatacenters(t);
  const only = virtualClient(t, { endpoints: [urlOf(3)], maxAttempts: 1 });
  const client = virtualClient(t, { endpoints: [urlOf(3), urlOf(1)] });
  await only.put("k", "old");
  await warmUp(only);
  cluster.isolate(3);
  await virtualClient(t, { endpoints: [urlOf(1)] }).put("k", "new");
  await sleep(maxAgeMs + 1);
  const options = { maxAgeMs };
  const reads = [
    only.get("k", options),
    only.list(options),
    only.count(options),
    only.listAll(options).next(),
    only.getReservation("k", options),
  ];
  await Promise.all(reads.map((read) => assert.rejects(read, NothingHappened)));
  assert.equal((await client.get("k", options))?.value, "new");
  assert.equal((await client.get("k", { read: "local" }))?.value, "old");
});

test("an invalid maxAgeMs is a TypeError, and nothing is sent", async (t) => {
  const stub = virtualStub(t, () => ({ status: 500 }));
  const client = virtualClient(t, { endpoints: [stub.url] });
  for (const wrong of [
    -1,
    0.5,
    Number.NaN,
    Number.POSITIVE_INFINITY,
    fixedLimits.maxAgeMsMax + 1,
    "1000",
    true,
  ]) {
    const options = { maxAgeMs: wrong as number };
    const reads = [
      client.get("k", options),
      client.list(options),
      client.count(options),
      client.getReservation("k", options),
    ];
    const refused = {
      name: "TypeError",
      message: /^maxAgeMs must be a whole number of milliseconds from 0 to 3600000, not /,
    };
    await Promise.all(reads.map((read) => assert.rejects(read, refused)));
  }
  await assert.rejects(client.get("k", { maxAgeMs, read: "local" }), {
    name: "TypeError",
    message: /leave out either read or maxAgeMs/,
  });
  await assert.rejects(client.list({ maxAgeMs, read: "local" }), TypeError);
  assert.deepEqual(stub.seen, []);
});
