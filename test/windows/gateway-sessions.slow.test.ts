/**
 * The ways in which a session of the Consul gateway ends, each up to the release of its lock and
 * the start of the lock-delay.
 */
import { test } from "node:test";
import { LOCKS, lockOf, SESSIONS } from "../../consul/rules/records.ts";
import { until } from "../support/virtual-cluster.ts";
import { checkGatewayWindows } from "./gateway.ts";

const destroy = ({ gateway, session }) => gateway.destroy(session);

/**
 * Moves the session to a short lease, since the 20 s of the shortest TTL would take most of the
 * test's time.
 */
async function expire({ cluster, clients, stored, session }) {
  const { key, value } = await stored(SESSIONS + session);
  if (value === null) return;
  const { lease } = await cluster
    .replica(1)
    .grantLease({ ttlMs: 100, idempotencyKey: null, timeoutMs: 1_000 });
  await clients[1].put(key, value, { lease });
  await until(
    "the session has expired",
    async () => (await stored(key)).value === null,
    10_000,
    100,
  );
}

/** A request that finds the lock before the reaper does. It changes nothing itself. */
const revokeAnd = (request) => async (fixture) => {
  await fixture.clients[1].revokeLease(fixture.session.replaceAll("-", ""));
  await request(fixture);
};

async function isReaped({ stored, key, session }) {
  const record = await stored(LOCKS + key);
  const holder = lockOf(record)?.session;
  return holder === null ? record.lease !== undefined : holder !== session;
}

for (const [name, end, settings] of [
  ["destroy, which deletes", destroy, { Behavior: "delete" }],
  ["destroy, which releases", destroy, { Behavior: "release" }],
  ["destroy with a lock-delay", destroy, { Behavior: "delete", LockDelay: "2s" }],
  ["expiry, which deletes", expire, { Behavior: "delete" }],
  ["expiry, which releases", expire, { Behavior: "release" }],
  [
    "revocation and a read",
    revokeAnd(({ gateway, key }) => gateway.get(key)),
    { Behavior: "delete" },
  ],
  [
    "revocation and a refused cas",
    revokeAnd(({ gateway, key }) => gateway.put(`${key}?cas=1`)),
    { Behavior: "delete" },
  ],
]) {
  const operate = async (fixture) => {
    await end(fixture);
    await until("the lock is released", () => isReaped(fixture), 10_000, 100);
  };
  test(`the end of a session by ${name}`, (t) =>
    checkGatewayWindows(t, { state: "held", settings, operate }));
}
