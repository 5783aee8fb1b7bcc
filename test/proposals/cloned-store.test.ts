/**
 * PROPOSAL 56a. Datacenter 4 is a clone of datacenter 3 at another address, and both start before
 * either has written.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { copyMemoryDisk } from "../support/storage-copy.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, formed, set, until } from "../support/virtual-cluster.ts";

const CLONED = /cloned or rolled back.*nor votes\. Stop every other copy/;

async function cloned(t) {
  const cluster = await formed(t, { datacenters: 4, voters: 3 });
  for (const each of [3, 4]) await cluster.process(each).stop();
  cluster.datacenter(4).disk = copyMemoryDisk(cluster.datacenter(3).disk);
  // With level counters, the voters' check of the storage cannot tell the copies apart.
  const level = cluster.datacenter(3).disk.counter;
  for (const each of [3, 4])
    await cluster.start(each, { store: (store) => ({ ...store, counter: () => level }) });
  await until("both serve", () =>
    [3, 4].every((each) => cluster.replica(each).report().problems.length === 0),
  );
  return cluster;
}

for (const [when, timeoutMs] of [
  ["while its client waits", 10_000],
  ["after its client's timeout", 20],
])
  test(`an owner whose instance commits with another payload ${when} acknowledges nothing and stops voting (56a)`, async (t) => {
    const cluster = await cloned(t);
    cluster.intercept(({ request }) =>
      request.kind === "preAccept" && JSON.stringify(request.payload).includes("clone")
        ? 100
        : "deliver",
    );
    const writes = [
      cluster.propose(3, set("original", "x")),
      cluster.propose(4, set("clone", "x"), timeoutMs),
    ];
    assert.deepEqual(await Promise.all(writes.map(codeOf)), ["none", "outcomeUnknown"]);
    await virtualClock.sleep(1_000);
    cluster.replica(4).verifyStorage();
    await virtualClock.sleep(2_000);
    await assert.rejects(cluster.propose(4, set("later", "x")), {
      code: "notReady",
      message: CLONED,
    });
    assert.match(cluster.replica(4).report().problems[1], /cloned or rolled back.*rejoin/);
    assert.deepEqual(cluster.replica(4).report().problemCodes, [
      "recordsLost",
      "storageUnverified",
    ]);
    await cluster.process(4).kill();
    assert.match((await cluster.start(4)).replica.report().problems[0], CLONED);
    assert.deepEqual(
      [await cluster.read(1, "original"), await cluster.read(1, "clone")],
      ["x", null],
    );
  });
