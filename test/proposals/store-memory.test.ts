import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { StoreInDoubt } from "../../proposals/ports.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { createRng } from "../../sim/random.ts";
import {
  createMemoryDisk,
  type MemoryDisk,
  type OperationOutcome,
  openMemoryStore,
} from "../../store/memory.ts";
import { createUnencodedCodec } from "../../store/record-codec.ts";
import { seed } from "../support/seed.ts";
import { copyMemoryDisk } from "../support/storage-copy.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { storeContract } from "./store-contract.ts";
import { id, increment, put } from "./store-harness.ts";

storeContract("memory store", async () => {
  let storage: MemoryDisk | null = null;
  return {
    open: async ({ changesMax, changesBytesMax, capacityBytes, ...options } = {}) => {
      storage ??= createMemoryDisk({
        ...(changesMax === undefined ? {} : { changesMax }),
        ...(changesBytesMax === undefined ? {} : { changesBytesMax }),
      });
      storage.capacityBytes ??= capacityBytes ?? null;
      return openMemoryStore({ disk: storage, processId: "p", ...options });
    },
    async damage(name) {
      const bytes = Buffer.from(storage?.records.get(name) as Uint8Array);
      const middle = bytes.length - 4;
      bytes[middle] = (bytes[middle] as number) ^ 1;
      storage?.records.set(name, bytes);
    },
    stop: async () => {},
  };
});

/** The outcome of each commit in turn, "ok" after the last. */
function outcomes(...list: OperationOutcome[]) {
  return (operation: "read" | "commit"): OperationOutcome =>
    operation === "commit" ? (list.shift() ?? "ok") : "ok";
}

test("a corrupt change cannot be skipped silently, and hides none before or after it", async () => {
  const storage = createMemoryDisk();
  const store = openMemoryStore({ disk: storage, processId: "p" });
  for (let i = 1; i <= 4; i++)
    await store.transact((tx) => tx.append({ instance: id(1, i), writes: [put("a", "x", i)] }));
  const corrupted = Buffer.from(storage.changes[2] as Uint8Array);
  corrupted[corrupted.length - 1] = (corrupted.at(-1) as number) ^ 1;
  storage.changes[2] = corrupted;
  const positions = async (after: string) =>
    (await store.changes(after, 10))?.changes.map(({ position }) => position) ?? null;
  assert.deepEqual(await positions(""), ["0-1", "0-2"]);
  assert.equal(await positions("0-2"), null);
  assert.deepEqual(await positions("0-3"), ["0-4"]);
});

test("transactions that load many values run a few at a time", async () => {
  const storage = createMemoryDisk();
  const keys = Array.from({ length: 512 }, (_, i) => `k${i}`);
  const writes = keys.map((key) => put(key, "x", 1));
  await openMemoryStore({ disk: storage, processId: "p" }).transact((tx) =>
    writes.forEach((write) => void tx.put(write)),
  );
  const latency = () => virtualClock.sleep(1);
  const store = openMemoryStore({ disk: storage, processId: "q", latency, cacheEntriesMax: 1 });
  const loaded = new Set<number>();
  let most = 0;
  const touch = async (n: number) => {
    await store.transact((tx) => {
      tx.need(() => writes);
      for (const key of keys) tx.get("value", key);
      tx.put(put(`other${n}`, "x", 1));
      loaded.add(n);
    });
    most = Math.max(most, loaded.size);
    loaded.delete(n);
  };
  await Promise.all(Array.from({ length: 12 }, (_, n) => touch(n)));
  assert.ok(most <= 2, `${most} at once`);
});

describe("memory store: faults", () => {
  const read = async (storage: MemoryDisk) => {
    const [state] = await openMemoryStore({ disk: storage, processId: "reader" }).read("value", [
      "n",
    ]);
    return state?.version ?? 0;
  };

  test("a batch whose reply was lost is retried and applied once", async () => {
    const storage = createMemoryDisk();
    const store = openMemoryStore({
      disk: storage,
      processId: "p",
      outcome: outcomes("replyLost", "replyLost", "ok", "requestLost"),
    });
    assert.equal(await store.transact(increment("n")), 0);
    assert.equal(await store.transact(increment("n")), 1);
    assert.equal(await read(storage), 2);
    assert.equal(storage.counter, 2);
  });

  test("an unknown outcome throws StoreInDoubt, and the next transaction sees what was stored", async () => {
    const storage = createMemoryDisk();
    const store = openMemoryStore({
      disk: storage,
      processId: "p",
      outcome: outcomes("doubtDone", "doubtNotDone"),
    });
    await assert.rejects(store.transact(increment("n")), StoreInDoubt);
    assert.equal(await read(storage), 1);
    await assert.rejects(store.transact(increment("n")), StoreInDoubt);
    assert.equal(await read(storage), 1);
    assert.equal(await store.transact(increment("n")), 1);
  });

  test("one write of another process costs dependent transactions one round trip, and later ones none", async () => {
    const storage = createMemoryDisk();
    const latency = () => virtualClock.sleep(1);
    const store = openMemoryStore({ disk: storage, processId: "p", latency });
    const other = openMemoryStore({ disk: storage, processId: "q", latency });
    const rng = createRng(`${seed}`);
    let over = false;
    let refused = 0;
    const counts = Array.from({ length: 32 }, async () => {
      let count = 0;
      for (; !over; count++) {
        await virtualClock.sleep(3 * rng.next());
        await store.transact(increment("n")).catch(() => refused++);
      }
      return count;
    });
    for (let i = 0; i < 4; i++) {
      await virtualClock.sleep(150);
      await other.transact(increment("n"));
    }
    await virtualClock.sleep(150);
    over = true;
    await Promise.all(counts);
    assert.equal(refused, 0);
  });

  test("transactions built on one that did not happen run again", async () => {
    const storage = createMemoryDisk();
    const store = openMemoryStore({
      disk: storage,
      processId: "p",
      outcome: outcomes("ok", "unreachable"),
    });
    await store.transact(increment("n"));
    const first = store.transact(increment("n"));
    first.catch(() => {});
    // The first is in flight when the second builds on it.
    await Promise.resolve();
    await Promise.resolve();
    const second = store.transact(increment("n"));
    await assert.rejects(
      first,
      (error) => error instanceof EpoxyError && error.code === "notReady",
    );
    assert.equal(await second, 1);
    assert.equal(await read(storage), 2);
    assert.equal(store.stats().batches, 4);
    assert.equal(store.stats().lostRaces, 1);
  });

  test("a crash before the write leaves nothing, one after it everything; the process gets no reply in either case", async () => {
    for (const [outcome, versions] of [
      ["crashBefore", 0],
      ["crashAfter", 1],
    ] as const) {
      const storage = createMemoryDisk();
      let crashes = 0;
      const store = openMemoryStore({
        disk: storage,
        processId: "p",
        outcome: outcomes(outcome),
        crashed: () => void crashes++,
      });
      let heard = false;
      void store.transact(increment("n")).finally(() => {
        heard = true;
      });
      await new Promise((resolve) => setImmediate(resolve));
      assert.equal(crashes, 1);
      assert.equal(heard, false);
      assert.equal(await read(storage), versions);
      assert.equal(
        await openMemoryStore({ disk: storage, processId: "p" }).transact(increment("n")),
        versions,
      );
    }
  });

  test("storage that was rolled back has the older counter", async () => {
    const storage = createMemoryDisk();
    const store = openMemoryStore({ disk: storage, processId: "p" });
    await store.transact(increment("n"));
    const copy = copyMemoryDisk(storage);
    await store.transact(increment("n"));
    assert.equal(openMemoryStore({ disk: copy, processId: "p" }).counter(), store.counter() - 1);
  });

  test("the same calls with the same latencies end in the same order", async () => {
    const runOnce = async () => {
      const storage = createMemoryDisk();
      let turn = 7;
      const latency = async () => {
        turn = (turn * 1103515245 + 12345) % 2 ** 31;
        for (let i = 0; i < turn % 13; i++) await Promise.resolve();
      };
      const stores = ["p", "q"].map((processId) =>
        openMemoryStore({ disk: storage, processId, latency }),
      );
      const order: string[] = [];
      await Promise.all(
        stores.flatMap((store, s) =>
          Array.from({ length: 40 }, async (_, i) => {
            order.push(`${s}.${i}=${await store.transact(increment(`n${i % 3}`))}`);
          }),
        ),
      );
      return order;
    };
    assert.deepEqual(await runOnce(), await runOnce());
  });

  test("records may stay unencoded", async () => {
    const storage = createMemoryDisk();
    const codec = createUnencodedCodec();
    const one = openMemoryStore({ disk: storage, processId: "p", codec });
    const other = openMemoryStore({ disk: storage, processId: "q", codec });
    await Promise.all(
      [one, other].flatMap((store) =>
        Array.from({ length: 20 }, () => store.transact(increment("n"))),
      ),
    );
    assert.equal((await one.read("value", ["n"]))[0]?.version, 40);
  });
});
