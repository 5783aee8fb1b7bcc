/** Sessions and locks: CONSUL 4 and 11 to 13. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { IN_FLIGHT_MAX } from "../../consul/rules/limits.ts";
import { asUuid } from "../../consul/rules/records.ts";
import { until } from "../support/virtual-cluster.ts";
import { connectTo } from "../support/virtual-network.ts";
import { consulCluster, nowMs, sleep } from "./virtual-gateways.ts";

/** How long a new session takes to get the lock. */
async function msToAcquire(gateway, key) {
  const startMs = nowMs();
  const session = await gateway.session({ TTL: "1h" });
  await until("the lock is free", () => gateway.put(`${key}?acquire=${session}`), 60_000, 500);
  return nowMs() - startMs;
}

test("CONSUL 11: a lock passes on two TTLs after the last renewal, although its gateway is gone", async (t) => {
  const { gatewayAt } = await consulCluster(t);
  const one = await gatewayAt(1);
  const session = await one.session();
  await one.put(`lock?acquire=${session}`);
  await sleep(8_000);
  assert.equal((await one.send("PUT", `/v1/session/renew/${session}`)).json[0].TTL, "10s");
  const renewedMs = nowMs();
  await one.app.close();
  const two = await gatewayAt(2);
  await msToAcquire(two, "lock");
  assert.ok(
    nowMs() - renewedMs >= 20_000 && nowMs() - renewedMs < 25_000,
    `${nowMs() - renewedMs} ms`,
  );
  assert.equal((await two.pair("lock")).LockIndex, 2);
  assert.equal((await two.send("PUT", `/v1/session/renew/${session}`)).status, 404);
});

test("CONSUL 11: a session of 24 hours has a lease of 48, and a longer one is refused", async (t) => {
  const { gatewayAt, cluster } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  const session = await gateway.session({ TTL: "24h" });
  assert.equal((await gateway.send("PUT", `/v1/session/renew/${session}`)).json[0].TTL, "24h");
  assert.equal((await cluster.replica(1).lease(session.replaceAll("-", ""))).ttlMs, 48 * 3_600_000);
  assert.equal(
    (await gateway.send("PUT", "/v1/session/create", JSON.stringify({ TTL: "24h1s" }))).status,
    500,
  );
});

test("CONSUL 12: destroy releases or deletes the keys before it responds, even those just acquired elsewhere", async (t) => {
  const { gatewayAt } = await consulCluster(t);
  const one = await gatewayAt(1);
  const two = await gatewayAt(2);
  for (const Behavior of ["release", "delete"]) {
    const session = await one.session({ Behavior, TTL: "", Checks: [] });
    two.before(/proposals/, () => one.put(`${Behavior}?acquire=${session}`, "v"));
    await two.destroy(session);
    assert.deepEqual(
      (await one.get("?recurse")).json.map(({ Key, Session }) => [Key, Session]),
      [["release", undefined]],
    );
  }
});

test("CONSUL 3: an acquire that was paused until its session ended takes no lock", async (t) => {
  const { gatewayAt } = await consulCluster(t);
  const one = await gatewayAt(1);
  const two = await gatewayAt(2);
  const session = await one.session();
  one.before(/proposals/, () => two.destroy(session));
  assert.match((await one.send("PUT", `/v1/kv/lock?acquire=${session}`)).text, /^invalid session/);
  assert.equal(await two.pair("lock"), null);
});

test("CONSUL 13: a paused reaper does not shorten a later lock-delay", async (t) => {
  const { gatewayAt, native } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  const endHolder = async (LockDelay) => {
    const session = await gateway.session({ LockDelay });
    assert.equal(await gateway.put(`lock?acquire=${session}`), true);
    await gateway.destroy(session);
  };
  let releasedMs = null;
  // The reaper has granted the lease of the first delay. That delay ends meanwhile, and a longer
  // one begins.
  gateway.before(/locks\/lock.*"lease"/, async () => {
    await native.delete(".consul/locks/lock");
    await endHolder("10s");
    releasedMs = nowMs();
  });
  await endHolder("2s");
  await until("the second delay begins", () => releasedMs !== null);
  await msToAcquire(gateway, "lock");
  assert.ok(
    nowMs() - releasedMs >= 10_000 && nowMs() - releasedMs < 15_000,
    `${nowMs() - releasedMs} ms`,
  );
});

test("CONSUL 13: the lock-delay counts from a release that was slow to commit", async (t) => {
  const gateway = await (await consulCluster(t)).gatewayAt(1);
  const session = await gateway.session({ LockDelay: "8s" });
  await gateway.put(`lock?acquire=${session}`);
  // The release, and its hedge.
  for (let i = 0; i < 2; i++) gateway.before(/"txn"/, () => sleep(3_000));
  // A linearizable read may attempt the release itself. It would be held in place of the reaper,
  // and report the release late.
  await until(
    "the lock is released",
    async () => (await gateway.pair("lock?stale")).Session === undefined,
    40_000,
    200,
  );
  assert.ok((await msToAcquire(gateway, "lock")) >= 8_000);
});

test("CONSUL 4: a native write does not free a lock, and a native copy holds none", async (t) => {
  const { gatewayAt, native } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  const holder = await gateway.session();
  const other = await gateway.session();
  await gateway.put(`lock?acquire=${holder}`);
  await native.put("copy", (await native.get("lock")).value);
  await native.put("lock", "overwritten");
  assert.deepEqual(
    [await gateway.put(`lock?acquire=${other}`), await gateway.put(`copy?acquire=${other}`)],
    [false, true],
  );
  await gateway.put(`lock?acquire=${holder}`, "overwritten");
  assert.equal((await gateway.pair("lock")).Session, holder);
  await native.delete("lock");
  assert.equal(await gateway.put(`lock?acquire=${other}`), true);
  await gateway.destroy(holder);
  assert.equal((await gateway.pair("lock")).Session, other);
});

test("CONSUL 11: a native lease appears as a lock, which no Consul client can take, renew or end", async (t) => {
  const { gatewayAt, native } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  const lease = await native.lease();
  gateway.before(/proposals/, () => native.put("k", "native", { lease }));
  await gateway.put("k", "concurrent");
  const { Session } = await gateway.pair("k");
  assert.equal(Session, asUuid(lease.id));
  assert.deepEqual(
    [
      await gateway.put(`k?acquire=${await gateway.session()}`),
      await gateway.put(`k?release=${Session}`),
    ],
    [false, false],
  );
  assert.equal((await gateway.send("PUT", `/v1/session/renew/${Session}`)).status, 404);
  await gateway.destroy(Session);
  await gateway.put("k", "consul");
  assert.deepEqual(await native.get("k"), {
    key: "k",
    value: "consul",
    version: 3,
    lease: lease.id,
  });
});

test("the sessions of the whole cluster are limited, and listed by node", async (t) => {
  const { gatewayAt, native } = await consulCluster(t);
  const one = await gatewayAt(1);
  const two = await gatewayAt(2, { capacity: { blockedQueries: 1, sessions: 2 } });
  await native.put(".consul/locks/malformed", "{");
  const [first] = [await one.session({ Node: "a" }), await one.session()];
  await sleep(500);
  assert.deepEqual(
    (await two.send("GET", "/v1/session/node/a")).json.map(({ ID }) => ID),
    [first],
  );
  assert.equal((await two.send("PUT", "/v1/session/create", { TTL: "10s" })).status, 429);
  await two.destroy(first);
  await two.session();
});

test("a lock that cannot be released does not hold up the others", async (t) => {
  const { gatewayAt, native } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  await native.put(".consul/locks/", JSON.stringify({ session: "of no key", delayMs: 0 }));
  const session = await gateway.session({ LockDelay: "2s" });
  await gateway.put(`lock?acquire=${session}`);
  await gateway.destroy(session);
  assert.ok((await msToAcquire(gateway, "lock")) < 7_000);
});

test("a session is renewed while writes are shed, and clients that leave free their places", async (t) => {
  const gateway = await (await consulCluster(t)).gatewayAt(1);
  const session = await gateway.session();
  for (let i = 0; i < IN_FLIGHT_MAX.writes; i++)
    connectTo(new URL(gateway.host.url).host)
      .on("error", () => {})
      .write("PUT /v1/txn HTTP/1.1\r\nhost: localhost\r\ncontent-length: 2\r\n\r\n[");
  await sleep(100);
  assert.equal((await gateway.send("PUT", "/v1/kv/k")).status, 429);
  assert.equal((await gateway.send("PUT", `/v1/session/renew/${session}`)).status, 200);
  gateway.host.resetConnections();
  assert.equal(await gateway.put("k"), true);
});
