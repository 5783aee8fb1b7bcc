/**
 * Redis loads a flipped bit without an error, so the store must detect the corruption, and the
 * replica must not vote on it.
 */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { Redis } from "ioredis";
import type { Logger } from "../../proposals/ports.ts";
import { CorruptRecord } from "../../proposals/ports.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import type { RecordKind, ReplicaId, Write } from "../../protocol/types.ts";
import { recordName } from "../../store/keys.ts";
import { openRedisStore } from "../../store/redis/store.ts";
import { startRedis } from "../support/redis.ts";
import { seed } from "../support/seed.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import {
  codeOf,
  createMemoryCluster,
  type MemoryCluster,
  set,
  until,
} from "../support/virtual-cluster.ts";
import { recordExamples } from "../support/wire-examples.ts";

/** Mulberry32. */
let state = seed >>> 0;
function random(below: number): number {
  state = (state + 0x6d2b79f5) >>> 0;
  let t = Math.imul(state ^ (state >>> 15), state | 1);
  t ^= t + Math.imul(t ^ (t >>> 7), t | 61);
  return Math.floor((((t ^ (t >>> 14)) >>> 0) / 2 ** 32) * below);
}
/** Of the tag, a version without meaning: a flip there changes nothing that is served. */
const tagBytes = 12;

function flip(bytes: Uint8Array): Uint8Array {
  const flipped = Uint8Array.from(bytes);
  const at = tagBytes + random(bytes.length - tagBytes);
  flipped[at] = (flipped[at] as number) ^ (1 << random(8));
  return flipped;
}

test(`every kind of record with one bit flipped in Redis is detected, and repaired only with its original: SEED=${seed}`, async (t) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const raw = new Redis(redis.url);
  t.after(() => raw.disconnect());
  const quiet: Logger = { debug() {}, info() {}, warn() {}, error() {} };
  const open = () => openRedisStore({ url: redis.url, processId: "test", log: quiet });
  const store = await open();
  t.after(() => store.close());
  const writes = Object.entries(recordExamples).flatMap(([kind, records]) => {
    const id =
      { instance: "1.7", value: "key", idempotency: "idempotency", bucket: "4.2", index: "k:key" }[
        kind as string
      ] ?? "";
    return [{ kind, id, record: records[0] } as Write];
  });
  await store.transact((tx) => {
    for (const write of writes) tx.put(write);
  });

  for (const { kind, id, record } of writes) {
    const name = recordName(kind as RecordKind, id);
    const whole = (await raw.getBuffer(name)) as Buffer;
    for (let i = 0; i < 20; i++) {
      await raw.set(name, Buffer.from(flip(whole)));
      const isCorruption = (error: unknown) =>
        error instanceof CorruptRecord && error.record === name;
      await assert.rejects(store.read(kind, [id]), isCorruption, `${name} is read`);
      store.dropCache();
      await assert.rejects(
        store.transact((tx) => tx.get(kind, id)),
        isCorruption,
        `${name} is used`,
      );
    }
    if (kind !== "value") continue;
    assert.equal(
      await store.repair({ kind, id }, { value: Buffer.from("another"), version: 1 }),
      false,
      "another record is not taken",
    );
    assert.equal(
      await store.repair({ kind, id }, { ...recordExamples.value[0], version: 1_000_000 } as never),
      false,
      "nor a newer one",
    );
    assert.equal(await store.repair({ kind, id }, record as never), true);
    assert.deepEqual((await store.read(kind, [id]))[0]?.version, record?.version);
  }
});

describe("a replica with a corrupt record", () => {
  let cluster: MemoryCluster;
  before(async () => {
    cluster = await createMemoryCluster({ datacenters: 3 });
    await cluster.form(3);
    for (let i = 0; i < 5; i++) await cluster.propose(1, set(`key${i}`, `value ${i}`));
    await until("datacenter 3 has all", async () => (await cluster.local(3, "key4")) === "value 4");
  });
  after(() => cluster.stop());

  async function corrupt(name: string): Promise<void> {
    const { disk: storage } = cluster.datacenter(3);
    await cluster.process(3).stop();
    storage.records.set(name, flip(storage.records.get(name) as Uint8Array));
    await cluster.start(3);
    await until("datacenter 3 serves", () => cluster.replica(3).report().problems.length === 0);
  }

  test("a value is never served, and is repaired from a peer that has the same one", async () => {
    await corrupt("v:key1");
    const refused = await cluster.local(3, "key1").catch((error: Error) => error);
    assert.ok(
      refused instanceof EpoxyError &&
        refused.code === "notReady" &&
        refused.cause instanceof CorruptRecord,
    );
    // Temporal keeps the messages of failed activities, with their causes.
    assert.doesNotMatch(`${refused.stack}${refused.cause.stack}`, /key1/);
    await until("it is repaired", () => cluster.replica(3).report().problems.length === 0);
    assert.equal(await cluster.local(3, "key1"), "value 1");
    assert.equal(await cluster.read(3, "key1"), "value 1");
  });

  test("the members are repaired like any value, also if the corruption is found at the start", async () => {
    await corrupt("v:");
    assert.equal(await cluster.read(3, "key1"), "value 1");
    assert.equal(cluster.replica(3).report().members?.members.length, 3);
  });

  test("uses the last known members until the repair, not those of the last change of voters", async () => {
    const fourth = {
      id: 4 as ReplicaId,
      name: "dc-4",
      peerUrl: "http://four",
      apiUrl: "http://four",
    };
    await cluster.replica(1).changeMembers((members) => {
      const member = { ...fourth, voter: false, incarnation: null, leaving: false };
      return { ...members, nextId: 5 as ReplicaId, members: [...members.members, member] };
    }, 5_000);
    const known = () => cluster.replica(3).report().members?.members.length;
    await until("datacenter 3 knows of a fourth", () => known() === 4);
    cluster.isolate(3);
    const { disk: storage } = cluster.datacenter(3);
    storage.records.set("v:", flip(storage.records.get("v:") as Uint8Array));
    await until("the corruption is found", () =>
      /damaged/.test(cluster.replica(3).report().problems.join()),
    );
    await virtualClock.sleep(100);
    assert.equal(known(), 4);
    cluster.heal();
    await until("it is repaired", () => cluster.replica(3).report().problems.length === 0);
  });

  test("stops reporting the record once it is rewritten from the cache", async () => {
    const { disk: storage } = cluster.datacenter(3);
    storage.records.set("m:progress", flip(storage.records.get("m:progress") as Uint8Array));
    await until("the corruption is found", () =>
      /damaged/.test(cluster.replica(3).report().problems.join()),
    );
    await cluster.propose(1, set("key3", "more"));
    await until("it is whole", () => cluster.replica(3).report().problems.length === 0);
  });

  test("an unrepairable record is refused and reported, the replica does not vote, and the others go on", async () => {
    await corrupt("m:slots");
    assert.equal(await codeOf(cluster.propose(3, set("key9", "never"))), "notReady");
    await until("it has found an intact majority", () =>
      /damaged record.*epoxy members rejoin/.test(cluster.replica(3).report().problems[0]),
    );
    const recover = { kind: "readIndexAll", epoch: 1 } as never;
    const header = cluster.replica(1).header(3 as never);
    const { replies } = await cluster.replica(3).handle({ header, requests: [recover] });
    assert.equal(replies[0]?.kind, "refused", "it does not vote");
    await cluster.propose(1, set("key2", "goes on"));
    assert.equal(await cluster.read(2, "key2"), "goes on");
  });
});
