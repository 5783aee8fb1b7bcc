/** A replica after an outage: what catching up costs, and what it refuses until then. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { Context } from "../../proposals/core/context.ts";
import type { Store } from "../../proposals/ports.ts";
import { committedIn } from "../../proposals/sync/catch-up.ts";
import { instanceId, instanceName } from "../../protocol/ids.ts";
import { blankInstance } from "../../protocol/instance.ts";
import { defaultLimits, fixedLimits } from "../../protocol/limits.ts";
import type { Epoch, Key, ReplicaId, Slot } from "../../protocol/types.ts";
import { encodeReply, LATEST_VERSION } from "../../protocol/wire/versioned.ts";
import { backlogLimits } from "../../sim/limits.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, formed, type MemoryCluster, set, until } from "../support/virtual-cluster.ts";

const two = 2 as ReplicaId;
const first = 1_000;
const idAt = (slot: number) => instanceId(two, slot as Slot);

/** Commits of slots in the column of datacenter 2, each depending on the one before it. */
async function commit(
  cluster: MemoryCluster,
  datacenter: number,
  from: number,
  to: number,
  epoch = 2,
): Promise<void> {
  const requests = Array.from({ length: to - from + 1 }, (_, i) => {
    const slot = from + i;
    const value = {
      seq: slot,
      entries: [
        {
          commands: [{ kind: "set", key: `k${slot}`, value: new Uint8Array(8) }],
          idempotency: null,
        },
      ],
    };
    const deps = { floor: slot === first ? [] : [[two, slot - 1]], explicit: [] };
    return { kind: "commit", epoch, id: idAt(slot), value, deps } as never;
  });
  for (let at = 0; at < requests.length; at += 100)
    await cluster.replica(datacenter).handle({
      header: cluster.replica(2).header(datacenter as ReplicaId),
      requests: requests.slice(at, at + 100),
    });
}

test("instances that wait for a missing one are replanned only once it is there, however many wait", async (t) => {
  const cluster = await formed(t);
  cluster.intercept(({ request }) =>
    ["recover", "sync", "downloadInstances"].includes(request.kind) ? "lost" : "deliver",
  );
  const { store, replica } = cluster.process(3);
  await store.transact((tx) => {
    const progress = tx.get("progress", "");
    assert.ok(progress !== null);
    const executed = progress.executed.filter(([column]) => column !== two);
    tx.put({
      kind: "progress",
      id: "",
      record: {
        ...progress,
        executed: [...executed, [two, first - 1]].sort(([a], [b]) => a - b) as never,
      },
    });
  });
  await replica.refresh();
  const missing = 60;
  const waiting = 1_500;
  await commit(cluster, 3, first + missing, first + missing + waiting - 1);
  const before = store.stats().transactions;
  for (let slot = first; slot < first + missing; slot++) await commit(cluster, 3, slot, slot);
  await until(
    "all are executed",
    async () =>
      (await store.read("instance", [instanceName(idAt(first + missing + waiting - 1))]))[0]
        ?.executed === true,
  );
  const transactions = store.stats().transactions - before;
  // One for each missing instance, one for each 32 that wait, and a few from the loops. Replanning
  // all each time would take half as many again.
  assert.ok(
    transactions < 1.3 * (missing + waiting / defaultLimits.executeRootsMax),
    `${transactions} transactions`,
  );
});

for (const [what, epoch] of [
  ["one that is missing", 2],
  ["the next epoch", 3],
] as const)
  test(`a process that starts with hundreds waiting for ${what} checks each of them once`, (t) =>
    startsWithMany(t, epoch));

async function startsWithMany(t: TestContext, epoch: number): Promise<void> {
  const cluster = await formed(t, { limits: { executeBatchMax: 16 } });
  cluster.intercept(({ request }) =>
    ["recover", "sync", "downloadInstances"].includes(request.kind) ? "lost" : "deliver",
  );
  await commit(cluster, 3, first + 1, first + 600, epoch);
  await cluster.process(3).kill();
  let read = 0;
  const counting = (store: Store): Store => ({
    ...store,
    read(kind, ids) {
      if (kind === "instance") read += ids.length;
      return store.read(kind, ids);
    },
  });
  await cluster.start(3, { store: counting });
  await until(
    "it has looked at them",
    async () => {
      const before = read;
      await virtualClock.sleep(600);
      return before >= 600 && read - before < 200;
    },
    30_000,
  );
  assert.ok(read < 3_000, `${read} were read`);
}

test("a replica that is far behind takes no proposals until it has caught up", async (t) => {
  const cluster = await formed(t);
  cluster.limits.lagMax = 5;
  cluster.isolate(3);
  for (let i = 0; i < 12; i++) await cluster.propose(1, set(`k${i}`, "1"));
  cluster.intercept(({ from, request }) =>
    from === 3 && request.kind === "downloadInstances" ? "lost" : "deliver",
  );
  cluster.heal();
  await until("datacenter 3 knows that it is behind", () =>
    cluster
      .replica(3)
      .report()
      .problems.some((problem) => problem.includes("is behind")),
  );
  assert.equal(await codeOf(cluster.propose(3, set("a", "1"))), "notReady");
  cluster.intercept(null);
  await until("datacenter 3 is ready", () => cluster.replica(3).report().problems.length === 0);
  await cluster.propose(3, set("a", "1"));
  assert.equal(await cluster.read(1, "a"), "1");
});

for (const silence of ["to everything", "to pages alone"])
  test(`a peer that stops responding ${silence} is not sent a request for every page when others have it all`, async (t) => {
    const cluster = await formed(t, {
      limits: {
        pageEntriesMax: 8,
        ...backlogLimits(8),
        downloadTimeoutMs: 60_000,
        slowPeerTimeoutMs: 60_000,
        lagMax: 5,
      },
    });
    cluster.isolate(3);
    for (let i = 0; i < 60; i++) await cluster.propose(1, set(`k${i}`, "1"));
    let silent = 0;
    let requests = 0;
    cluster.intercept(({ from, to, request }) => {
      if (from === 3 && request.kind === "downloadInstances") {
        if (silent === 0) silent = to;
        if (to === silent) requests++;
      }
      // From its first page on. Nothing is recovered or sent again, so that only fetching can bring
      // the instances.
      const isOfPages = request.kind === "downloadInstances" && to === silent;
      const isOfAll =
        silence === "to everything" && silent !== 0 && (from === silent || to === silent);
      return isOfPages || isOfAll || request.kind === "recover" || request.kind === "commit"
        ? "lost"
        : "deliver";
    });
    cluster.heal();
    await until("it has begun to fetch", () => requests > 0, 20_000);
    await until(
      "datacenter 3 is ready",
      () => cluster.replica(3).report().problems.length === 0,
      30_000,
    );
    assert.ok(requests < 3, `asked ${requests} times`);
  });

test("a replica that waits for many missing instances checks them together", async (t) => {
  const cluster = await formed(t);
  await cluster.process(3).kill();
  const writes = 40;
  for (let i = 0; i < writes; i++) await cluster.propose(1 + (i % 2), set("hot", `${i}`));
  // A heartbeat reports the stored progress, which follows execution by up to one interval.
  await until("the heartbeats report all writes", () =>
    [1, 2].every((at) =>
      cluster
        .replica(at)
        .report()
        .peers.some(({ lag }) => lag >= writes),
    ),
  );
  // The owners retry their latest Commits, which could otherwise bring all that is missing.
  cluster.intercept(({ from, request: { kind } }) =>
    (from === 3 ? ["recover", "downloadInstances"] : ["commit"]).includes(kind)
      ? "lost"
      : "deliver",
  );
  let looks = 0;
  const counting = (store: Store): Store => ({
    ...store,
    read: (kind, ids) => {
      if (kind === "instance") looks++;
      return store.read(kind, ids);
    },
  });
  const { replica } = await cluster.start(3, { store: counting });
  await until("datacenter 3 votes", () => /is behind/.test(replica.report().problems[0] ?? ""));
  looks = 0;
  const readers = Array.from({ length: 5 }, () =>
    codeOf(replica.read("hot" as Key, "linearizable", 1_000)),
  );
  assert.deepEqual(new Set(await Promise.all(readers)), new Set(["noQuorum"]));
  // Each second it scans two pages, twenty times for waiters and four times for stuck instances.
  // One read per instance would be 2,000.
  assert.ok(looks < 2 * writes + 100, `${looks} looks`);
  cluster.intercept(null);
  assert.equal(await cluster.read(3, "hot"), `${writes - 1}`);
});

test("a page of instances reads no more than a page, whatever is requested", async () => {
  let requests = 0;
  const read = async (_: string, names: readonly string[]) => {
    requests += names.length;
    return names.map(() => null);
  };
  const ranges = Array.from({ length: 1_000 }, () => ({
    replica: two,
    from: 1 as Slot,
    to: (2 ** 39) as Slot,
  }));
  assert.deepEqual(
    await committedIn({ store: { read }, limits: defaultLimits } as unknown as Context, ranges),
    [],
  );
  assert.equal(requests, defaultLimits.pageEntriesMax);
});

test("a page of instances is also bounded by the size of their deps", async () => {
  const explicit = Array.from({ length: defaultLimits.submitDepsMax }, (_, i) =>
    instanceId(1 as ReplicaId, (1_000_000 + i) as Slot),
  );
  const command = { kind: "set", key: "k" as Key, value: null } as const;
  const value = { seq: 1, entries: [{ commands: [command], idempotency: null }] };
  const record = {
    ...blankInstance(1 as Epoch, idAt(1)),
    phase: "committed",
    value,
    deps: { floor: [], explicit },
  };
  const read = async (_: string, names: readonly string[]) => names.map(() => record);
  const instances = await committedIn(
    { store: { read }, limits: defaultLimits } as unknown as Context,
    [{ replica: two, from: 1 as Slot, to: 500 as Slot }],
  );
  const header = {
    from: two,
    incarnation: "0".repeat(32),
    epoch: 1 as Epoch,
    status: "active",
    counter: 1,
  } as const;
  const { length } = encodeReply(LATEST_VERSION, {
    header,
    replies: [{ kind: "instances", instances }],
  });
  assert.ok(length <= fixedLimits.peerMessageBytesMax, `${length} bytes`);
});

test("a process with a cold cache executes a backlog without a rerun for each instance", async (t) => {
  const cluster = await formed(t, { limits: { planAheadMax: 32 } });
  cluster.isolate(2);
  await cluster.propose(1, set("missed", ""));
  await virtualClock.sleep(12_000);
  // Datacenter 2 gets the later commits, which all wait for the one that it missed.
  cluster.intercept(({ from, request }) =>
    from === two && ["downloadInstances", "recover"].includes(request.kind) ? "lost" : "deliver",
  );
  cluster.heal();
  await virtualClock.sleep(2_000);
  for (let i = 1; i <= 200; i++) await cluster.propose(1, set(`k${i % 2}`, `${i}`));
  await virtualClock.sleep(1_000);
  assert.equal(await cluster.local(2, "k0"), null);
  await cluster.process(2).stop();
  let mostRuns = 0;
  const store = (real: Store): Store => ({
    ...real,
    transact(step, options) {
      let runs = 0;
      return real.transact((tx) => {
        mostRuns = Math.max(mostRuns, ++runs);
        return step(tx);
      }, options);
    },
  });
  await cluster.start(2, { store });
  cluster.intercept(null);
  await until("the backlog is executed", async () => (await cluster.local(2, "k0")) === "200");
  assert.ok(mostRuns < 30, `a transaction ran ${mostRuns} times`);
});
