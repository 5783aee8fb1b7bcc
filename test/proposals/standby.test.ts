/** Which server of a replica stores the progress and prunes (LATENCY 78 to 78b). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { frontierSlot } from "../../protocol/frontier.ts";
import { instanceId, instanceName, slotOf } from "../../protocol/ids.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set, until } from "../support/virtual-cluster.ts";

const KEEP_MS = 4_000;
const kindOf = ({ kind, record }) => (kind === "instance" && record === null ? "deletion" : kind);

/** `written` has the kinds of writes that the server attempts. Those in `refused` fail. */
async function startServer(cluster, datacenter, name, hasPeerPort) {
  const spied = { written: new Set(), refused: new Set(), instancesRead: new Set() };
  const spy = (tx) => ({
    ...tx,
    put(write) {
      if (spied.refused.has(kindOf(write))) throw new Error("the test refuses this write");
      spied.written.add(kindOf(write));
      tx.put(write);
    },
  });
  const noting = (read) => (kind, ids) => {
    if (kind === "instance") for (const id of ids) spied.instancesRead.add(id);
    return read(kind, ids);
  };
  const process = await cluster.start(datacenter, {
    name: `server ${name}`,
    hasPeerPort,
    store: (store) => ({
      ...store,
      read: noting(store.read),
      readCached: noting(store.readCached),
      transact: (step, options) => store.transact((tx) => step(spy(tx)), options),
    }),
  });
  return { ...process, ...spied };
}

/** The last datacenter has the servers. Datacenter 1 takes the writes, at its first server. */
async function withServers(t, { datacenters = 1, names = ["a", "b"], getsPeers = true, limits }) {
  const cluster = await formed(t, { datacenters, limits: { keepDecidedMs: KEEP_MS, ...limits } });
  await cluster.process(datacenters).stop();
  const servers = [];
  for (const name of names)
    servers.push(await startServer(cluster, datacenters, name, getsPeers && name === "a"));
  await virtualClock.sleep(2 * cluster.limits.idleAfterMs);
  const { store } = servers.at(-1);
  let written = 0;
  return {
    cluster,
    servers,
    /** @returns the slot of the last write */
    async writeFor(ms, everyMs = 200) {
      for (const endMs = virtualClock.monotonicMs() + ms; ; await virtualClock.sleep(everyMs)) {
        const { instance } = await cluster.propose(1, set("key", `${++written}`));
        if (virtualClock.monotonicMs() >= endMs) return slotOf(instance);
      }
    },
    isKept: async (slot) => (await store.read("instance", [nameOf(slot)]))[0] !== null,
    storedSlot: async () => frontierSlot((await store.read("progress", [""]))[0].executed, 1),
  };
}

const nameOf = (slot) => instanceName(instanceId(1, slot));
const dutiesOf = ({ written }) => ["progress", "deletion"].filter((kind) => written.has(kind));

for (const [work, datacenters] of [
  ["writes", 1],
  ["votes", 2],
])
  test(`78: a standby leaves the progress and pruning to the server that gets ${work}`, async (t) => {
    const { servers, writeFor, storedSlot } = await withServers(t, { datacenters, limits: {} });
    const first = await writeFor(0);
    await virtualClock.sleep(300);
    assert.equal(await storedSlot(), first, "the server that has the work stores it at once");
    await writeFor(2_000);
    for (const { written } of servers) written.clear();
    await writeFor(3 * KEEP_MS);
    assert.deepEqual(servers.map(dutiesOf), [["progress", "deletion"], []]);
  });

test("78: the only server of a replica stores what it has fetched at once", async (t) => {
  const setting = { datacenters: 3, names: ["a"], getsPeers: false };
  const { cluster, writeFor, storedSlot } = await withServers(t, setting);
  const slot = await writeFor(0);
  await until("the write is fetched", async () => (await cluster.local(3, "key")) !== null);
  await virtualClock.sleep(300);
  assert.equal(await storedSlot(), slot);
});

test("78a: a replica that only fetches advances its progress and prunes", async (t) => {
  const setting = { datacenters: 3, getsPeers: false };
  const { writeFor, storedSlot, isKept } = await withServers(t, setting);
  const slot = await writeFor(1_000);
  await until("the progress is stored", async () => (await storedSlot()) >= slot, 4_000);
  await until("the log is pruned", async () => !(await isKept(slot)), 3 * KEEP_MS);
});

test("78b: a standby prunes if the server that has the work prunes nothing", async (t) => {
  const { servers, writeFor, isKept } = await withServers(t, {});
  servers[0].refused.add("deletion");
  const slot = await writeFor(2_000);
  servers[1].written.clear();
  await writeFor(3 * KEEP_MS);
  assert.equal(await isKept(slot), false);
  assert.deepEqual(dutiesOf(servers[1]), ["deletion"]);
});

for (const isFull of [false, true])
  test(`78b: the standbys of ${isFull ? "a full store" : "an idle cluster"} prune without delay`, async (t) => {
    const keepDecidedMs = 24_000;
    const { cluster, writeFor, isKept } = await withServers(t, { limits: { keepDecidedMs } });
    const slot = await writeFor(1_000);
    const { disk } = cluster.datacenter(1);
    if (isFull) disk.capacityBytes = disk.recordsBytes + disk.changesBytes - 1;
    await virtualClock.sleep(keepDecidedMs);
    assert.equal(await isKept(slot), true);
    await virtualClock.sleep(keepDecidedMs / 8 + 2_000);
    assert.equal(await isKept(slot), false);
  });

test("78b: after a takeover, a server deletes at once, and skips what the other has pruned", async (t) => {
  const limits = { pruneGapMax: 32, prunePage: 4 };
  const { servers, writeFor, isKept } = await withServers(t, { limits });
  const [active, standby] = servers;
  // Both prune while the cluster is idle, so the standby has cursors.
  await writeFor(0);
  await virtualClock.sleep(2 * KEEP_MS);
  const prunedLongAgo = await writeFor(2_000, 50);
  await writeFor(6_000, 50);
  const dueNext = await writeFor(0);
  await writeFor(KEEP_MS - 1_000, 50);
  await active.stop();
  assert.equal(await isKept(dueNext), true);
  standby.instancesRead.clear();
  await writeFor(KEEP_MS - 500, 50);
  assert.equal(await isKept(dueNext), false);
  assert.equal(standby.instancesRead.has(nameOf(prunedLongAgo)), false);
});
