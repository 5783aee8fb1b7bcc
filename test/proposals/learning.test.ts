/**
 * A learner's snapshot transfer: interrupted, restarted from another source, and run twice at once.
 * RECONFIGURE step 3.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Store } from "../../proposals/ports.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { PeerRequest } from "../../protocol/messages.ts";
import type { Command, Key, Members, ReplicaId, TransferRecord } from "../../protocol/types.ts";
import { encodeReply, LATEST_VERSION } from "../../protocol/wire/versioned.ts";
import { createMemoryDisk } from "../../store/memory.ts";
import { overrideLimits } from "../support/limits.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import {
  codeOf,
  createMemoryCluster,
  type MemoryCluster,
  type Process,
  set,
  until,
} from "../support/virtual-cluster.ts";

const one = 1 as ReplicaId;
const two = 2 as ReplicaId;
const add = (key: string): Command => ({ kind: "add", key: key as Key, delta: 1n });

/**
 * Datacenter 1 has written `keys` keys, datacenter 2 is a learner, and the test drives its snapshot
 * transfer.
 */
async function sourceAndLearner(
  t: { after(fn: () => unknown): void },
  { keys = 6, changesMax }: { readonly keys?: number; readonly changesMax?: number } = {},
): Promise<MemoryCluster> {
  const cluster = await createMemoryCluster({ datacenters: 2, learns: false });
  t.after(() => cluster.stop());
  if (changesMax !== undefined) {
    await cluster.process(1).stop();
    cluster.datacenter(1).disk = createMemoryDisk({ changesMax });
    await cluster.start(1);
  }
  await cluster.begin();
  for (let i = 0; i < keys; i++) await cluster.propose(1, set(`k${i}`, "old"));
  await cluster.join(2);
  return cluster;
}

test("a learner finds voters that have moved since they began to vote", async (t) => {
  const cluster = await createMemoryCluster({ datacenters: 2 });
  t.after(() => cluster.stop());
  const first = cluster.replica(1);
  await first.bootstrap({
    clusterName: "test",
    name: "dc-1",
    peerUrl: "http://127.0.0.1:7111",
    apiUrl: "",
  });
  await until("datacenter 1 serves", () => first.report().problems.length === 0);
  const moved = (members: Members) => ({
    ...members,
    members: members.members.map((each) => ({ ...each, peerUrl: "http://site-1.test" })),
  });
  await first.changeMembers(moved, 5_000);
  await cluster.join(2);
  await first.changeVoters([one, two], { timeoutMs: 10_000 });
  await until("datacenter 2 serves", () => cluster.replica(2).report().problems.length === 0);
});

test("a transfer that restarts at another source discards the earlier data, and refuses the old source's late pages", async (t) => {
  const cluster = await createMemoryCluster({ datacenters: 3, learns: false });
  t.after(() => cluster.stop());
  await cluster.begin();
  const learner = () => cluster.replica(2);
  await cluster.join(2);
  for (let cursor = "", done = false; !done; )
    ({ cursor, done } = await learner().learnPage({ source: one, cursor }));
  await cluster.replica(1).changeVoters([one, two], { timeoutMs: 10_000 });
  await until("datacenter 2 serves", () => cluster.replica(2).report().problems.length === 0);

  for (let i = 0; i < 6; i++) await cluster.propose(1, set(`k${i}`, "x"));
  for (let i = 0; i < 3; i++) await cluster.propose(2, add("n"));
  await cluster.join(3);
  const restore = overrideLimits(cluster.limits, { snapshotPageEntries: 3 });
  const joining = cluster.replica(3);
  const names = () => cluster.datacenter(3).disk.state.length;

  let first = await joining.learnPage({ source: one, cursor: "" });
  for (let i = 0; i < 200 && names() < 4; i++)
    first = await joining.learnPage({ source: one, cursor: first.cursor });
  assert.ok(names() >= 4);
  let second = await joining.learnPage({ source: two, cursor: "" });
  assert.equal(names(), 0);
  assert.equal(await codeOf(joining.learnPage({ source: one, cursor: first.cursor })), "notReady");
  assert.equal(names(), 0);
  for (let i = 0; i < 3; i++) await cluster.propose(1, add("n"));
  restore();
  while (!second.done) second = await joining.learnPage({ source: two, cursor: second.cursor });
  await until("datacenter 3 has activated", () => joining.report().epoch > 0);

  await cluster.replica(1).changeVoters([one, two, 3 as ReplicaId], { timeoutMs: 10_000 });
  await cluster.propose(1, add("n"));
  await until("all are the same", async () => {
    const digests = await Promise.all(
      [1, 2, 3].map((datacenter) => cluster.process(datacenter).store.digest()),
    );
    return new Set(digests).size === 1;
  });
  await until("datacenter 3 serves", () => joining.report().problems.length === 0);
  assert.equal(await cluster.read(3, "n"), "7");
  assert.equal((await joining.learnPage({ source: one, cursor: "" })).done, true);
});

test("RECONFIGURE 3: a page that an older transfer prefetched is not used by a newer one", async (t) => {
  const cluster = await sourceAndLearner(t);
  const sibling = cluster.replica(2);
  const { replica } = await cluster.start(2, { loops: "sync" });
  // Two pages: all but the last names, and the last.
  cluster.limits.snapshotPageEntries = cluster.datacenter(1).disk.state.length - 3;
  const step = async (from: typeof replica, cursor: string) =>
    (await from.learnPage({ source: one, cursor })).cursor;

  await step(replica, await step(replica, ""));
  // The prefetched page is read at datacenter 1 meanwhile.
  await virtualClock.sleep(300);
  for (let i = 0; i < 6; i++) await cluster.propose(1, set(`k${i}`, "new"));
  const second = await step(sibling, await step(sibling, ""));
  for (let cursor = second, done = false; !done; )
    ({ cursor, done } = await replica.learnPage({ source: one, cursor }));
  await until(
    "its other process knows that the snapshot is complete",
    () => sibling.report().epoch > 0,
  );
  for (let i = 0; i < 6; i++) assert.equal(await cluster.local(2, `k${i}`), "new");
});

test("RECONFIGURE 3: a transfer completes even if more changes happen during it than the source retains", async (t) => {
  const cluster = await sourceAndLearner(t, { keys: 40, changesMax: 12 });
  Object.assign(cluster.limits, { snapshotPageEntries: 4, snapshotPagesTogether: 2 });
  const learner = cluster.replica(2);
  let pages = 0;
  const lag = () =>
    cluster
      .replica(1)
      .report()
      .peers.find(({ id }) => id === 2)?.lag ?? 0;
  await until("a learner without a snapshot is reported as lagging", () => lag() >= 40);
  for (let cursor = "", done = false; !done; pages++) {
    ({ cursor, done } = await learner.learnPage({ source: one, cursor }));
    assert.notEqual(!done && cursor, "", "restarted");
    // Keys behind the page and before it.
    if (pages < 20) await cluster.propose(1, set(`k${(pages * 7) % 40}`, `new ${pages}`));
  }
  assert.ok(pages > 14);
  await until(
    "both are the same",
    async () =>
      (await cluster.process(1).store.digest()) === (await cluster.process(2).store.digest()),
  );
});

test("RECONFIGURE 3: a transfer does not restart when the changes take more pages than the records", async (t) => {
  const cluster = await sourceAndLearner(t, { keys: 160, changesMax: 6 });
  Object.assign(cluster.limits, {
    snapshotPageEntries: 4,
    snapshotPagesTogether: 2,
    snapshotChangesEntries: 1,
  });
  let pages = 0;
  for (let cursor = "", done = false; !done; pages++) {
    ({ cursor, done } = await cluster.replica(2).learnPage({ source: one, cursor }));
    assert.notEqual(!done && cursor, "", `restarted after ${pages} pages`);
    if (pages % 2 === 0) await cluster.propose(1, set("k0", `new ${pages}`));
  }
});

const textOf = (cursor: string) => Buffer.from(cursor, "base64").toString("latin1");

/** Goes on from a cursor to the end: how many records that took. */
async function finish({ replica }: Process, from: string): Promise<number> {
  let records = 0;
  for (let cursor = from, done = false; !done; ) {
    const page = await replica.learnPage({ source: one, cursor });
    assert.equal(page.problem, undefined);
    assert.doesNotMatch(textOf(page.cursor), /jane/);
    ({ cursor, done } = page);
    records += page.copied;
  }
  return records;
}

/**
 * Datacenter 1 has 40 keys that name a person, and datacenter 2 has received about half of them.
 * `cursors`: after each step.
 */
async function halfTransferred(t: { after(fn: () => unknown): void }) {
  const cluster = await sourceAndLearner(t, { keys: 0 });
  for (let i = 10; i < 50; i++) await cluster.propose(1, set(`jane/${i}`, "x"));
  Object.assign(cluster.limits, { snapshotPageEntries: 4, snapshotPagesTogether: 3 });
  const learner = cluster.process(2);
  const cursors = [""];
  let transferred: TransferRecord | null = null;
  while (transferred === null || transferred.upTo < "kjane/30") {
    const { cursor } = await learner.replica.learnPage({
      source: one,
      cursor: cursors.at(-1) as string,
    });
    assert.doesNotMatch(textOf(cursor), /jane/);
    cursors.push(cursor);
    [transferred = null] = await learner.store.read("copied", [""]);
  }
  const put = (record: TransferRecord | null) =>
    learner.store.transact((tx) => tx.put({ kind: "copied", id: "", record }));
  const assertSame = async () =>
    assert.equal(await cluster.process(1).store.digest(), await cluster.process(2).store.digest());
  const names = cluster.datacenter(1).disk.state.length;
  return {
    cluster,
    newcomer: learner,
    cursors,
    last: cursors.at(-1) as string,
    copied: transferred,
    names,
    put,
    assertSame,
  };
}

test("RECONFIGURE 3: cursors contain no key name, and another process resumes from the stored position", async (t) => {
  const { cluster, newcomer: learner, cursors, names, assertSame } = await halfTransferred(t);
  await learner.kill();
  const next = await cluster.start(2);
  for (const key of ["jane/10", "jane/49", "jane/50"])
    await cluster.propose(1, set(key, "changed"));
  const records = await finish(next, cursors[1] as string);
  assert.ok(
    records < names - 15,
    `${records} of ${names} records were transferred, though half of them were there`,
  );
  await assertSame();
  assert.deepEqual(
    await next.store.read("copied", [""]),
    [null],
    "nothing needs the name any more",
  );
});

for (const pages of [0, 3])
  test(`RECONFIGURE 3: a transfer resumes from the cursor of an older build, which has the name: after ${pages} pages`, async (t) => {
    const {
      newcomer: learner,
      last,
      copied: transferred,
      names,
      put,
      assertSame,
    } = await halfTransferred(t);
    // That build writes no such record.
    await put(null);
    const older = JSON.stringify({ ...JSON.parse(textOf(last)), after: transferred.upTo, pages });
    const records = await finish(learner, Buffer.from(older, "latin1").toString("base64"));
    assert.ok(
      records < names - 15,
      `${records} of ${names} records were transferred, though half of them were there`,
    );
    await assertSame();
  });

for (const whose of ["no snapshot", "another snapshot"])
  test(`RECONFIGURE 3: with the stored position of ${whose}, the transfer starts from the first page`, async (t) => {
    const {
      newcomer: learner,
      last,
      copied: transferred,
      names,
      put,
      assertSame,
    } = await halfTransferred(t);
    await put(whose === "no snapshot" ? null : { copy: transferred.copy - 1, upTo: "kz" });
    assert.ok((await finish(learner, last)) >= names);
    await assertSame();
  });

test("RECONFIGURE 3: a page that is stored late puts no older value or idempotency record back", async (t) => {
  const cluster = await sourceAndLearner(t);
  await cluster
    .replica(1)
    .propose({ commands: [set("k0", "old")], idempotencyKey: "0", timeoutMs: 5_000 });
  Object.assign(cluster.limits, {
    snapshotPageEntries: cluster.datacenter(1).disk.state.length - 1,
    snapshotPagesTogether: 1,
  });
  const sibling = cluster.replica(2);
  let resolve = (): void => undefined;
  const release = new Promise<void>((done) => {
    resolve = done;
  });
  let isHeld = false;
  const held = (store: Store): Store => ({
    ...store,
    transact: async (step) =>
      (isHeld ? release : Promise.resolve()).then(() => store.transact(step)),
  });
  const { replica: slow } = await cluster.start(2, { loops: "sync", store: held });
  const { cursor: begun } = await sibling.learnPage({ source: one, cursor: "" });
  isHeld = true;
  const late = slow.learnPage({ source: one, cursor: begun });
  // Its page is read at datacenter 1 meanwhile, with the old values.
  await virtualClock.sleep(300);
  for (let i = 0; i < 6; i++) await cluster.propose(1, set(`k${i}`, "new"));
  const { cursor: transferred } = await sibling.learnPage({ source: one, cursor: begun });
  const { cursor: followed } = await sibling.learnPage({ source: one, cursor: transferred });
  // As if its hour had been closed and the key used again.
  const localRecord = () => cluster.process(2).store.read("idempotency", ["0"]);
  const [record] = await localRecord();
  assert.ok(record !== null && record !== undefined);
  const stampMs = record.stampMs + 1;
  await cluster.process(2).store.transact((tx) => {
    tx.put({ kind: "idempotency", id: "0", record: { ...record, stampMs } });
  });
  resolve();
  await late;
  assert.equal((await localRecord())[0]?.stampMs, stampMs);
  for (let cursor = followed, done = false; !done; ) {
    const page = await sibling.learnPage({ source: one, cursor });
    assert.equal(page.problem, undefined);
    ({ cursor, done } = page);
  }
  for (let i = 0; i < 6; i++) assert.equal(await cluster.local(2, `k${i}`), "new");
});

test("RECONFIGURE 3: pages of large idempotency records fit into a message, and cover all records", async (t) => {
  const cluster = await sourceAndLearner(t);
  const source = cluster.replica(1);
  await cluster.propose(1, set("large", "v".repeat(fixedLimits.valueBytesMax)));
  const refused: Command = {
    kind: "checkAndSet",
    key: "large" as Key,
    expect: { kind: "version", version: 9 },
    newValue: null,
  };
  for (let i = 0; i < 12; i++)
    await source.propose({ commands: [refused], idempotencyKey: `${i}`, timeoutMs: 5_000 });
  const send = async (request: PeerRequest) => {
    const response = await source.handle({
      header: cluster.replica(2).header(one),
      requests: [request],
    });
    assert.ok(
      encodeReply(LATEST_VERSION, response).length < fixedLimits.peerMessageBytesMax,
      request.kind,
    );
    return response.replies[0];
  };
  let recordCount = 0;
  for (let cursor: string | null = ""; cursor !== null; ) {
    const page = await send({ kind: "snapshotPage", cursor });
    assert.ok(page?.kind === "snapshotRecords" && page.cursor !== cursor);
    recordCount += page.writes.filter(({ kind }) => kind === "idempotency").length;
    cursor = page.cursor;
  }
  assert.equal(recordCount, 12);
  for (let after = "0-0", isEnd = false; !isEnd; ) {
    const page = await send({ kind: "snapshotChanges", after });
    assert.ok(page?.kind === "snapshotChangesOk" && page.position !== after);
    after = page.position;
    isEnd = page.executed !== null;
  }
});

test("RECONFIGURE 3: the source reads few large changes at once, however many there are", async (t) => {
  const cluster = await sourceAndLearner(t);
  const read: number[] = [];
  const counted = (store: Store): Store => ({
    ...store,
    changes: async (after, limit) => {
      const page = await store.changes(after, limit);
      read.push(page?.changes.length ?? 0);
      return page;
    },
  });
  await cluster.process(1).stop();
  await cluster.start(1, { store: counted });
  await until("datacenter 1 serves", () => cluster.replica(1).report().problems.length === 0);
  let { cursor, done } = await cluster.replica(2).learnPage({ source: one, cursor: "" });
  for (let i = 0; i < 80; i++) await cluster.propose(1, set(`k${i}`, "v".repeat(1_000)));
  cluster.limits.pageBytesMax = 10_000;
  while (!done) ({ cursor, done } = await cluster.replica(2).learnPage({ source: one, cursor }));
  assert.equal(await cluster.local(2, "k79"), "v".repeat(1_000));
  assert.ok(Math.max(...read) <= 32, `${read}`);
});

test("RECONFIGURE 3: a page is traversed a few times at most, not once for each of its records", async (t) => {
  const cluster = await createMemoryCluster({ datacenters: 2, learns: false });
  t.after(() => cluster.stop());
  await cluster.begin();
  await cluster.replica(1).propose({
    commands: Array.from({ length: 300 }, (_, i) => set(`k${i}`, "x")),
    idempotencyKey: null,
    timeoutMs: 5_000,
  });
  await cluster.process(2).stop();
  let runs = 0;
  let most = 0;
  const counting = (store: Store): Store => ({
    ...store,
    async transact(step) {
      runs = 0;
      const value = await store.transact((tx) => {
        runs++;
        return step(tx);
      });
      most = Math.max(most, runs);
      return value;
    },
  });
  // Without loops, nothing else of it writes meanwhile.
  const { replica } = await cluster.start(2, { loops: "sync", store: counting });
  await cluster.join(2);
  const first = await replica.learnPage({ source: one, cursor: "" });
  most = 0;
  const page = await replica.learnPage({ source: one, cursor: first.cursor });
  assert.ok(page.copied > 300);
  assert.ok(most < 10, `${most} runs`);
});

test("RECONFIGURE 2: all processes of a joining replica report one incarnation, from their first response on", async (t) => {
  const cluster = await createMemoryCluster({ datacenters: 2 });
  t.after(() => cluster.stop());
  await cluster.replica(1).bootstrap({
    clusterName: "test",
    name: "dc-1",
    peerUrl: "http://site-1.test",
    apiUrl: "http://site-1.test",
  });
  await cluster.process(2).stop();
  const datacenter = cluster.datacenter(2);
  datacenter.disk = createMemoryDisk();
  datacenter.hooks = { latency: () => virtualClock.sleep(100) };
  const starting = [cluster.start(2), cluster.start(2)];
  // The first process to reach the store chooses the incarnation, and the last one started
  // responds.
  const reported = await cluster.replica(1).healthCheck("http://site-2.test");
  datacenter.hooks = {};
  for (const { replica } of await Promise.all(starting))
    assert.equal(replica.report().incarnation, reported.incarnation);
});

test("RECONFIGURE 3: a voter starts no snapshot transfer, whatever a member sends it", async (t) => {
  const cluster = await createMemoryCluster({ datacenters: 2 });
  t.after(() => cluster.stop());
  await cluster.form(2);
  const request = {
    kind: "beginLearning",
    learnId: "another",
    clusterName: "test",
    links: [],
    sources: [9 as ReplicaId],
  } as const;
  const { replies } = await cluster
    .replica(2)
    .handle({ header: cluster.replica(1).header(two), requests: [request] });
  assert.deepEqual(replies, [{ kind: "ok" }]);
  assert.deepEqual(cluster.process(2).learnings, ["learn-2"]);
});

test("a prefetched page is fetched again after later changes were applied, which may have purged a tombstone in it", async (t) => {
  const cluster = await sourceAndLearner(t, { keys: 6 });
  const sent = new Set<string>();
  const noted = (store: Store): Store => ({
    ...store,
    async read(kind, ids) {
      const records = await store.read(kind, ids);
      for (const id of ids) sent.add(id);
      return records;
    },
  });
  await cluster.process(1).stop();
  await cluster.start(1, { store: noted });
  const source = cluster.replica(1);
  const learner = cluster.replica(2);
  await until("datacenter 1 serves", () => source.report().problems.length === 0);
  await source.upgradeFormat({ timeoutMs: 10_000, check: async () => {}, enablePurging: true });
  await cluster.propose(1, { kind: "delete", key: "k5" as Key });
  cluster.limits.snapshotPageEntries = 2;
  const isTransferred = (name: string) => cluster.datacenter(2).disk.records.has(`v:${name}`);
  let { cursor, done } = await learner.learnPage({ source: one, cursor: "" });
  while (!isTransferred("k3")) ({ cursor } = await learner.learnPage({ source: one, cursor }));
  assert.ok(!isTransferred("k5"));
  await until("the next page was read", () => sent.has("k5"));
  await cluster.propose(1, { kind: "forget", key: "k5" as Key, version: 2 });
  // The next step follows the changes.
  const restore = overrideLimits(cluster.limits, { snapshotPagesTogether: 1 });
  ({ cursor } = await learner.learnPage({ source: one, cursor }));
  restore();
  while (!done) {
    const page = await learner.learnPage({ source: one, cursor });
    assert.equal(page.problem, undefined);
    ({ cursor, done } = page);
  }
  assert.ok(!isTransferred("k5"));
});
