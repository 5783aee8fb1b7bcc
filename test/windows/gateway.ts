/** The gateways, the sessions and the rival writes for the operations of the Consul gateway. */
import { itemOf, LOCKS, lockOf, SESSIONS } from "../../consul/rules/records.ts";
import { consulCluster, op, sleep } from "../consul/virtual-gateways.ts";
import { virtualClient } from "../support/clients.ts";
import { checkWindows } from "./interleave.ts";

const consulWrites = {
  set: ({ key }) => ["PUT", `kv/${key}`, "rival"],
  "set of the same value": ({ key }) => ["PUT", `kv/${key}`, "first"],
  cas: ({ key, index }) => ["PUT", `kv/${key}?cas=${index}`, "rival"],
  "cas=0": ({ key }) => ["PUT", `kv/${key}?cas=0`, "rival"],
  "acquire by the session": ({ key, session }) => ["PUT", `kv/${key}?acquire=${session}`, "rival"],
  "acquire by another session": ({ key, other }) => ["PUT", `kv/${key}?acquire=${other}`, "rival"],
  "acquire of a new key": ({ second, session }) => [
    "PUT",
    `kv/${second}?acquire=${session}`,
    "rival",
  ],
  release: ({ key, session }) => ["PUT", `kv/${key}?release=${session}`, "rival"],
  delete: ({ key }) => ["DELETE", `kv/${key}`],
  "delete with cas": ({ key, index }) => ["DELETE", `kv/${key}?cas=${index}`],
  "recursive delete": ({ prefix }) => ["DELETE", `kv/${prefix}?recurse`],
  transaction: ({ key, second }) => [
    "PUT",
    "txn",
    [op("set", key, "rival"), op("set", second, "rival")],
  ],
  renewal: ({ session }) => ["PUT", `session/renew/${session}`],
  destroy: ({ session }) => ["PUT", `session/destroy/${session}`],
};
const nativeWrites = {
  "native put": (client, { key }) => client.put(key, "rival"),
  "native put with a TTL": (client, { key }) => client.put(key, "rival", { ttlMs: 3_600_000 }),
  "native delete": (client, { key }) => client.delete(key),
  "revocation of the session's lease": (client, { session }) =>
    client.revokeLease(session.replaceAll("-", "")),
};

/** Sends a request, and returns its response without ids and indexes. */
export async function outcomeOf(gateway, method, path, body) {
  const { status, json } = await gateway.send(method, `/v1/${path}`, body);
  const values = json?.Results?.map(({ KV }) => KV.Value) ?? "";
  return `${status} ${typeof json === "boolean" ? json : values}`;
}

/**
 * A Consul client first looks the session up. If that has ended, only an order in which the write
 * follows the end can explain the run.
 */
const consulRival = (requestOf) => async (fixture, datacenter) => {
  const gateway = fixture.gateways[datacenter];
  fixture.isRivalRunning = true;
  const { json } = await gateway.send("GET", `/v1/session/info/${fixture.session}`);
  const outcome = await outcomeOf(gateway, ...requestOf(fixture));
  fixture.isRivalRunning = false;
  return `${outcome} ${json.length === 0 ? "after" : "before"} the session's end`;
};
const nativeRival = (write) => (fixture, datacenter) =>
  write(fixture.clients[datacenter], fixture).then(() => true);
const rivals = Object.fromEntries([
  ...Object.entries(consulWrites).map(([name, requestOf]) => [name, consulRival(requestOf)]),
  ...Object.entries(nativeWrites).map(([name, write]) => [name, nativeRival(write)]),
]);

/**
 * Checks one operation. Each run has a session with these settings, and a `key` that is `absent`,
 * `free`, or `held` by that session. The key `second` is absent.
 */
export async function checkGatewayWindows(
  t,
  { state, settings = { Behavior: "delete" }, operate },
) {
  const { cluster, gatewayAt, urlOf } = await consulCluster(t);
  Object.assign(cluster.limits, { leaseTtlMsMin: 1, leaseGraceMs: 0, leaseTurnMs: 0 });
  const gateway = await gatewayAt(1);
  const gateways = { 1: await gatewayAt(1), 3: await gatewayAt(3) };
  const clients = {
    1: virtualClient(t, { endpoints: [urlOf(1)] }),
    3: virtualClient(t, { endpoints: [urlOf(3)] }),
  };
  const other = await gateway.session({ TTL: "1h" });
  const stored = async (key) =>
    (await clients[1].get(key, { read: "local" })) ?? { key, value: null };
  let current = null;
  const isOfRun = (text) =>
    current !== null &&
    [current.prefix, current.session, "/v1/leases"].some((part) => text.includes(part));
  gateway.beforeEach(
    (text, { method, url }) =>
      isOfRun(decodeURIComponent(text)) && current.step(`${method} ${new URL(url).pathname}`),
  );
  // The reapers of the other gateways wait, or they would take the operation's steps in its place.
  for (const each of Object.values(gateways))
    each.beforeEach((text) => isOfRun(text) && !current.isRivalRunning && current.operated);
  const operation = {
    async prepare(run) {
      const key = `${run.prefix}key`;
      const second = `${run.prefix}second`;
      const session = await gateway.session({ TTL: "1h", ...settings });
      if (state !== "absent")
        await gateway.put(state === "held" ? `${key}?acquire=${session}` : key, "first");
      const { index } = await gateway.get(`${key}?stale`);
      return {
        ...run,
        cluster,
        gateway,
        gateways,
        clients,
        stored,
        key,
        second,
        session,
        other,
        index,
      };
    },
    operate(fixture) {
      current = fixture;
      fixture.operated = operate(fixture).finally(() => (current = null));
      return fixture.operated;
    },
    // A round of the reapers, and the lock-delay if there is one.
    settle: () => sleep(settings.LockDelay === undefined ? 1_000 : 6_000),
    // It reads natively, because a read through a gateway would complete a release that the
    // operation has left undone.
    async observe({ key, second, session }) {
      const nameOf = (id) =>
        id && ({ [session]: "the session", [other]: "another session" }[id] ?? "a lease");
      const describe = async (name) => {
        const item = itemOf(await stored(name));
        const lock = lockOf(await stored(LOCKS + name));
        const value = item && Buffer.from(item.value).toString();
        return {
          value,
          lockIndex: item?.lockIndex,
          holder: nameOf(item?.session),
          lock: nameOf(lock?.session),
        };
      };
      return {
        key: await describe(key),
        second: await describe(second),
        session: (await stored(SESSIONS + session)).value !== null,
      };
    },
  };
  t.diagnostic(`${await checkWindows(operation, rivals)} interleavings`);
}
