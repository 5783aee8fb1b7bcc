/**
 * A backup is one point of the execution order, whatever is written meanwhile; a file that is not
 * whole is refused whole.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { after, describe, test } from "node:test";
import {
  addHash,
  DIGEST_MODULUS,
  type DigestSum,
  digestOfSum,
  hashOfState,
} from "../../proposals/core/digest.ts";
import { instanceId } from "../../protocol/ids.ts";
import { defaultLimits, fixedLimits } from "../../protocol/limits.ts";
import { encodeMembers, restoresOf } from "../../protocol/members.ts";
import type { Change, Key, KeyState, LeaseId, ReplicaId, Slot } from "../../protocol/types.ts";
import { checkBackup, readBackupEntries } from "../../server/backup/read.ts";
import { restore } from "../../server/backup/restore.ts";
import { backupLines, FORMAT, type Head } from "../../server/backup/write.ts";
import { createMemoryDisk, openMemoryStore } from "../../store/memory.ts";
import { queryRedis } from "../../store/redis/probe.ts";
import { openRedisStore } from "../../store/redis/store.ts";
import { altered, faulty, isKey, transferSnapshot, withLearner } from "../proposals/learner.ts";
import { noMembers } from "../protocol/arbitrary.ts";
import { startRedis } from "../support/redis.ts";
import { bytes, set, textOf, until } from "../support/virtual-cluster.ts";
import { fakeApp, fakeChanges, silentLog } from "./fake-replica.ts";

const head: Head = {
  epoxyBackup: 2,
  cluster: "test",
  clusterId: "c",
  replica: 1,
  epoch: 1,
  takenAt: "2026-01-01T00:00:00Z",
};

function digestOf(states: ReadonlyMap<Key, KeyState>): bigint {
  let total = 0n;
  for (const [key, state] of states) {
    const sum: DigestSum = [0, 0, 0, 0];
    addHash(sum, hashOfState(key, state), 1);
    total += digestOfSum(sum);
  }
  return total % DIGEST_MODULUS;
}

test("GET /v1/backup reads the keys and the changes through the store's connection for scans", async (t) => {
  const scans = openMemoryStore({
    disk: createMemoryDisk({}),
    processId: "p",
    latency: () => Promise.resolve(),
    outcome: () => "ok",
  });
  await scans.transact((tx) =>
    tx.put({ kind: "value", id: "k" as Key, record: { value: bytes("v"), version: 1 } }),
  );
  const { app } = fakeApp({ store: { ...fakeChanges(), scans } });
  t.after(() => app.close());
  assert.match(
    (await app.inject({ url: "/v1/backup" })).body,
    /^\{"key":"k","value":"v","version":1\}$/m,
  );
});

describe("a backup", () => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-backup-"));
  after(() => rmSync(folder, { recursive: true, force: true }));
  const file = join(folder, "backup");
  let slot = 0;
  const newStore = (kept: Parameters<typeof createMemoryDisk>[0] = {}) =>
    openMemoryStore({
      disk: createMemoryDisk(kept),
      processId: "p",
      latency: () => Promise.resolve(),
      outcome: () => "ok",
    });
  const write = (
    store: ReturnType<typeof newStore>,
    entries: Readonly<Record<string, string | null>>,
  ) =>
    store.transact((tx) => {
      const writes = Object.entries(entries).map(([id, value]) => {
        const version = (tx.get("value", id as Key)?.version ?? 0) + 1;
        return {
          kind: "value",
          id: id as Key,
          record: { value: value === null ? null : bytes(value), version },
        } as const;
      });
      for (const each of writes) tx.put(each);
      tx.append({ instance: instanceId(1 as ReplicaId, ++slot as Slot), writes } satisfies Change);
    });

  /** The last entry of a key counts. */
  const statesOf = async (from: string) => {
    const states = new Map<Key, KeyState>();
    for await (const [key, state] of readBackupEntries(from)) states.set(key, state);
    return states;
  };

  test("holds the keys, tombstones with their versions, and pairs that changed together while it was taken", async () => {
    const store = newStore();
    const count = defaultLimits.pageEntriesMax + 20;
    for (let i = 0; i < count; i++) await write(store, { [`k${i}`]: "old" });
    await write(store, { "k-gone": "x" });
    await write(store, { "k-gone": null });
    await write(store, { "": `${Buffer.from(encodeMembers(noMembers))}` });
    let text = "";
    let pages = 0;
    for await (const lines of backupLines(store, head, defaultLimits)) {
      // The header and the first page are written by then, and the last keys are not.
      if (++pages === 2) await write(store, { "k-gone": "new", k99: "new" });
      text += lines;
    }
    writeFileSync(file, text);
    assert.deepEqual(await checkBackup(file), { head, keys: count + 1, floor: null });
    const states = await statesOf(file);
    assert.equal(states.size, count + 1);
    const of = (key: string) => {
      const state = states.get(key as Key);
      return state === undefined ? null : [textOf(state), state.version];
    };
    assert.deepEqual(
      [of("k0"), of("k-gone"), of("k99"), of("")],
      [["old", 1], ["new", 3], ["new", 2], null],
    );
  });

  test("is a consistent snapshot even if more changes and deletes occur meanwhile than are retained", async (t) => {
    const store = newStore({ changesMax: 60 });
    for (let i = 0; i < 40; i++)
      await write(
        store,
        Object.fromEntries(Array.from({ length: 50 }, (_, n) => [`k${i * 50 + n}`, "old"])),
      );
    const points = new Set<bigint>([await store.digest()]);
    let text = "";
    let changes = 0;
    for await (const lines of backupLines(store, head, defaultLimits)) {
      text += lines;
      for (let n = 0; n < 20; n++) {
        const i = ++changes;
        await write(store, {
          [`k${(i * 7) % 2000}`]: i % 3 === 0 ? null : `${i}`,
          [`k${(i * 11) % 2500}`]: `${i}`,
          hot: i % 2 === 0 ? null : `${i}`,
        });
        points.add(await store.digest());
      }
    }
    assert.ok(changes > 600, `${changes} changes`);
    const busy = join(folder, "busy");
    writeFileSync(busy, text);
    const states = await statesOf(busy);
    assert.ok([...states.values()].some(({ value }) => value === null));
    assert.ok(points.has(digestOf(states)), "no state that the store ever had");
    const redis = await startRedis();
    t.after(() => redis.stop());
    // Compares the digest of what is then in Redis.
    assert.equal(await restore(busy, redis.url, () => {}), states.size);

    // A server that is started on the Redis meanwhile may serve somebody already.
    const other = await startRedis();
    t.after(() => other.stop());
    const server = await openRedisStore({ url: other.url, processId: "server", log: silentLog });
    t.after(() => server.close());
    const begin = () =>
      void server.transact((tx) =>
        tx.put({ kind: "disk", id: "", record: { incarnation: "a".repeat(32) } }),
      );
    await assert.rejects(restore(busy, other.url, begin), /not empty/);
  });

  test("reads large values in small batches and streams them singly, including those that change meanwhile", async () => {
    const store = newStore();
    const large = "x".repeat(fixedLimits.valueBytesMax);
    for (let i = 0; i < 30; i++) await write(store, { [`k${i}`]: large });
    let atOnce = 0;
    const counting: typeof store = {
      ...store,
      read: (kind, ids) => {
        atOnce = Math.max(atOnce, ids.length);
        return store.read(kind, ids);
      },
      changes: async (after, limit) => {
        atOnce = Math.max(atOnce, limit);
        return store.changes(after, limit);
      },
    };
    let lines = 0;
    for await (const chunk of backupLines(counting, head, defaultLimits)) {
      assert.ok(chunk.length < 1.1 * fixedLimits.valueBytesMax, `${chunk.length} bytes at once`);
      if (++lines === 2) for (let i = 0; i < 30; i++) await write(store, { [`k${i}`]: large });
    }
    assert.ok(lines > 60, `${lines} lines`);
    assert.ok(atOnce <= 8, `${atOnce} at once`);
  });

  test("a value may contain characters that other programs treat as line ends", async () => {
    const store = newStore();
    const text = "a\u2028b\u2029c\r\nd\u0085e";
    await write(store, { k: text });
    let lines = "";
    for await (const more of backupLines(store, head, defaultLimits)) lines += more;
    const odd = join(folder, "odd");
    writeFileSync(odd, lines);
    assert.equal(textOf((await statesOf(odd)).get("k" as Key) as KeyState), text);
  });

  test("H12: a lease is restored with its keys, tokens go on above those of before, and a file without leases is still read", async (t) => {
    const redis = await startRedis();
    t.after(() => redis.stop());
    const store = newStore();
    const [live, ended] = ["1".repeat(32), "2".repeat(32)] as [LeaseId, LeaseId];
    await store.transact((tx) => {
      tx.put({ kind: "lease", id: live, record: { ttlMs: 5_000, renewals: 7 } });
      for (const [id, lease] of Object.entries({ a: live, b: live, c: ended }))
        tx.put({ kind: "value", id, record: { value: bytes(id), version: 3, lease } });
    });
    let text = "";
    for await (const lines of backupLines(store, { ...head, restores: 2 }, defaultLimits))
      text += lines;
    const leased = join(folder, "leased");
    writeFileSync(leased, text);
    assert.equal(await restore(leased, redis.url, () => {}), 3);
    const restored = await openRedisStore({ url: redis.url, processId: "server", log: silentLog });
    t.after(() => restored.close());
    assert.deepEqual(await restored.read("lease", [live, ended]), [
      { ttlMs: 5_000, renewals: 0 },
      null,
    ]);
    assert.deepEqual(
      (await restored.read("value", ["b", "c"])).map((state) => state?.lease),
      [live, ended],
    );
    assert.equal(restoresOf((await restored.read("value", [""]))[0]?.version ?? 0), 3);

    const older = text
      .replace('"epoxyBackup":2', '"epoxyBackup":1')
      .replaceAll(/,"lease":\{[^}]*\}/g, "");
    const body = older.slice(0, older.lastIndexOf('{"end"'));
    writeFileSync(
      leased,
      older.replace(
        /"sha256":"\w+"/,
        `"sha256":"${createHash("sha256").update(body).digest("hex")}"`,
      ),
    );
    assert.equal((await checkBackup(leased)).keys, 3);
  });

  test("TOMBSTONES 10: a backup has the floor as it is after its last change, and a restore keeps it", async (t) => {
    const redis = await startRedis();
    t.after(() => redis.stop());
    const store = newStore();
    const setFloor = (floor: number) =>
      store.transact((tx) => {
        const value = encodeMembers({ ...noMembers, forgetting: { day: floor, hour: 1, floor } });
        tx.put({ kind: "value", id: "", record: { value, version: floor } });
      });
    await setFloor(5);
    for (let i = 0; i < defaultLimits.pageEntriesMax; i++) await write(store, { [`a${i}`]: "x" });
    await write(store, { gone: "x" });
    await write(store, { gone: null });
    let text = "";
    let chunks = 0;
    for await (const lines of backupLines(store, { ...head, epoxyBackup: FORMAT }, defaultLimits)) {
      text += lines;
      if (++chunks !== 2) continue;
      await setFloor(9);
      await store.transact((tx) => tx.put({ kind: "value", id: "gone", record: null }));
    }
    const purging = join(folder, "purging");
    writeFileSync(purging, text);
    assert.equal((await checkBackup(purging)).floor, 9);
    assert.equal((await statesOf(purging)).has("gone" as Key), false);
    await restore(purging, redis.url, () => {});
    const restored = await openRedisStore({ url: redis.url, processId: "server", log: silentLog });
    t.after(() => restored.close());
    assert.equal((await restored.read("value", [""]))[0]?.note, 9);
    writeFileSync(purging, text.replace('"floor":9', '"floor":8'));
    await assert.rejects(checkBackup(purging), /checksum/);
  });

  test("TOMBSTONES 10: a backup that began without a floor is not completed once tombstones may have been purged", async () => {
    const store = newStore();
    await write(store, { k: "v" });
    const lines = backupLines(store, head, defaultLimits);
    await lines.next();
    await write(store, {
      "": `${Buffer.from(encodeMembers({ ...noMembers, forgetting: { day: 2, hour: 1, floor: 4 } }))}`,
    });
    await assert.rejects(async () => {
      for await (const piece of lines) assert.doesNotMatch(`${piece}`, /"end"/);
    }, /began to purge tombstones during this backup/);
  });

  test("a replica whose members are corrupt gives its keys, unless the backup needs their floor", async () => {
    const storage = createMemoryDisk();
    const store = openMemoryStore({ disk: storage, processId: "p" });
    await write(store, { k: "v", "": `${Buffer.from(encodeMembers(noMembers))}` });
    storage.records.get("v:")?.fill(0, 20, 22);
    assert.match(`${await buffer(backupLines(store, head, defaultLimits))}`, /"key":"k".*"end"/s);
    await assert.rejects(
      buffer(backupLines(store, { ...head, epoxyBackup: FORMAT }, defaultLimits)),
      /corrupt/,
    );
  });

  test("a Redis that would not persist the restored data is left empty", async (t) => {
    const redis = await startRedis({ args: ["--appendonly", "no"] });
    t.after(() => redis.stop());
    const store = newStore();
    await write(store, { k: "v" });
    let text = "";
    for await (const lines of backupLines(store, head, defaultLimits)) text += lines;
    const kept = join(folder, "kept");
    writeFileSync(kept, text);
    await assert.rejects(
      restore(kept, redis.url, () => {}),
      /would not keep what is restored: appendonly is 'no'.*CONFIG SET appendonly yes/,
    );
    assert.deepEqual(await queryRedis(redis.url, [["DBSIZE"]]), [0]);
  });

  test("an unreachable restore target is named, and an invalid one is refused at once", async () => {
    await assert.rejects(
      restore(file, "redis://:canary@127.0.0.1:1", () => {}),
      { code: "notReady", message: /^Redis at redis:\/\/127\.0\.0\.1:1 cannot be reached/ },
    );
    await assert.rejects(
      restore(file, "nonsense", () => {}),
      { code: "badRequest", message: /redis:\/\/127/ },
    );
  });

  const whole = () => readFileSync(file, "utf8");
  const lines = () => whole().split("\n");
  const damages: readonly {
    readonly name: string;
    readonly text: () => string;
    readonly says: RegExp;
  }[] = [
    { name: "truncated in a line", text: () => whole().slice(0, 3_000), says: /corrupt/ },
    {
      name: "truncated between lines",
      text: () => `${lines().slice(0, 40).join("\n")}\n`,
      says: /its end is missing/,
    },
    { name: "a line left out", text: () => lines().toSpliced(5, 1).join("\n"), says: /checksum/ },
    { name: "a value changed", text: () => whole().replace('"old"', '"odd"'), says: /checksum/ },
    { name: "something after the end", text: () => `${whole()}{}\n`, says: /follows its end/ },
    { name: "empty", text: () => "", says: /empty/ },
    { name: "another file", text: () => '{"name":"epoxy"}\n', says: /not a backup of Epoxy/ },
    { name: "a later format", text: () => '{"epoxyBackup":4}\n', says: /format 4/ },
  ];
  for (const { name, text, says } of damages) {
    test(`refused whole: ${name}`, async () => {
      const bad = join(folder, "bad");
      writeFileSync(bad, text());
      await assert.rejects(checkBackup(bad), says);
    });
  }
});

describe("a backup of a datacenter whose snapshot is discarded meanwhile (RECONFIGURE 10b)", () => {
  for (const isDone of [false, true]) {
    test(isDone ? "and resynced" : "and is being resynced", async (t) => {
      const fault = faulty(isKey("late"), altered);
      const { cluster, newcomer: learner } = await withLearner(t, {
        voters: 1,
        fault,
        learns: false,
      });
      const commands = Array.from({ length: 200 }, (_, i) => set(`key ${i}`, "old"));
      await cluster.replica(1).propose({ commands, idempotencyKey: null, timeoutMs: 5_000 });
      await cluster.join(2);
      await transferSnapshot(learner);
      await until("the snapshot serves", () => learner.replica.report().epoch === 1);
      fault.state.isArmed = true;
      await cluster.propose(1, set("late", "right"));
      await until("it has executed something else", () => fault.state.times === 1);

      const lines = backupLines(learner.store, head, defaultLimits);
      for (const _ of ["its head", "the first page"]) await lines.next();
      const changed = cluster.replica(1).changeVoters([1, 2] as ReplicaId[], { timeoutMs: 30_000 });
      await until("its snapshot is discarded", () => learner.learnings.length === 2);
      if (isDone) {
        await transferSnapshot(learner);
        await changed;
      } else await learner.replica.learnPage({ source: 1 as ReplicaId, cursor: "" });
      const rest = async () => {
        for await (const _ of lines);
      };
      await assert.rejects(rest, /is resyncing its data: use another datacenter/);
      if (!isDone) await transferSnapshot(learner);
      await changed;
    });
  }
});
