/**
 * A session that has ended has no further effect, however late the reaper is: CONSUL 11, 12a and
 * 12b.
 */
import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { test } from "node:test";
import { SESSIONS } from "../../consul/rules/records.ts";
import { until } from "../support/virtual-cluster.ts";
import { consulCluster, nowMs, op, restoredGateway, sleep } from "./virtual-gateways.ts";

/**
 * Lets the holder of `app/k` expire, and holds the reaper's transaction until `resumeReaper` is
 * called.
 */
async function expireHolder(t, settings) {
  const gateway = await (await consulCluster(t)).gatewayAt(1);
  const holder = await gateway.session(settings);
  const successor = await gateway.session({ TTL: "1h" });
  await gateway.put(`app/k?acquire=${holder}`, "held");
  const { index } = await gateway.get("app/k");
  let resume = null;
  gateway.before(/"txn"/, () => new Promise((resolve) => (resume = resolve)));
  await until("the reaper has planned the release", () => resume !== null, 30_000, 100);
  assert.deepEqual((await gateway.send("GET", `/v1/session/info/${holder}`)).json, []);
  const resumeReaper = () => {
    resume();
    return sleep(1_500);
  };
  return { gateway, successor, index, resumeReaper };
}

for (const [name, value, write] of [
  ["a write", "later", ({ gateway }) => gateway.put("app/k", "later")],
  ["a write of the same value", "held", ({ gateway }) => gateway.put("app/k", "held")],
  ["cas=0", "later", ({ gateway }) => gateway.put("app/k?cas=0", "later")],
  [
    "an acquire",
    "later",
    ({ gateway, successor }) => gateway.put(`app/k?acquire=${successor}`, "later"),
  ],
  [
    "a transaction",
    "later",
    ({ gateway }) => gateway.txn(op("check-not-exists", "app/k"), op("set", "app/k", "later")),
  ],
]) {
  test(`CONSUL 12a: ${name} after the holder's expiry succeeds, and outlasts the reaper`, async (t) => {
    const expired = await expireHolder(t, { Behavior: "delete" });
    assert.ok(await write(expired));
    await expired.resumeReaper();
    assert.equal((await expired.gateway.get("app/k?raw")).text, value);
  });
}

for (const Behavior of ["delete", "release"]) {
  test(`CONSUL 12a: an index from before the holder's expiry is outdated, with the behavior ${Behavior}`, async (t) => {
    const { gateway, index } = await expireHolder(t, { Behavior });
    assert.equal(await gateway.put(`app/k?cas=${index}`), false);
  });
}

for (const method of ["put", "remove"]) {
  test(`CONSUL 12a: a ${method} after the holder's expiry keeps the lock-delay`, async (t) => {
    const { gateway, successor, resumeReaper } = await expireHolder(t, {
      Behavior: "delete",
      LockDelay: "5s",
    });
    const startMs = nowMs();
    await gateway[method]("app/k");
    await resumeReaper();
    await until("the lock is free", () => gateway.put(`app/k?acquire=${successor}`), 15_000, 500);
    assert.ok(nowMs() - startMs >= 5_000);
  });
}

for (const path of ["app/k", "app/?recurse", "app/?keys"]) {
  test(`CONSUL 12b: ${path} does not show a key that ended with its session`, async (t) => {
    const { gateway } = await expireHolder(t, { Behavior: "delete" });
    assert.equal((await gateway.get(path)).status, 404);
  });
}

test("CONSUL 12b: a read shows no expired holder, and its index is good for a cas", async (t) => {
  const { gateway, resumeReaper } = await expireHolder(t, { Behavior: "release" });
  const { Session, ModifyIndex } = await gateway.pair("app/k");
  await resumeReaper();
  assert.deepEqual([Session, await gateway.put(`app/k?cas=${ModifyIndex}`)], [undefined, true]);
});

test("CONSUL 12a: a write that was paused until the holder ended is kept", async (t) => {
  const { gatewayAt, native } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  const holder = await gateway.session({ Behavior: "delete" });
  await gateway.put(`k?acquire=${holder}`);
  gateway.before(/"txn"/, () => native.delete(SESSIONS + holder));
  await gateway.put("k", "later");
  await sleep(2_000);
  assert.equal((await gateway.get("k?raw")).text, "later");
});

test("CONSUL 11: a write after a refused renewal is kept, although the session's record had outlived its lease", async (t) => {
  const { gatewayAt, native } = await consulCluster(t);
  const old = await gatewayAt(2);
  const holder = await old.session({ Behavior: "delete" });
  await old.put(`k?acquire=${holder}`);
  const { bytes } = await native.raw("/v1/backup");
  const gateway = await restoredGateway(t, { name: "backup", read: () => Readable.from([bytes]) });
  assert.equal((await gateway.send("PUT", `/v1/session/renew/${holder}`)).status, 404);
  await gateway.put("k", "later");
  await sleep(30_000);
  assert.equal((await gateway.get("k?raw")).text, "later");
});

test("the largest transaction is refused as usual if each key has another holder and another contender", async (t) => {
  const gateway = await (await consulCluster(t)).gatewayAt(1);
  const locks = () =>
    Promise.all(
      Array.from({ length: 128 }, async (_, i) =>
        op("lock", `${i}`, "", { Session: await gateway.session() }),
      ),
    );
  await gateway.txn(...(await locks()));
  assert.equal((await gateway.send("PUT", "/v1/txn", await locks())).json.Errors.length, 128);
});
