/**
 * The cluster, the keys and the rival writes for the operations of the server, the client and the
 * command line.
 */
import { test } from "node:test";
import { assembleWithTransport } from "../../epoxy-client/src/assemble.ts";
import { NothingHappened } from "../../epoxy-client/src/core/errors.ts";
import { virtualAgent, virtualClient, virtualRuntime } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, textOf, until } from "../support/virtual-cluster.ts";
import { virtualServer } from "../support/virtual-servers.ts";
import { checkWindows, steppingAgent, TOLD } from "./interleave.ts";

export const DAY_MS = 86_400_000;

const writesToKey = {
  put: (client, key) => client.put(key, "20"),
  "put if absent": (client, key) => client.put(key, "20", { ifAbsent: true }),
  "put with the lease": (client, key, lease) => client.put(key, "20", { lease }),
  "put with a TTL": (client, key) => client.put(key, "20", { ttlMs: DAY_MS }),
  "put of the same value": (client, key) => client.put(key, "1"),
  add: (client, key) => client.add(key, 300),
  delete: (client, key) => client.delete(key),
  "transaction that puts and deletes": (client, key) =>
    client.txn({
      commands: [
        { kind: "set", key, value: "20" },
        { kind: "delete", key },
      ],
    }),
};
const writesToLease = {
  "transaction that attaches a new key": (client, key, lease) =>
    client.txn({ commands: [{ kind: "set", key, value: "20", lease }] }),
  renewal: (client, _key, lease) => client.renewLease(lease),
  revocation: (client, _key, lease) => client.revokeLease(lease).then(() => true),
};

function rivalsOf(names) {
  const rival = (write, name) => (fixture, datacenter) =>
    write(fixture.clients[datacenter], fixture.prefix + name, fixture.lease).then(
      (response) => response !== false && response.results?.[0].ok !== false,
      (error) => (error instanceof NothingHappened ? false : Promise.reject(error)),
    );
  return Object.fromEntries([
    ...names.flatMap((name) =>
      Object.entries(writesToKey).map(([kind, write]) => [`${kind}: ${name}`, rival(write, name)]),
    ),
    ...Object.entries(writesToLease).map(([kind, write]) => [kind, rival(write, "from/new")]),
  ]);
}

/**
 * Declares the test of one operation. Each run begins with a lease for one key, and with `key`
 * attached to it, with the value 1. `prepare` continues from there. `targets` are the keys of the
 * rivals, and `inServer` adds the steps of the server. `clean` replaces `ttlMs` or `prepare` for
 * `prepareClean`.
 */
export function testWindows(
  name,
  { prepare, operate, targets = ["from/a"], inServer = false, ttlMs = DAY_MS, limits, clean },
) {
  test(name, async (t) => {
    let current = null;
    const { cluster, urls } = await start(t, limits, (store) =>
      inServer ? steppingStore(store, () => current) : store,
    );
    const clients = {
      1: virtualClient(t, { endpoints: [urls[1]] }),
      3: virtualClient(t, { endpoints: [urls[3]] }),
    };
    const operation = {
      prepareClean: clean && ((run) => operation.prepare(run, { ttlMs, prepare, ...clean })),
      async prepare(run, given = { ttlMs, prepare }) {
        const key = `${run.prefix}from/a`;
        const { lease } = await cluster
          .replica(1)
          .grantLease({ ttlMs: given.ttlMs, forKey: true, idempotencyKey: null, timeoutMs: 1_000 });
        await clients[1].put(key, "1", { lease });
        const connect = (given) => {
          const runtime = virtualRuntime(t);
          const { client, transport } = assembleWithTransport(
            { ...given, endpoints: [urls[1]] },
            { runtime, agent: steppingAgent(virtualAgent(runtime), run.step) },
          );
          return Object.assign(client, { transport });
        };
        current = { ...run, cluster, clients, connect, key, lease };
        await given.prepare?.({ ...current, client: clients[1] });
        return current;
      },
      async operate(fixture) {
        const client = fixture.connect();
        try {
          return await operate({ ...fixture, client });
        } catch (error) {
          if (error instanceof NothingHappened) return TOLD;
          throw error;
        } finally {
          // This waits for the requests in the background.
          await client.close();
        }
      },
      // LEASES L4, after a short lease has expired.
      settle: () => virtualClock.sleep(5_000 + (ttlMs < 60_000 ? ttlMs : 0)),
      async observe({ prefix, lease }) {
        const { entries } = await cluster.replica(2).list({
          prefix,
          after: null,
          limit: 1_000,
          delimiter: "",
          read: "local",
          timeoutMs: 1_000,
        });
        const state = {};
        for (const entry of entries) {
          const [folder, ...rest] = entry.key.slice(prefix.length).split("/");
          state[rest.join("/")] = { ...state[rest.join("/")], [folder]: describe(entry, lease) };
        }
        return state;
      },
    };
    t.diagnostic(`${await checkWindows(operation, rivalsOf(targets))} interleavings`);
  });
}

/**
 * Only datacenter 1 expires and sweeps leases, or another voter would finish the operation while it
 * is paused.
 */
async function start(t, limits, wrap) {
  // Without their loops, datacenters 2 and 3 record no progress, so an epoch change would take them
  // for stalled.
  const cluster = await formed(t, { limits: { leaseTurnMs: 0, stalledAfterMs: 0, ...limits } });
  const urls = {};
  for (const datacenter of [1, 2, 3]) {
    await cluster.process(datacenter).stop();
    const { replica, store } = await cluster.start(
      datacenter,
      datacenter === 1 ? { store: wrap } : { loops: "sync" },
    );
    await until("it serves", () => replica.report().problems.length === 0);
    urls[datacenter] = (
      await virtualServer(t, { replica, store, limits: cluster.limits, formats: cluster.formats })
    ).url;
  }
  await virtualClock.sleep(3_000);
  return { cluster, urls };
}

function describe(entry, lease) {
  return (
    textOf(entry) +
    (entry.lease === undefined
      ? ""
      : entry.lease === lease
        ? " with the lease"
        : " with another lease")
  );
}

/**
 * Pauses before and after each read of the store that names the keys or the lease of the present
 * run.
 */
function steppingStore(store, currentRun) {
  for (const method of ["read", "readShort", "recordIds", "leaseKeys"]) {
    const read = store[method];
    store[method] = async (...args) => {
      const run = currentRun();
      const named = JSON.stringify(args);
      if (run === null || !(named.includes(run.prefix) || named.includes(run.lease)))
        return read(...args);
      await run.step(`start of ${method}`);
      const found = await read(...args);
      await run.step(`end of ${method}`);
      return found;
    };
  }
  return store;
}
