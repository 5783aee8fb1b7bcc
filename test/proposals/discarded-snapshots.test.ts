/**
 * Races between the processes of a learner when a snapshot is discarded, abandoned or completed
 * twice. RECONFIGURE steps 3 and 10b.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Store } from "../../proposals/ports.ts";
import type { Command, Key, ReplicaId, Slot, Write } from "../../protocol/types.ts";
import { overrideLimits } from "../support/limits.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, set, textOf, until } from "../support/virtual-cluster.ts";
import {
  altered,
  faulty,
  holding,
  isKey,
  transferAlmostAll,
  transferSnapshot,
  unaware,
  withLearner,
} from "./learner.ts";

const one = 1 as ReplicaId;
const voters = (...ids: number[]) => ids as ReplicaId[];
const add = (key: string): Command => ({ kind: "add", key: key as Key, delta: 1n });

test("10b: a late completion does not bring back a discarded snapshot", async (t) => {
  const end = holding(({ kind, record }) => kind === "progress" && record !== null);
  const fault = faulty(isKey("late"), altered);
  const {
    cluster,
    newcomer: learner,
    beside,
  } = await withLearner(t, { voters: 1, fault, learns: false, worker: end.wrap });
  await cluster.join(2);
  const cursor = await transferAlmostAll(learner);
  await until("the worker knows who it is", () => beside.replica.report().self === 2);
  const late = codeOf(beside.replica.learnPage({ source: one, cursor }));
  await until("it is about to complete the snapshot", () => end.state.isHeld);
  await transferSnapshot(learner);
  await until("the snapshot serves", () => learner.replica.report().epoch === 1);

  fault.state.isArmed = true;
  await cluster.propose(1, set("late", "right"));
  await until("it has executed something else", () => fault.state.times === 1);
  const changed = cluster.replica(1).changeVoters(voters(1, 2), { timeoutMs: 30_000 });
  await until("its snapshot is discarded", () => learner.learnings.length === 2);
  end.state.release();
  assert.equal(await late, "notReady");
  assert.deepEqual(await learner.store.read("progress", [""]), [null]);
  await transferSnapshot(learner);
  await changed;
  assert.equal(await cluster.local(2, "late"), "right");
});

test("3: two calls that complete one snapshot at two positions do not execute twice what is between them", async (t) => {
  const isEnd = ({ kind, record }: Write) => kind === "progress" && record !== null;
  const early = holding(isEnd);
  const late = holding(isEnd);
  const fault = faulty(isKey("none"), altered);
  const {
    cluster,
    newcomer: learner,
    beside,
  } = await withLearner(t, { voters: 1, fault, learns: false, worker: early.wrap });
  const third = await cluster.start(2, { loops: "sync", store: late.wrap });
  await cluster.join(2);
  const cursor = await transferAlmostAll(learner);
  for (const { replica } of [beside, third])
    await until("it knows who it is", () => replica.report().self === 2);
  const first = codeOf(beside.replica.learnPage({ source: one, cursor }));
  await until("the first call is about to complete the snapshot", () => early.state.isHeld);
  for (let i = 0; i < 3; i++) await cluster.propose(1, add("n"));
  const second = codeOf(third.replica.learnPage({ source: one, cursor }));
  await until(
    "the second has stored what came since, and is about to end it too",
    () => late.state.isHeld,
  );
  early.state.release();
  assert.equal(await first, "notReady");
  late.state.release();
  assert.equal(await second, "none");
  await cluster.propose(1, add("n"));
  await until(
    "both are the same",
    async () => (await cluster.local(2, "n").catch(() => null)) === "4",
  );
  assert.equal(await learner.store.digest(), await cluster.process(1).store.digest());
});

test("10b: a mismatch in one snapshot does not discard the next", async (t) => {
  const throws = (write: Write) =>
    write.kind === "ends" && (write.record?.resyncCause ?? null) !== null;
  const soon = holding(throws);
  const late = holding(throws);
  const on = holding((write) => write.kind === "replica" && write.record?.epoch === 2);
  const fault = faulty(isKey("late"), altered);
  const {
    cluster,
    newcomer: learner,
    beside,
  } = await withLearner(t, {
    voters: 1,
    fault: { ...fault, wrap: (store) => fault.wrap(on.wrap(soon.wrap(store))) },
    worker: late.wrap,
  });
  await cluster.join(2);
  fault.state.isArmed = true;
  await cluster.propose(1, set("late", "right"));
  await until("it has executed something else", () => fault.state.times === 1);
  const changed = cluster.replica(1).changeVoters(voters(1, 2), { timeoutMs: 30_000 });
  await until("both have found it", () => soon.state.isHeld && late.state.isHeld);
  soon.state.release();
  await until("a new snapshot is on its way through epoch 1", () => on.state.isHeld);
  assert.equal(await cluster.local(2, "late"), "right");
  late.state.release();
  await virtualClock.sleep(200);
  on.state.release();
  await changed;
  assert.deepEqual(
    [...beside.learnings, ...learner.learnings],
    ["learn-2", "copy anew: since the end of epoch 1, from 1"],
  );
  assert.equal(await cluster.local(2, "late"), "right");
});

test("10b: the instances executed in an abandoned snapshot are in the next one", async (t) => {
  const fault = faulty(isKey("late"), altered);
  const stale = unaware(t);
  const {
    cluster,
    newcomer: learner,
    beside,
  } = await withLearner(t, { voters: 3, fault, learns: false, worker: stale.wrap, loops: "all" });
  await cluster.join(4);
  await transferSnapshot(learner);
  await until("both processes take part", () =>
    [learner, beside].every(({ replica }) => replica.report().epoch > 0),
  );
  fault.state.isArmed = true;
  await cluster.propose(1, set("late", "right"));
  await until("it has executed something else", () => fault.state.times === 1);
  stale.begin();
  const epoch = await cluster.replica(1).changeVoters(voters(1, 2), { timeoutMs: 30_000 });
  await until("its snapshot is discarded", () => learner.learnings.length === 2);
  await until(
    "datacenter 3 is in the new epoch",
    () => cluster.replica(3).report().epoch === epoch,
  );

  // Datacenter 3 receives nothing more. The transfer from datacenter 1 breaks off between two
  // instances above the executed prefix.
  const restore = overrideLimits(cluster.limits, { catchUpBatch: 1 });
  await cluster.process(1).store.transact((tx) => {
    const slots = tx.get("slots", "");
    if (slots !== null)
      tx.put({ kind: "slots", id: "", record: { ...slots, next: (slots.next + 1) as Slot } });
  });
  let downloads = 0;
  cluster.intercept(({ from, to, request }) => {
    if (from === 4 && to === 1 && request.kind === "downloadInstances" && ++downloads > 1)
      return "refused";
    if (from === 4 && request.kind.startsWith("snapshot")) return "deliver";
    return from === 3 || to === 3 || (to === 4 && request.kind === "commit") ? "lost" : "deliver";
  });
  for (const key of ["x", "y"]) await cluster.propose(1, set(key, "1"));
  assert.equal(await codeOf(transferSnapshot(learner)), "notReady");
  assert.equal(downloads, 2);
  // The process that does not know of all this yet checks what was executed meanwhile.
  await virtualClock.sleep(600);
  await transferSnapshot(learner, "", 3);
  restore();
  cluster.intercept(null);
  await learner.stop();
  stale.end();
  await until(
    "all hold the same",
    async () => (await beside.store.digest()) === (await cluster.process(1).store.digest()),
  );
});

test("10b: a read that a voter began is not served from an incomplete snapshot", async (t) => {
  const fault = faulty(isKey("late"), altered);
  const gate = { isArmed: false, isHeld: false, release: (): void => undefined };
  const released = new Promise<void>((resolve) => {
    gate.release = resolve;
  });
  const worker = (store: Store): Store => ({
    ...store,
    async read(kind, ids) {
      // The process is paused, so it does not learn what happens to its replica.
      if (gate.isArmed && (kind === "replica" || ids[0] === "k1")) {
        gate.isHeld ||= kind === "value";
        await released;
      }
      return store.read(kind, ids);
    },
  });
  const { cluster, newcomer: learner, beside } = await withLearner(t, { voters: 2, fault, worker });
  await cluster.join(3);
  await cluster.replica(1).changeVoters(voters(1, 2, 3), { timeoutMs: 20_000 });
  await until("it votes", () => beside.replica.report().problems.length === 0);
  gate.isArmed = true;
  const reading = codeOf(
    beside.replica
      .read("k1" as Key, "linearizable", 30_000)
      .then(textOf)
      .then((text) => assert.equal(text, "1")),
  );
  await until("it reads its state", () => gate.isHeld);

  await cluster.replica(1).changeVoters(voters(1, 2), { timeoutMs: 20_000 });
  fault.state.isArmed = true;
  await cluster.propose(1, set("late", "right"));
  await until("it has executed something else", () => fault.state.times === 1);
  let requests = 0;
  // It checks once whether the source is reachable, and stops after it has deleted its data.
  cluster.intercept(({ from, request }) =>
    from === 3 && request.kind === "snapshotChanges" && request.after === "" && ++requests > 1
      ? "lost"
      : "deliver",
  );
  await cluster.replica(1).changeVoters(voters(1), { timeoutMs: 20_000 });
  await until(
    "a new transfer has begun",
    () =>
      learner.learnings.length + beside.learnings.length === 2 &&
      cluster.datacenter(3).disk.state.length === 0,
  );
  gate.release();
  assert.match(await reading, /^(notReady|noQuorum)$/);
});

test("10b: a resyncing replica is no snapshot source, even if one of its processes does not know yet", async (t) => {
  const fault = faulty(isKey("late"), altered);
  const stale = unaware(t);
  const {
    cluster,
    newcomer: learner,
    beside,
  } = await withLearner(t, { voters: 1, fault, learns: false, worker: stale.wrap });
  await cluster.join(2);
  await transferSnapshot(learner);
  await until("both processes take part", () =>
    [learner, beside].every(({ replica }) => replica.report().epoch > 0),
  );
  fault.state.isArmed = true;
  await cluster.propose(1, set("late", "right"));
  await until("it has executed something else", () => fault.state.times === 1);
  stale.begin();
  const changed = cluster.replica(1).changeVoters(voters(1, 2), { timeoutMs: 30_000 });
  await until("its snapshot is discarded", () => learner.learnings.length === 2);
  const send = async (after: string) => {
    const requests = [{ kind: "snapshotChanges", after }] as const;
    return (
      await beside.replica.handle({ header: cluster.replica(1).header(2 as ReplicaId), requests })
    ).replies[0];
  };
  const before = await send("");
  assert.ok(before?.kind === "snapshotChangesOk");
  const end = send(before.position);
  stale.end();
  assert.equal((await end)?.kind, "refused");
  await transferSnapshot(learner);
  await changed;
});
