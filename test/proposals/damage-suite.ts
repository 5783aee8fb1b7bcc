/**
 * Plants each kind of damage in the store of datacenter 3, behind the replica's back. It runs on
 * every kind of store.
 */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { Replica } from "../../proposals/api.ts";
import type { Store } from "../../proposals/ports.ts";
import { instanceId } from "../../protocol/ids.ts";
import { blankInstance, putInstance } from "../../protocol/instance.ts";
import { findLostVersions } from "../../server/changes/lost-history.ts";
import { bytes, kindOf, type MemoryCluster, set } from "../support/virtual-cluster.ts";

export type Damaged = {
  readonly cluster: MemoryCluster;
  readonly store: Store;
  until(what: string, holds: () => unknown): Promise<unknown>;
  /** These take the name of a record, such as `v:color`. */
  get(name: string): Promise<Buffer>;
  overwrite(name: string, bytes: Buffer): Promise<unknown>;
  remove(name: string): Promise<unknown>;
};

export const isMarked = (replica: Replica) => replica.report().problemCodes.includes("recordsLost");
export const LOST = { code: "notReady", message: /has lost records/ };

/** The differences of one whole pass, as "REPLICA KIND NAME". All members must take part. */
export async function differences(replica: Replica): Promise<string[]> {
  const found = [];
  for (let from = ""; from !== null; ) {
    const page = await replica.verifyPage({ from });
    assert.deepEqual(
      page.members.flatMap(({ unverified }) => unverified ?? []),
      [],
    );
    found.push(...page.differences.map(({ replica, kind, name }) => `${replica} ${kind} ${name}`));
    from = page.next;
  }
  return found.sort();
}

export async function writeEverywhere(
  cluster: MemoryCluster,
  ...commands: object[]
): Promise<void> {
  await cluster.replica(1).propose({ commands, idempotencyKey: null, timeoutMs: 30_000 });
  for (const at of [2, 3]) await cluster.replica(at).awaitAllWrites(30_000);
}

export async function takeLock(
  cluster: MemoryCluster,
  key: string,
  ttlMs = 600_000,
): Promise<string> {
  const { lease } = await cluster
    .replica(1)
    .grantLease({ ttlMs, idempotencyKey: null, timeoutMs: 30_000 });
  await writeEverywhere(cluster, {
    kind: "attach",
    key,
    value: bytes("holder"),
    lease,
    expect: null,
  });
  return lease;
}

const reserve = (key: string) => ({
  kind: "checkAndSet",
  key,
  expect: { kind: "oneOf", values: [null] },
  newValue: bytes("second"),
});

/** @param keepsNames whether the index still names a record that was removed */
export function damageSuite(
  start: (t: TestContext) => Promise<Damaged>,
  { keepsNames }: { readonly keepsNames: boolean },
): void {
  test("INTEGRITY 10: each kind of damage is named from every datacenter, and only a loss stops the replica", async (t) => {
    const { cluster, store, until, get, overwrite, remove } = await start(t);
    await writeEverywhere(
      cluster,
      ...["stale", "flipped", "garbage", "changed", "missing", "deleted"].map((key) =>
        set(key, "old"),
      ),
    );
    const lease = await takeLock(cluster, "lock");
    const old = await get("v:stale");
    await writeEverywhere(cluster, set("stale", "new"), { kind: "delete", key: "deleted" });
    assert.deepEqual(await differences(cluster.replica(1)), []);

    const flipped = await get("v:flipped");
    flipped[flipped.indexOf("old")] ^= 1;
    await overwrite("v:flipped", flipped);
    assert.deepEqual(await differences(cluster.replica(1)), ["3 corrupt kflipped"]);
    await until("the value is repaired", async () => (await get("v:flipped")).includes("old"));

    await overwrite("v:stale", old);
    await overwrite("v:garbage", Buffer.from("written by another application"));
    await store.transact((tx) => {
      for (const id of ["extra", "changed"])
        tx.put({ kind: "value", id, record: { value: bytes("planted"), version: 1 } });
    });
    const reported = [
      "3 corrupt kgarbage",
      "3 different kchanged",
      "3 extra kextra",
      "3 stale kstale",
    ];
    for (const at of [1, 3]) assert.deepEqual(await differences(cluster.replica(at)), reported);
    assert.deepEqual(cluster.replica(3).report().problems, []);

    for (const name of ["v:missing", "v:deleted", `l:${lease}`]) await remove(name);
    const all = [
      ...reported,
      "3 missing kdeleted",
      "3 missing kmissing",
      `3 missing l${lease}`,
    ].sort();
    for (const at of [1, 3]) assert.deepEqual(await differences(cluster.replica(at)), all);
    assert.deepEqual([1, 2, 3].map(cluster.replica).map(isMarked), [false, false, true]);
  });

  test("INTEGRITY 1: a scan finds a lost idempotency record, and the sweep a lost instance, which ends voting", async (t) => {
    const { cluster, store, until, remove } = await start(t);
    await cluster
      .replica(3)
      .propose({ commands: [set("k", "v")], idempotencyKey: "once", timeoutMs: 30_000 });
    await remove("r:once");
    await cluster.replica(3).scanStore();
    assert.match(
      cluster.replica(3).report().problems[0],
      /has lost records, so it serves no clients/,
    );

    cluster.isolate(3);
    await store.transact((tx) =>
      tx.put(putInstance(blankInstance(cluster.replica(3).report().epoch, instanceId(2, 1)))),
    );
    await remove("i:2.1");
    await until("it has stopped voting", () =>
      /nor votes/.test(cluster.replica(3).report().problems[0]),
    );
    await assert.rejects(cluster.replica(3).acceptLoss(), /must not vote again/);
  });

  test("INTEGRITY 5: a lost members key ends voting", async (t) => {
    const { cluster, store, until, remove } = await start(t);
    await remove("v:");
    await until(
      "the mark is stored",
      async () => (await store.read("loss", [""]))[0]?.suspendsVoting,
    );
    const request = {
      kind: "readIndex",
      epoch: cluster.replica(1).report().epoch,
      footprints: ["kk"],
    };
    const { replies } = await cluster
      .replica(3)
      .handle({ header: cluster.replica(1).header(3), requests: [request] });
    assert.match(replies[0].message, /nor votes/);
  });

  test("INTEGRITY 7: after a loss at every voter is accepted, a learner's snapshot matches its source", async (t) => {
    const { cluster, store, remove } = await start(t);
    const keys = Array.from({ length: 300 }, (_, i) => `key-${i}`);
    await writeEverywhere(
      cluster,
      ...keys.map((key) => set(key, "v")),
      { kind: "delete", key: "key-1" },
      { kind: "delete", key: "key-2" },
    );
    await takeLock(cluster, "lock");
    await store.moveNames(200);
    for (const key of ["key-0", "key-1", "key-2", "key-10", "key-11", "lock"])
      await remove(`v:${key}`);
    // A marked replica goes on executing, so it writes some of the lost records again.
    for (const key of ["key-2", "key-10"]) await cluster.propose(1, set(key, "again"));
    await differences(cluster.replica(1));
    await assert.rejects(cluster.replica(3).acceptLoss(), /dc-1 knows of no loss/);

    for (const at of [1, 2]) cluster.datacenter(at).disk.records.delete("v:key-0");
    await differences(cluster.replica(1));
    const last = await store.lastChange();
    assert.deepEqual(await cluster.replica(3).acceptLoss(), { unreachableLearners: [] });
    // The gap stops a watcher, but not a search.
    assert.equal(await store.changes(last, 1), null);
    const clock = { monotonicMs: () => 0 };
    const deps = { store, clock, limits: cluster.limits, replica: cluster.replica(3) };
    const lost = new Set((await findLostVersions(deps, undefined)).versions.map(({ key }) => key));
    for (const key of ["key-0", "key-1", "key-11", "lock"]) assert.ok(lost.has(key), key);
    assert.ok(!lost.has("key-3"));
    await assert.rejects(cluster.replica(1).acceptLoss(), /dc-3 knows of no loss/);
    await cluster.replica(3).scanStore();
    assert.deepEqual(
      [await cluster.read(3, "key-0"), await cluster.read(3, "key-10")],
      [null, "again"],
    );
    assert.equal(await cluster.replica(3).acceptLoss(), false);

    cluster.disableAutoLearn();
    const url = "http://site-4.test";
    const { incarnation } = await cluster.replica(3).healthCheck(url);
    const member = {
      id: 4,
      name: "dc-4",
      peerUrl: url,
      apiUrl: url,
      voter: false,
      incarnation,
      leaving: false,
    };
    await cluster
      .replica(3)
      .changeMembers((now) => ({ ...now, nextId: 5, members: [...now.members, member] }), 30_000);
    await cluster.replica(3).requestLearning({ id: 4, url, learnId: "learn", sources: [3] });
    await assert.rejects(
      cluster.replica(4).learnPage({ source: 1, cursor: "" }),
      /has lost records/,
    );
    for (let page = { cursor: "", done: false }; !page.done; assert.equal(page.problem, undefined))
      page = await cluster.replica(4).learnPage({ source: 3, cursor: page.cursor });
    assert.equal(await cluster.local(4, "key-299"), "v");
  });

  test("LEASES 11b: a lost lease frees no lock, although older peers cannot vouch for it", async (t) => {
    const { cluster, store, until, remove } = await start(t);
    cluster.intercept(({ request }) => (request.kind === "inspect" ? "refused" : "deliver"));
    const lease = await takeLock(cluster, "lock");
    await remove(`l:${lease}`);
    // A new process reads all leases at once.
    await cluster.start(3, { name: "second", store: () => store });
    await until("it has noticed", () => isMarked(cluster.replica(3)));
    assert.equal(await cluster.read(1, "lock"), "holder");
  });

  test("the revocation of a lease whose key is lost ends, and finds the loss", async (t) => {
    const { cluster, remove } = await start(t);
    const lease = await takeLock(cluster, "lock");
    await remove("v:lock");
    await assert.rejects(cluster.replica(3).endLease({ lease, timeoutMs: 30_000 }), {
      code: "outcomeUnknown",
    });
    assert.ok(isMarked(cluster.replica(3)));
  });

  test("INTEGRITY 5a: a marked voter lets the others look for the same loss", async (t) => {
    const { cluster, until, remove } = await start(t);
    await writeEverywhere(cluster, set("k", "v"));
    await remove("v:k");
    cluster.datacenter(1).disk.records.delete("v:k");
    await cluster.replica(1).scanStore();
    await until("it has noticed", () => isMarked(cluster.replica(3)));
  });

  if (!keepsNames) {
    test("INTEGRITY 2: the rows are counted although the comparison is off", async (t) => {
      const { cluster, store, until, remove } = await start(t);
      await writeEverywhere(cluster, set("name", "first"));
      cluster.limits.rowCountCheckMs = 50;
      await remove("v:name");
      const { replica } = await cluster.start(3, {
        name: "second",
        store: () => store,
        verifyIntervalMs: 0,
      });
      await until("the count has found the loss", () => isMarked(replica));
    });
    return;
  }

  test("INTEGRITY 4: the batch that replaces a lost record stores the mark itself", async (t) => {
    const { cluster, store, remove } = await start(t);
    await writeEverywhere(cluster, set("name", "first"));
    await remove("v:name");
    const marks = [];
    // This read precedes the transaction with which the process stores its proof.
    store.integrity.onLoss(() => marks.push(store.read("loss", [""])));
    cluster.isolate(3);
    store.dropCache();
    await store.transact((tx) => {
      tx.put({ kind: "value", id: "name", record: { value: bytes("second"), version: 1 } });
      tx.append(null);
    });
    assert.deepEqual(await marks[0], [{ suspendsVoting: false, names: [] }]);
  });

  test("INTEGRITY 2: a lost key is never read as absent", async (t) => {
    const { cluster, remove } = await start(t);
    await writeEverywhere(cluster, set("name", "first"));
    await remove("v:name");
    await assert.rejects(cluster.read(3, "name"), LOST);
    assert.ok(isMarked(cluster.replica(3)));
  });

  test("INTEGRITY 2: a lost name is not reserved twice, although the write replaces its record", async (t) => {
    const { cluster, store, remove } = await start(t);
    await writeEverywhere(cluster, set("name", "first"));
    await store.moveNames(2);
    await remove("v:name");
    await assert.rejects(cluster.propose(3, reserve("name")), { code: "outcomeUnknown" });
    await assert.rejects(cluster.local(3, "name"), LOST);
    assert.equal(
      kindOf((await cluster.propose(1, reserve("name"))).outcome),
      "expectedValueDoesNotMatch",
    );
  });
}
