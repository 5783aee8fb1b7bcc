/**
 * The part of the contract about data derived from records: open instances, names, changes, the
 * digest.
 */

import assert from "node:assert/strict";
import { clearChanges } from "../../proposals/membership/clear-changes.ts";
import { allocateTransferId } from "../../proposals/membership/transfer-state.ts";
import { RECEIVING_SNAPSHOT } from "../../protocol/chain.ts";
import { instanceName } from "../../protocol/ids.ts";
import type { Change, Key, KeyState, LeaseId, Write } from "../../protocol/types.ts";
import { recordExamples } from "../support/wire-examples.ts";
import {
  type CheckFn,
  completeLiveIndex,
  id,
  instance,
  progress,
  put,
  putAll,
} from "./store-harness.ts";

export function derivedTests(check: CheckFn): void {
  check("lists the instances above the executed prefix in id order", async ({ open }) => {
    const store = await open();
    await store.transact(
      putAll(instance(2, 1), instance(1, 300), instance(1, 2), instance(8191, 2 ** 40 - 1)),
    );
    await store.transact(putAll(instance(1, 2), instance(1, 1)));
    const all = [id(1, 1), id(1, 2), id(1, 300), id(2, 1), id(8191, 2 ** 40 - 1)];
    assert.deepEqual(await store.openInstances(null, 10), all);
    assert.deepEqual(await store.openInstances(id(1, 2), 2), [id(1, 300), id(2, 1)]);
    await store.transact(putAll({ kind: "instance", id: instanceName(id(2, 1)), record: null }));
    assert.deepEqual(await store.openInstances(id(1, 2), 2), [id(1, 300), id(8191, 2 ** 40 - 1)]);
    await store.transact(
      putAll(
        progress([
          [1, 2],
          [8191, 5],
        ]),
      ),
    );
    assert.deepEqual(await store.openInstances(null, 10), [id(1, 300), id(8191, 2 ** 40 - 1)]);
    await store.transact(putAll(instance(1, 2)));
    assert.deepEqual(
      await store.openInstances(null, 10),
      [id(1, 300), id(8191, 2 ** 40 - 1)],
      "an update does not open it again",
    );
  });

  check("lists the names of replicated records by prefix, in pages", async ({ open }) => {
    const store = await open();
    await store.transact(
      putAll(put("b", "1", 1), put("a", "1", 1), put("a\xff", "1", 1), put("", "1", 1)),
    );
    await store.transact(putAll({ kind: "bucket", id: "5.7", record: { closed: true } }));
    const all = await store.stateNames({ prefix: "", after: null, limit: 10 });
    assert.deepEqual(all, ["b5.7", "k", "ka", "ka\xff", "kb"]);
    assert.deepEqual(await store.stateNames({ prefix: "ka", after: null, limit: 10 }), [
      "ka",
      "ka\xff",
    ]);
    assert.deepEqual(await store.stateNames({ prefix: "k", after: "ka", limit: 1 }), ["ka\xff"]);
    assert.deepEqual(await store.stateNames({ prefix: "k", after: "b5.7", limit: 1 }), ["k"]);
    await store.transact(putAll({ kind: "value", id: "a", record: null }, put("b", null, 2)));
    assert.deepEqual(await store.stateNames({ prefix: "ka", after: null, limit: 10 }), ["ka\xff"]);
    assert.deepEqual(
      await store.stateNames({ prefix: "kb", after: null, limit: 10 }),
      ["kb"],
      "a deleted key keeps its version",
    );
  });

  check(
    "returns changes in order and in pages, and null for a position that is not retained",
    async ({ open }) => {
      const store = await open({ changesMax: 5 });
      assert.equal(await store.lastChange(), "0-0");
      assert.equal(await store.oldestChange(), null);
      assert.deepEqual(await store.changes("", 10), { changes: [] });
      assert.deepEqual(await store.changes("0-0", 10), { changes: [] });
      const change = (position: number): Change => ({
        instance: id(1, position),
        writes: [put("a", `${position}`, position)],
      });
      await store.transact((tx) => {
        tx.append(change(1));
        tx.append(change(2));
        tx.append(change(3));
      });
      const page = await store.changes("", 2);
      assert.deepEqual(
        page?.changes.map((entry) => entry.change.instance),
        [id(1, 1), id(1, 2)],
      );
      const next = await store.changes(page?.changes[1]?.position ?? "", 10);
      assert.deepEqual(
        next?.changes.map((entry) => entry.change),
        [change(3)],
      );
      assert.equal(await store.lastChange(), "0-3");
      assert.deepEqual(await store.changes("0-3", 10), { changes: [] });
      assert.equal(
        await store.changes("0-4", 10),
        null,
        "a position that was never given: the storage was rolled back",
      );
      for (let i = 4; i <= 600; i++) void store.transact((tx) => tx.append(change(i)));
      await store.transact((tx) => tx.append(change(601)));
      assert.equal(await store.changes("", 10), null);
      assert.equal(await store.changes("0-3", 10), null);
      assert.equal((await store.changes("0-600", 10))?.changes.length, 1);
    },
  );

  check(
    "the stream of changes cannot be followed over a state that was replaced",
    async ({ open }) => {
      const store = await open();
      const change = (position: number): Change => ({ instance: id(1, position), writes: [] });
      for (const entry of [change(1), change(2), null, change(3)])
        await store.transact((tx) => tx.append(entry));
      const positions = async (after: string) =>
        (await store.changes(after, 10))?.changes.map(({ position }) => position) ?? null;
      assert.equal(await positions("0-2"), null);
      assert.deepEqual(await positions("0-3"), ["0-4"]);
    },
  );

  check(
    "only the current snapshot transfer clears the stream, whose oldest change is then the first after it",
    async ({ open }) => {
      const store = await open();
      const append = (slot: number) =>
        store.transact((tx) => tx.append({ instance: id(1, slot), writes: [] }));
      for (const slot of [1, 2]) await append(slot);
      const record = { ...recordExamples.replica[0], epoch: RECEIVING_SNAPSHOT };
      await store.transact((tx) => tx.put({ kind: "replica", id: "", record }));
      const transferId = await store.transact(allocateTransferId);
      await assert.rejects(clearChanges({ store }, transferId - 1), { code: "notReady" });
      assert.equal((await store.oldestChange()).instance, id(1, 1));
      await clearChanges({ store }, transferId);
      assert.equal(await store.oldestChange(), null);
      await store.transact((tx) => tx.append(null));
      for (let slot = 3; slot < 9; slot++) {
        await append(slot);
        assert.equal((await store.oldestChange()).instance, id(1, 3));
      }
    },
  );

  check("the stream of changes takes at most half of the capacity", async ({ open }) => {
    const store = await open({ capacityBytes: 40_000 });
    for (let i = 1; i <= 30; i++)
      await store.transact((tx) =>
        tx.append({ instance: id(1, i), writes: [put("a", "x".repeat(1_000), i)] }),
      );
    assert.deepEqual([await store.isTrimmed("0-10"), await store.isTrimmed("0-20")], [true, false]);
  });

  check("expired changes go with the next append, and no others", async ({ open }) => {
    const bound = { changesBytesMax: 1_500_000 };
    const [store, other] = [await open(bound), await open(bound)];
    const append = (to, count = 1, size = 1) =>
      to.transact((tx) => {
        for (let i = 0; i < count; i++)
          tx.append({ instance: id(1, 1), writes: [put("a", "x".repeat(size), 1)] });
      });
    await append(store, 20);
    store.expireChanges(11, store.session() + 1);
    await append(store);
    store.expireChanges(11, store.session());
    await store.transact(putAll(put("a", "1", 1)));
    // The expired changes are less than a thousandth of the stream, which has grown since.
    await append(other, 1, 1_000_000);
    assert.equal(await store.firstPosition(), 1);
    await append(store, 2);
    assert.equal(await other.firstPosition(), 12);
    assert.equal(await other.changes("0-10", 1), null);
    assert.equal((await other.changes("0-11", 99)).changes.length, 13);
    store.expireChanges(24, store.session());
    await append(store);
    assert.equal(await other.firstPosition(), 25);
    // The totals are still right, so the bound on the bytes trims neither early nor late.
    await append(other, 2, 700_000);
    assert.equal(await other.firstPosition(), 25);
    await append(other, 1, 700_000);
    assert.ok((await other.firstPosition()) > 25);
  });

  check("expired changes go in steps", async ({ open }) => {
    const store = await open();
    const append = (size: number) =>
      store.transact((tx) =>
        tx.append({ instance: id(1, 1), writes: [put("a", "x".repeat(size), 1)] }),
      );
    for (let i = 0; i < 20; i++) await append(1024 * 1024);
    const firsts = [];
    for (let step = 0; step < 2; step++) {
      store.expireChanges(20, store.session());
      await append(1);
      firsts.push(await store.firstPosition());
    }
    assert.deepEqual(firsts, [17, 21]);
  });

  check("the marks of a snapshot do not delay the trim by age", async ({ open }) => {
    const store = await open();
    const append = (entry) => store.transact((tx) => tx.append(entry));
    const change = { instance: id(1, 1), writes: [put("a", "1", 1)] };
    for (const entry of [null, null, null, change, change]) await append(entry);
    store.expireChanges(4, store.session());
    await append(change);
    assert.equal(await store.firstPosition(), 5);
  });

  check("the stream of changes is bounded in bytes, too", async ({ open }) => {
    const store = await open({ changesBytesMax: 20_000 });
    const change = (position: number, size: number): Change => ({
      instance: id(1, position),
      writes: [put("a", "x".repeat(size), position)],
    });
    const kept = async () => {
      const last = Number((await store.lastChange()).slice(2));
      let first = last + 1;
      while (first > 1 && (await store.changes(`0-${first - 2}`, 1)) !== null) first--;
      assert.deepEqual(
        await store.oldestChange(),
        (await store.changes(`0-${first - 1}`, 1))?.changes[0]?.change ?? null,
      );
      return { first, last };
    };
    for (let i = 1; i <= 10; i++) await store.transact((tx) => tx.append(change(i, 1_000)));
    assert.deepEqual(await kept(), { first: 1, last: 10 });
    for (let i = 11; i <= 100; i++) await store.transact((tx) => tx.append(change(i, 1_000)));
    const { first, last } = await kept();
    assert.equal(last, 100);
    assert.ok(last - first + 1 >= 10 && last - first + 1 <= 19, `${last - first + 1} are kept`);
    assert.deepEqual(
      (await store.changes(`0-${first - 1}`, 1))?.changes[0]?.change,
      change(first, 1_000),
    );
    // A change that exceeds the whole retention is delivered to followers, and is dropped with the
    // next one.
    await store.transact((tx) => tx.append(change(101, 30_000)));
    await store.transact((tx) => tx.append(change(102, 10)));
    assert.deepEqual(await kept(), { first: 102, last: 102 });
  });

  check(
    "a page of changes ends with the one that reaches its bytes, in both directions",
    async ({ open }) => {
      const store = await open();
      for (const [i, size] of [1, null, 1, 600, 600, 5_000, 1].entries())
        await store.transact((tx) =>
          tx.append(
            size && { instance: id(1, i + 1), writes: [put("a", "x".repeat(size), i + 1)] },
          ),
        );
      const versionOf = ({ writes }: Change) => writes[0].record.version;
      const after = async (at: number) =>
        (await store.changes(`0-${at}`, 9, 1_000)).changes.map(({ change }) => versionOf(change));
      const back = async (at: number, limit = 9) =>
        (
          await store.changesBackFrom(`0-${at}`, {
            limit,
            bytesMax: 1_000,
            needsValues: () => true,
          })
        ).map(versionOf);
      assert.deepEqual(await Promise.all([2, 5, 6].map(after)), [[3, 4, 5], [6], [7]]);
      assert.deepEqual(await Promise.all([8, 7, 5, 4, 2, 0].map((at) => back(at))), [
        [],
        [7, 6],
        [5, 4],
        [4, 3],
        [],
        [],
      ]);
      assert.deepEqual(await back(7, 1), [7]);
    },
  );

  check(
    "a large change has its values whenever they are needed, and is gone once it is trimmed",
    async ({ open }) => {
      const store = await open({ changesBytesMax: 500_000 });
      const change = (slot: number, value = "x".repeat(300_000)): Change => ({
        instance: id(1, slot),
        writes: [put("a", value, slot)],
      });
      const back = (isNeeded: boolean) =>
        store.changesBackFrom("0-2", { limit: 9, bytesMax: 1, needsValues: () => isNeeded });
      for (const entry of [null, change(2)]) await store.transact((tx) => tx.append(entry));
      assert.equal((await store.oldestChange()).instance, id(1, 2));
      assert.deepEqual(await back(false), [change(2, "")]);
      assert.deepEqual(await back(true), [change(2)]);
      await store.transact((tx) => tx.append(change(3)));
      assert.deepEqual(await back(false), []);
      assert.equal((await store.oldestChange()).instance, id(1, 3));
    },
  );

  check("the digest depends on the state alone, not on its history", async ({ open }) => {
    const store = await open();
    const digests: bigint[] = [await store.digest()];
    const step = async (...writes: Write[]) => {
      await store.transact(putAll(...writes));
      digests.push(await store.digest());
    };
    await step(put("a", "1", 1), put("b", "1", 1));
    await step(put("a", "2", 2), put("b", null, 2));
    await step(put("a", "1", 1));
    await step(put("b", "1", 1));
    await step({ kind: "value", id: "a", record: null }, { kind: "value", id: "b", record: null });
    const [empty, first, , , same, last] = digests;
    assert.equal(empty, 0n);
    assert.equal(same, first);
    assert.equal(last, 0n);
    assert.equal(new Set(digests).size, 4);
    await Promise.all(["c", "d", "e"].map((key) => store.transact(putAll(put(key, "x", 7)))));
    const together = await store.digest();
    await store.transact(
      putAll(...["c", "d", "e"].map((key): Write => ({ kind: "value", id: key, record: null }))),
    );
    for (const key of ["e", "c", "d"])
      await store.transact(putAll(put(key, "x", 7) as Write & { record: KeyState }));
    assert.equal(await store.digest(), together);
  });
}

export function scanTests(check: CheckFn): void {
  const [a, b, c] = ["9", "a", "f"].map((digit) => digit.padStart(32, "0") as LeaseId) as [
    LeaseId,
    LeaseId,
    LeaseId,
  ];
  const leased = (key: string, lease: LeaseId): Write => ({
    kind: "value",
    id: key,
    record: { value: new Uint8Array(1), version: 1, lease },
  });
  const all = { after: null, limit: 10 };

  check("lists the ids of one kind, by prefix and in pages", async ({ open }) => {
    const store = await open();
    await store.transact(
      putAll(put("", "1", 1), put("a", "1", 1), put("a\xff", "1", 1), put("b", null, 2)),
    );
    await store.transact(putAll({ kind: "bucket", id: "5.7", record: { closed: true } }));
    assert.deepEqual(await store.recordIds("value", all), ["", "a", "a\xff", "b"]);
    assert.deepEqual(await store.recordIds("value", { after: "", limit: 1 }), ["a"]);
    assert.deepEqual(await store.recordIds("value", { prefix: "a", after: "", limit: 10 }), [
      "a",
      "a\xff",
    ]);
    assert.deepEqual(await store.recordIds("value", { prefix: "a", after: "a", limit: 10 }), [
      "a\xff",
    ]);
    assert.deepEqual(
      [await store.recordIds("bucket", all), await store.recordIds("lease", all)],
      [["5.7"], []],
    );
  });

  check("a transient read returns the same records, and refuses a corrupt one", async (harness) => {
    const store = await harness.open();
    const values = {
      empty: "",
      "short\xff": "1",
      small: "s".repeat(100),
      large: "l".repeat(5_000),
    };
    const writes = Object.entries(values).map(([key, value]) => put(key, value, 1));
    await store.transact(putAll(...writes, put("deleted", null, 2), leased("leased", a)));
    const keys = [...Object.keys(values), "deleted", "leased", "absent"];
    const read = () => store.read("value", keys, { isTransient: true });
    assert.deepEqual(await read(), await store.read("value", keys));
    await harness.damage("v:small");
    await assert.rejects(read(), { name: "CorruptRecord" });
  });

  check("a scan returns keys with any bytes unchanged", async ({ open }) => {
    const store = await open();
    const keys = Array.from({ length: 256 }, (_, byte) => `${String.fromCharCode(byte)}\\u00e9"`);
    await store.transact(putAll(...keys.map((key) => put(key, "1", 1))));
    await completeLiveIndex(store);
    const range = { after: null, limit: 300 };
    assert.deepEqual(await store.recordIds("value", range), keys);
    assert.deepEqual(await store.liveKeys(range), keys);
  });

  check("a scan of live keys omits tombstones, and all other scans have them", async ({ open }) => {
    const store = await open();
    const last = "\xff".repeat(1_024);
    const live = (range = {}) => store.recordIds("value", { ...all, live: true, ...range });
    await store.transact(
      putAll(
        put("", "1", 1),
        put("a", null, 2),
        leased("b", a),
        put("b1", "1", 1),
        put("c", null, 2),
        put(last, "1", 1),
      ),
    );
    await store.transact(putAll({ kind: "bucket", id: "5.7", record: { closed: true } }));
    await completeLiveIndex(store);
    assert.deepEqual(await live(), ["", "b", "b1", last]);
    await store.transact(
      putAll(put("a", "", 3), put("b1", null, 2), put("b2", null, 2), {
        kind: "value",
        id: "c",
        record: null,
      }),
    );
    assert.deepEqual(await live(), ["", "a", "b", last]);
    const ranges = [
      { after: "", limit: 1 },
      { prefix: "b" },
      { after: "b" },
      { prefix: "\xff" },
      { prefix: "a", after: "b" },
    ];
    assert.deepEqual(await Promise.all(ranges.map(live)), [["a"], ["b"], [last], [last], []]);
    assert.deepEqual(
      await Promise.all([{}, ...ranges].map((range) => store.liveKeys({ ...all, ...range }))),
      [["", "a", "b", last], ["a"], ["b"], [last], [last], []],
    );
    assert.deepEqual(await store.recordIds("value", { prefix: "b", after: "b1", limit: 9 }), [
      "b2",
    ]);
    const cursors = ["b5.7", "k", "ka", "kb", "kb1", "kb2", `k${last}`, `x${a}b`];
    for (const [i, after] of [null, ...cursors].entries())
      assert.deepEqual(
        (await store.scanState({ after, limit: 5 })).map(({ cursor }) => cursor),
        cursors.slice(i, i + 5),
      );
    assert.equal((await store.summary()).records, cursors.length);
  });

  check("lists the keys of a lease, and the leases of keys", async ({ open }) => {
    const store = await open();
    await store.transact(
      putAll(leased("k2", a), leased("k1", a), leased("\xff", a), leased("k3", b), leased("k4", c)),
    );
    assert.deepEqual(await store.leaseKeys(a, all), ["k1", "k2", "\xff"]);
    assert.deepEqual(await store.leaseKeys(a, { after: "k1" as Key, limit: 1 }), ["k2"]);
    assert.deepEqual(await store.leasesOfKeys(all), [a, a, a, b, c]);
    assert.deepEqual(await store.leasesOfKeys({ after: a, limit: 1 }), [b]);
    assert.deepEqual(await store.leasesOfKeys({ after: c, limit: 1 }), []);
  });

  check("a scan of all state continues after a cursor", async ({ open }) => {
    const store = await open();
    await store.transact(
      putAll(leased("k", a), { kind: "bucket", id: "5.7", record: { closed: true } }),
    );
    const entries = await store.scanState(all);
    assert.deepEqual(
      entries.map(({ ref }) => ref),
      [{ kind: "bucket", id: "5.7" }, { kind: "value", id: "k" }, null],
    );
    // Replicas of different builds exchange these cursors during a snapshot transfer.
    assert.deepEqual(
      entries.map(({ cursor }) => cursor),
      ["b5.7", "kk", `x${a}k`],
    );
    assert.deepEqual(await store.scanState({ after: "b5.7", limit: 1 }), [entries[1]]);
  });
}
