/**
 * A decided instance executes whatever it replaces. The limits are scaled down here;
 * test/limits/limits.test.ts has real sizes.
 */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { deletionsOf, withDeleted } from "../../proposals/execution/deleted.ts";
import { withPrevious } from "../../proposals/execution/previous.ts";
import type { Store, Transaction } from "../../proposals/ports.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Change, Command, Key, LeaseId, View } from "../../protocol/types.ts";
import { changeWeight } from "../../protocol/wire/weight.ts";
import { createLimits } from "../../sim/limits.ts";
import { recordName } from "../../store/keys.ts";
import { createChecksumCodec } from "../../store/record-codec.ts";
import { formed, type MemoryCluster, set, until } from "../support/virtual-cluster.ts";
import { id, put } from "./store-harness.ts";

const VALUE_BYTES = 10_000;
/** The budget holds the previous values of 25 keys, but not of 30. */
const ENCODED_BYTES_MAX = 256 * 1024;
const keys = Array.from({ length: 30 }, (_, i) => `blob/${i}` as Key);
const deleteOf = (key: Key): Command => ({ kind: "delete", key });
const proposeAll = (cluster: MemoryCluster, commands: readonly Command[]) =>
  cluster.replica(1).propose({ commands, idempotencyKey: null, timeoutMs: 30_000 });

/** A cluster whose keys belong to one lease. */
async function filled(
  t: TestContext,
  datacenters: number,
): Promise<{ cluster: MemoryCluster; lease: LeaseId }> {
  const cluster = await formed(t, { datacenters, limits: { encodedBytesMax: ENCODED_BYTES_MAX } });
  const { lease } = await cluster
    .replica(1)
    .grantLease({ ttlMs: fixedLimits.leaseTtlMsMax, idempotencyKey: null, timeoutMs: 30_000 });
  for (const key of keys)
    await cluster.propose(1, {
      kind: "attach",
      key,
      lease,
      expect: null,
      value: new Uint8Array(VALUE_BYTES),
    });
  return { cluster, lease };
}

async function changesOfKeys(store: Store, after: string): Promise<Change[]> {
  const { changes } = (await store.changes(after, 1_000)) ?? assert.fail("the changes are kept");
  return changes
    .map(({ change }) => change)
    .filter(({ writes }) => writes.some(({ kind }) => kind === "value"));
}

const replacements: Record<string, (cluster: MemoryCluster, lease: LeaseId) => Promise<unknown>> = {
  "a proposal of deletes": (cluster) => proposeAll(cluster, keys.map(deleteOf)),
  "a transaction of short values": (cluster) =>
    cluster.propose(1, {
      kind: "txn",
      checks: [],
      commands: keys.map((key) => ({ kind: "set", key, value: new Uint8Array(1) })),
    }),
  "a batch of single deletes": (cluster) =>
    Promise.all(keys.map((key) => cluster.propose(1, deleteOf(key)))),
  "a lease revocation": (cluster, lease) =>
    cluster.replica(1).endLease({ lease, timeoutMs: 30_000 }),
};

for (const [name, replace] of Object.entries(replacements))
  test(`${name} executes although its previous values do not fit into a change`, async (t) => {
    const { cluster, lease } = await filled(t, 1);
    await cluster.replica(1).keepPrevious();
    const { store } = cluster.process(1);
    const from = await store.lastChange();
    await replace(cluster, lease);
    for (const state of await store.read("value", keys)) assert.equal(state?.version, 2);
    await cluster.propose(1, set("new", "value"));
    const previous = (await changesOfKeys(store, from)).map((change) => change.previous);
    assert.deepEqual(
      previous,
      [undefined, [{ value: null, version: 0 }]],
      "omitted, and then an absent key",
    );
  });

test("previous values that fit into a change are all kept", async (t) => {
  const { cluster } = await filled(t, 1);
  await cluster.replica(1).keepPrevious();
  const { store } = cluster.process(1);
  const from = await store.lastChange();
  await proposeAll(cluster, keys.slice(0, 25).map(deleteOf));
  const [change] = await changesOfKeys(store, from);
  assert.deepEqual(
    change?.previous,
    Array(25).fill({ value: new Uint8Array(VALUE_BYTES), version: 1 }),
  );
});

test("the changes of a component share one bound, and a small one keeps its previous values after a large one", () => {
  const limits = createLimits({ encodedBytesMax: ENCODED_BYTES_MAX });
  const before = { get: () => ({ value: new Uint8Array(VALUE_BYTES), version: 1 }) } as View;
  const component: Change[] = [
    { instance: id(1, 1), writes: keys.slice(0, 15).map((key) => put(key, null, 2)) },
    { instance: id(2, 1), writes: keys.slice(15).map((key) => put(key, null, 2)) },
    { instance: id(3, 1), writes: [put("blob/29", "again", 3)] },
  ];
  const [first, second, third] = withPrevious(before, component, limits);
  assert.equal(first?.previous?.length, 15);
  assert.equal(second?.previous, undefined);
  assert.deepEqual(third?.previous, [{ value: null, version: 2 }]);
});

test("the deleted values of a component come before its overwritten ones, and are stored once", () => {
  const limits = createLimits({ encodedBytesMax: ENCODED_BYTES_MAX });
  const before = {
    get: (kind) => (kind === "value" ? { value: new Uint8Array(VALUE_BYTES), version: 1 } : null),
  } as View;
  const component: Change[] = [
    { instance: id(1, 1), writes: keys.slice(0, 15).map((key) => put(key, "new", 2)) },
    { instance: id(2, 1), writes: keys.slice(15).map((key) => put(key, null, 2)) },
  ];
  const [overwrites, deletes] = withPrevious(
    before,
    withDeleted(before, component, 0, limits),
    limits,
  );
  assert.deepEqual([overwrites.previous, deletes.previous.length], [undefined, 15]);
  assert.deepEqual(
    deletionsOf(deletes).map(({ value }) => value?.length),
    Array(15).fill(VALUE_BYTES),
  );
  assert.ok(changeWeight(deletes) < 16 * VALUE_BYTES);
});

test("the weight of a change is at least its stored size", async (t) => {
  const { cluster, lease } = await filled(t, 1);
  await cluster.replica(1).keepPrevious();
  await cluster.propose(1, {
    kind: "attach",
    key: "empty" as Key,
    lease,
    expect: null,
    value: new Uint8Array(0),
  });
  const commands = Array<Command>(fixedLimits.commandsMax).fill({
    kind: "get",
    key: "empty" as Key,
  });
  await cluster
    .replica(1)
    .propose({ commands, idempotencyKey: "results with leases", timeoutMs: 30_000 });
  await cluster.replica(1).endLease({ lease, timeoutMs: 30_000 });
  const { changes } =
    (await cluster.process(1).store.changes("", 1_000)) ?? assert.fail("the changes are kept");
  assert.ok(changes.some(({ change }) => change.writes.some(({ kind }) => kind === "idempotency")));
  for (const { change } of changes)
    assert.ok(changeWeight(change) >= createChecksumCodec(cluster).encodeChange(change).length);
});

test("a backlog is executed in transactions that its previous values do not inflate", async (t) => {
  const { cluster } = await filled(t, 3);
  cluster.limits.transactionBytesMax = 3 * VALUE_BYTES;
  await until(
    "datacenter 3 has all keys",
    async () => (await cluster.local(3, "blob/29")) !== null,
  );
  await cluster.replica(3).keepPrevious();
  await cluster.process(3).stop();
  for (const key of keys) await cluster.propose(1, deleteOf(key));
  const counts = new Map<Transaction, number>();
  await cluster.start(3, {
    store: onAppend((tx, change) =>
      counts.set(tx, (counts.get(tx) ?? 0) + (change.previous?.length ?? 0)),
    ),
  });
  await until(
    "datacenter 3 has caught up",
    async () => (await cluster.local(3, "blob/29").catch(() => "")) === null,
  );
  const most = Math.max(...counts.values());
  assert.ok(most >= 1 && most <= 6, `${most} previous values in one transaction`);
});

test("a replica that a build without the bound left crashing executes the instance after the upgrade", async (t) => {
  const { cluster } = await filled(t, 3);
  await until(
    "datacenter 3 has all keys",
    async () => (await cluster.local(3, "blob/29")) !== null,
  );
  await cluster.replica(3).keepPrevious();
  await cluster.process(3).stop();
  // That build attached all previous values, and failed to encode the change.
  const previous = keys.map(() => ({ value: new Uint8Array(VALUE_BYTES), version: 1 }));
  const old = await cluster.start(3, {
    store: onAppend(
      (_, change) =>
        change.writes.length === keys.length &&
        createChecksumCodec(cluster).encodeChange({ ...change, previous }),
    ),
  });
  await proposeAll(cluster, keys.map(deleteOf));
  await until("datacenter 3 crashes", () => old.fatal.length > 0);
  await old.stop();
  assert.match(String(old.fatal.splice(0)[0]), /the message is too long/);

  await cluster.start(3);
  await until(
    "datacenter 3 has executed the deletes",
    async () => (await cluster.local(3, "blob/0").catch(() => "")) === null,
  );
  await cluster.propose(3, set("after", "the upgrade"));
  assert.equal(await cluster.read(1, "after"), "the upgrade");
});

test("a corrupt record of the watch for previous values does not stop execution for good", async (t) => {
  const cluster = await formed(t);
  await cluster.replica(3).keepPrevious();
  await cluster.process(3).stop();
  const bytes =
    cluster.datacenter(3).disk.records.get(recordName("previous", "")) ??
    assert.fail("the record exists");
  bytes[bytes.length - 1] = (bytes.at(-1) as number) ^ 1;
  const { errors, replica } = await cluster.start(3);
  await cluster.propose(1, set("a", "1"));
  await until(
    "datacenter 3 has executed the write",
    async () => (await cluster.local(3, "a").catch(() => null)) === "1",
  );
  await until("datacenter 3 serves", () => replica.report().problems.length === 0);
  assert.match(errors.join(), /corrupt/);
});

/** Wraps a store, so that `observe` sees each change that a transaction appends. */
function onAppend(observe: (tx: Transaction, change: Change) => unknown): (store: Store) => Store {
  const observed = (tx: Transaction): Transaction => ({
    ...tx,
    append(change) {
      if (change !== null) observe(tx, change);
      tx.append(change);
    },
  });
  return (store) => ({
    ...store,
    transact: (step, options) => store.transact((tx) => step(observed(tx)), options),
  });
}
