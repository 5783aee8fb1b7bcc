/**
 * Which instances block the execution of which (PROPOSAL 52), and how a process with an empty cache
 * handles them.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { createBlocked } from "../../proposals/core/blocked.ts";
import type { Store, Transaction, TransactOptions } from "../../proposals/ports.ts";
import { instanceId } from "../../protocol/ids.ts";
import type { InstanceId, ReplicaId, ReplicaState, Slot } from "../../protocol/types.ts";
import { standaloneContext } from "../support/standalone-context.ts";
import { formed, set, until } from "../support/virtual-cluster.ts";

const [a, b, c, d] = [1, 2, 3, 4] as InstanceId[] as [
  InstanceId,
  InstanceId,
  InstanceId,
  InstanceId,
];

describe("a blocked instance", () => {
  test("is released once, by its blocker", () => {
    const blocked = createBlocked({ monotonicMs: () => 0 });
    blocked.block(a, d);
    blocked.block(b, d);
    blocked.block(c, a);
    assert.deepEqual(blocked.release(d), [a, b]);
    assert.deepEqual(blocked.release(d), []);
    assert.deepEqual([...blocked.by], [[c, a]]);
  });

  test("waits for one blocker at a time, the one named last", () => {
    const blocked = createBlocked({ monotonicMs: () => 0 });
    blocked.block(a, c);
    blocked.block(a, d);
    assert.deepEqual(blocked.release(c), []);
    assert.deepEqual(blocked.release(d), [a]);
  });

  test("is no longer tracked once it is unblocked", () => {
    const blocked = createBlocked({ monotonicMs: () => 0 });
    blocked.block(a, d);
    blocked.unblock(a);
    blocked.unblock(a);
    assert.deepEqual([blocked.on.size, blocked.by.size], [0, 0]);
  });
});

test("a blocked instance that another process of this replica executed is no longer tracked", async () => {
  const { ctx, parts } = standaloneContext();
  ctx.identity.replica = { self: 1, epoch: 1 } as unknown as ReplicaState;
  const roots = [1, 2, 3].map((slot) => instanceId(1 as ReplicaId, slot as Slot));
  for (const root of roots) ctx.blocked.setFloor(root, [], []);
  for (const root of roots.slice(0, 2)) ctx.executed.add(root);
  await parts.recovery.sweep();
  assert.deepEqual([...ctx.blocked.floors.keys()], roots.slice(2));
});

/** Counts how often steps are run, and again because they lacked a record or lost a race. */
function counting(runs: { count: number }): (store: Store) => Store {
  return (store) => ({
    ...store,
    transact: <T>(step: (tx: Transaction) => T) =>
      store.transact((tx) => {
        runs.count++;
        return step(tx);
      }),
  });
}

test("a backlog behind one write is executed in transactions that Redis can take, however large it is", async (t) => {
  const cluster = await formed(t, { limits: { transactionBytesMax: 50_000 } });
  // Datacenter 3 has all of them but the first, and its fetches of that one fail.
  let first: InstanceId | null = null;
  cluster.intercept(({ from, to, request }) => {
    if (from === 3 && (request.kind === "downloadInstances" || request.kind === "recover"))
      return "lost";
    if (to !== 3 || request.kind !== "commit") return "deliver";
    first ??= request.id;
    return request.id === first ? "lost" : "deliver";
  });
  for (let i = 0; i < 60; i++)
    await cluster.propose(1 + (i % 2), set("hot", `${i}`.padEnd(5_000, ".")), 10_000);
  let most = 0;
  cluster.datacenter(3).disk.watch = ({ appends }) => {
    most = Math.max(most, appends.length);
  };
  cluster.intercept(null);
  await until(
    "it has caught up",
    async () => (await cluster.local(3, "hot"))?.startsWith("59.") === true,
    20_000,
  );
  assert.ok(most > 1 && most <= 20, `${most} of 5,000 bytes each were executed in one transaction`);
});

test("a process that starts with hundreds of instances missing runs a few steps for each of them", async (t) => {
  const cluster = await formed(t);
  const write = async (datacenter: number, count: number) => {
    for (let i = 0; i < count; i++)
      await cluster.propose(datacenter, set(`hot-${i % 3}`, `${datacenter}.${i}`), 10_000);
  };
  await write(1, 1);
  await cluster.process(1).kill();
  await Promise.all([write(2, 150), write(3, 150)]);
  // The missed instances arrive late, so that new writes have something to wait for.
  cluster.intercept(({ from, request }) =>
    from === 1 && request.kind === "downloadInstances" ? 300 : "deliver",
  );
  const runs = { count: 0 };
  await cluster.start(1, { store: counting(runs) });
  await Promise.all([write(2, 100), write(3, 100)]);
  await until(
    "it has caught up",
    async () => (await cluster.local(1, "hot-0")) === (await cluster.local(2, "hot-0")),
    20_000,
  );
  await cluster.read(1, "hot-0", 10_000);
  // Replanning for each uncached record, and for all blocked instances at each scan, took tens of
  // thousands.
  assert.ok(runs.count < 5_000, `${runs.count} steps were run for 500 instances`);
});

test("commits that lose races leave the execution to one transaction for all of them", async (t) => {
  const cluster = await formed(t);
  await cluster.process(3).stop();
  let stored = 0;
  const executions: number[] = [];
  let goOn = () => {};
  const allStored = new Promise<void>((resolve) => {
    goOn = resolve;
  });
  /**
   * Each transaction loses five races, then wins. The first one that executes anything is held
   * until all commits are stored.
   */
  const losing = (store: Store): Store => ({
    ...store,
    async transact<T>(step: (tx: Transaction) => T, options?: TransactOptions) {
      let commits = 0;
      let appends = 0;
      const watched = (tx: Transaction) => {
        commits = 0;
        appends = 0;
        return step({
          ...tx,
          put(write) {
            if (
              write.kind === "instance" &&
              write.record?.phase === "committed" &&
              !write.record.executed
            )
              commits++;
            tx.put(write);
          },
          append(change) {
            appends++;
            tx.append(change);
          },
        });
      };
      for (let race = 0; race < 5; race++) {
        const run = store.transact((tx) => {
          watched(tx);
          throw new Error("this race is lost");
        });
        await run.catch(() => {});
      }
      if (appends > 0) await allStored;
      const result = await store.transact(watched, options);
      stored += commits;
      if (appends > 0) executions.push(appends);
      return result;
    },
  });
  await cluster.start(3, { store: losing });
  for (let i = 0; i < 40; i++) await cluster.propose(1, set(`key-${i}`, `${i}`), 10_000);
  await until("datacenter 3 has stored all commits", () => stored >= 40, 20_000);
  goOn();
  await until(
    "datacenter 3 has executed the last one",
    async () => (await cluster.local(3, "key-39")) === "39",
    20_000,
  );
  assert.ok(
    executions.length < 10,
    `${executions.length} transactions executed 40 instances: ${executions}`,
  );
});
