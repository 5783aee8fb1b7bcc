/** Requests for a key that other clients keep writing: CONSUL 3c. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { consulCluster, op, sleep } from "./virtual-gateways.ts";

async function twoRegions(t, options = {}) {
  const all = await consulCluster(t, {}, null, options);
  const near = await all.gatewayAt(1);
  const far = await all.gatewayAt(3);
  await far.put("hot", "initial");
  await near.get("hot");
  return { ...all, near, far, session: await near.session({ TTL: "1h" }) };
}

/** Runs one rival before each of the gateway's next transactions. */
function interleave(gateway, ...rivals) {
  for (const rival of rivals) gateway.before(/"txn"/, rival);
}

for (const writer of ["a gateway", "a native client"]) {
  test(`CONSUL 3c: transactions, locks and writes succeed while ${writer} in another region writes their key every 50 ms`, async (t) => {
    const { cluster, native, near, far, session } = await twoRegions(t);
    cluster.intercept(() => 70);
    const writes = [];
    const requests = async () => {
      await sleep(300);
      await near.txn(op("get", "hot"), op("set", "cold"));
      assert.equal(await near.put(`hot?acquire=${session}`), true);
      await near.txn(op("check-session", "hot", "", { Session: session }), op("delete", "cold"));
      await near.put("hot", "while locked");
      return near.put(`hot?release=${session}`);
    };
    const released = requests();
    while (await Promise.race([released.then(() => false), sleep(50).then(() => true)]))
      writes.push((writer === "a gateway" ? far : native).put("hot", `${writes.length}`));
    await Promise.all(writes);
    assert.equal(await released, true);
  });
}

test("CONSUL 3c: a get of a busy key returns its state at the commit", async (t) => {
  const { near, far } = await twoRegions(t);
  interleave(
    near,
    () => far.put("hot", "first"),
    () => far.put("hot?flags=2", "second"),
  );
  const { Results } = await near.txn(op("get", "hot"), op("set", "cold"));
  assert.deepEqual([Results[0].KV, Results[1].KV], [await far.pair("hot"), await far.pair("cold")]);
});

test("CONSUL 3c: a get of a busy key fails its transaction if the key is deleted first", async (t) => {
  const { near, far } = await twoRegions(t);
  interleave(
    near,
    () => far.put("hot", "first"),
    () => far.remove("hot"),
  );
  const { status } = await near.send("PUT", "/v1/txn", [op("get", "hot"), op("set", "cold")]);
  assert.deepEqual([status, await far.pair("cold")], [409, null]);
});

test("CONSUL 3c: a busy key is written although it had the same value when it was read", async (t) => {
  const { near, far } = await twoRegions(t);
  interleave(
    near,
    () => far.put("hot", "mine"),
    () => far.put("hot", "theirs"),
  );
  const { Results } = await near.txn(op("get", "hot"), op("set", "hot", "mine"), op("set", "cold"));
  assert.deepEqual(
    [atob(Results[0].KV.Value), (await far.get("hot?raw")).text],
    ["theirs", "mine"],
  );
});

test("CONSUL 3c: an acquire of a busy key counts a holder that came and went", async (t) => {
  const { near, far, session } = await twoRegions(t);
  const other = await far.session();
  interleave(
    near,
    () => far.put("hot", "first"),
    () => far.put(`hot?acquire=${other}`).then(() => far.put(`hot?release=${other}`)),
  );
  await near.put(`hot?acquire=${session}`);
  assert.equal((await far.pair("hot")).LockIndex, 2);
});

test("CONSUL 3c: a cas of a busy key still checks its index", async (t) => {
  const { near, far } = await twoRegions(t);
  const { index } = await near.get("hot");
  near.before(/proposals/, () => far.put("hot", "first"));
  interleave(near, () => far.put("hot", "second"));
  assert.equal(await near.put(`hot?cas=${index + 1}`), false);
});

test(`CONSUL 3c: an acquire of a busy key loses to a native lock`, async (t) => {
  const { native, near, far, session } = await twoRegions(t);
  interleave(
    near,
    () => far.put("hot", "first"),
    () => native.delete("hot").then(() => native.elect("hot", "native")),
  );
  assert.deepEqual(
    [await near.put(`hot?acquire=${session}`), (await native.get("hot")).value],
    [false, "native"],
  );
  const checked = native.checkAndSet("absent", { expectPermanent: true }, "v");
  assert.equal((await checked).results[0].ok, true);
});

test("CONSUL 3b: a retried write keeps a native lease that arrives meanwhile", async (t) => {
  const { native, near, far } = await twoRegions(t);
  interleave(
    near,
    () => far.put("hot", "first"),
    () => native.put("hot", "leased", { ttlMs: 60_000 }),
  );
  await near.put("hot", "mine");
  const { value, lease } = await native.get("hot");
  assert.deepEqual([value, typeof lease], ["mine", "string"]);
});
