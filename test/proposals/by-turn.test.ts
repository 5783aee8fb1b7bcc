/** The reads of one turn of the event loop share their work: PROPOSAL 61d and 60. */
import assert from "node:assert/strict";
import { describe, type TestContext, test } from "node:test";
import type { Replica } from "../../proposals/api.ts";
import type { Clock, Store } from "../../proposals/ports.ts";
import type { Key } from "../../protocol/types.ts";
import { createReadBudget } from "../../server/http/read-budget.ts";
import { recordName } from "../../store/keys.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set, textOf, until } from "../support/virtual-cluster.ts";
import { virtualServer } from "../support/virtual-servers.ts";

const { sleep } = virtualClock;
const TIMEOUT_MS = 10_000;
const MAX_AGE_MS = 2_000;

const modes = {
  local: (replica: Replica, key: string, timeoutMs = TIMEOUT_MS) =>
    replica.read(key as Key, "local", timeoutMs),
  optimistic: (replica: Replica, key: string, timeoutMs = TIMEOUT_MS) =>
    replica.read(key as Key, "optimistic", timeoutMs),
  bounded: (replica: Replica, key: string, timeoutMs = TIMEOUT_MS) =>
    replica.readIfFresh(key as Key, MAX_AGE_MS, timeoutMs),
  linearizable: (replica: Replica, key: string, timeoutMs = TIMEOUT_MS) =>
    replica.read(key as Key, "linearizable", timeoutMs),
};

/**
 * Datacenter 3, whose turns take `turnMs` and whose store replies to a read of keys after
 * `replyMs`. Each key has its name as its value.
 */
async function startReader(t: TestContext, keys: readonly string[]) {
  const cluster = await formed(t);
  const probe = {
    turnMs: 0,
    replyMs: 0,
    reads: [] as (readonly string[])[],
    uptimeReadings: 0,
    readIndexes: 0,
    isResyncing: false,
  };
  const store = (real: Store): Store => ({
    ...real,
    async read(kind, ids) {
      const records = await real.read(kind, ids);
      if (kind === "replica" && probe.isResyncing) return [{ ...records[0], epoch: 0 }];
      if (kind !== "value" || !keys.includes(ids[0])) return records;
      probe.reads.push(ids);
      await sleep(probe.replyMs);
      return records;
    },
  });
  const clocks: Partial<Clock> = {
    afterTurn: (run) => void virtualClock.after(probe.turnMs, run),
    uptimeMs: () => {
      probe.uptimeReadings++;
      return virtualClock.uptimeMs();
    },
  };
  await cluster.process(3).stop();
  const { replica } = await cluster.start(3, { store, clocks });
  await until("3 votes", () => replica.report().problems.length === 0);
  await Promise.all(keys.map((key) => cluster.propose(3, set(key, key))));
  await until("reads are local", async () => (await modes.bounded(replica, keys[0])) !== null);
  cluster.intercept(({ from, to, request }) => {
    if (from === 3 && to === 1 && request.kind === "readIndex") probe.readIndexes++;
    return "deliver";
  });
  Object.assign(probe, { reads: [], uptimeReadings: 0 });
  return { cluster, replica, probe };
}

/**
 * Starts each read after the microtasks of the one before, as Node does for the requests of one
 * turn.
 */
async function inOneTurn(keys: readonly string[], read: (key: string) => Promise<unknown>) {
  const reads: Promise<unknown>[] = [];
  for (const key of keys) {
    reads.push(read(key));
    await new Promise((resolve) => process.nextTick(resolve));
  }
  return Promise.allSettled(reads).then((all) =>
    all.map(({ value, reason }) => (reason === undefined ? textOf(value) : reason.code)),
  );
}

for (const [mode, read] of Object.entries(modes)) {
  describe(`${mode} reads`, () => {
    test("of one turn read the store once, and each key once", async (t) => {
      const { replica, probe } = await startReader(t, ["a", "b", "c"]);
      const keys = ["a", "b", "a", "c", "b"];
      assert.deepEqual(await inOneTurn(keys, (key) => read(replica, key)), keys);
      assert.deepEqual(probe.reads, [["a", "b", "c"]]);
      assert.equal(probe.readIndexes, mode === "linearizable" ? 1 : 0);
    });

    test("of many keys are split into batches", async (t) => {
      const keys = Array.from({ length: 200 }, (_, i) => `k${i}`);
      const { replica, probe } = await startReader(t, keys);
      assert.deepEqual(await inOneTurn(keys, (key) => read(replica, key)), keys);
      assert.deepEqual(probe.reads.flat().sort(), [...keys].sort());
      assert.equal(Math.max(...probe.reads.map(({ length }) => length)), 99);
    });

    test("see the latest write if a read begins while the store is read for an earlier one", async (t) => {
      const { cluster, replica, probe } = await startReader(t, ["a"]);
      probe.replyMs = 300;
      const first = read(replica, "a");
      await until("the store was read", () => probe.reads.length === 1);
      await cluster.propose(3, set("a", "new"));
      const second = read(replica, "a");
      assert.deepEqual([textOf(await first), textOf(await second)], ["a", "new"]);
    });

    test("in one batch each have their own timeout", async (t) => {
      const { replica, probe } = await startReader(t, ["a", "b"]);
      probe.replyMs = 1_000;
      const results = await inOneTurn(["a", "b"], (key) =>
        read(replica, key, key === "a" ? 100 : TIMEOUT_MS),
      );
      assert.deepEqual(results, [mode === "linearizable" ? "noQuorum" : "notReady", "b"]);
    });
  });
}

for (const mode of ["local", "optimistic", "linearizable"] as const) {
  test(`a corrupt key fails only its own ${mode} readers`, async (t) => {
    const { cluster, replica } = await startReader(t, ["a", "bad", "c"]);
    const bytes = cluster.datacenter(3).disk.records.get(recordName("value", "bad"));
    bytes[bytes.length - 1] ^= 1;
    const results = await inOneTurn(["a", "bad", "c", "bad"], (key) => modes[mode](replica, key));
    assert.deepEqual(results, ["a", "notReady", "c", "notReady"]);
  });
}

test("the bounded reads of one turn read the machine's uptime once", async (t) => {
  const { replica, probe } = await startReader(t, ["a"]);
  const bounds = [1_000, 2_000, 3_000, 4_000];
  await inOneTurn(bounds.map(String), (bound) =>
    replica.readIfFresh("a" as Key, Number(bound), TIMEOUT_MS),
  );
  assert.equal(probe.uptimeReadings, 1);
});

test("each read of a batch is held to its own bound, from when it began", async (t) => {
  const { cluster, replica, probe } = await startReader(t, ["a"]);
  cluster.isolate(3);
  probe.turnMs = 2 * MAX_AGE_MS;
  const patient = replica.readIfFresh("a" as Key, 60_000, TIMEOUT_MS);
  await cluster.propose(1, set("a", "new"));
  await sleep(MAX_AGE_MS + 1);
  assert.equal(await modes.bounded(replica, "a"), null);
  assert.equal(textOf(await patient), "a");
  assert.deepEqual(probe.reads, [["a"]]);
});

test("values that a bounded read loads and then discards count against the read budget", async (t) => {
  const { cluster, replica, probe } = await startReader(t, ["a"]);
  await cluster.propose(3, set("a", "x".repeat(2 ** 20)));
  const { throttle, spendBytes } = createReadBudget(2 ** 20);
  probe.isResyncing = true;
  const results = await Promise.all(
    Array.from({ length: 5 }, () =>
      replica.readIfFresh("a" as Key, MAX_AGE_MS, TIMEOUT_MS, throttle),
    ),
  );
  probe.isResyncing = false;
  assert.deepEqual([new Set(results), spendBytes(0)], [new Set([null]), false]);
});

test("plain and multiplexed requests of one turn share a batch", async (t) => {
  const { cluster, replica, probe } = await startReader(t, ["a", "b", "c", "d"]);
  const { app } = await virtualServer(t, { replica, store: cluster.process(3).store });
  probe.turnMs = 1_000;
  const requests = [
    { method: "GET", path: "/v1/kv/b?read=optimistic" },
    { method: "POST", path: "/v1/reads", body: { keys: ["c", "d", "a"], read: "local" } },
  ];
  const responses = await Promise.all([
    app.inject({ url: "/v1/kv/a?read=local" }),
    app.inject({ method: "POST", url: "/v1/joined", payload: { requests } }),
  ]);
  assert.deepEqual([responses[0].body, responses[1].body.match(/"status":200/g)?.length], ["a", 2]);
  assert.deepEqual(
    probe.reads.map((keys) => [...keys].sort()),
    [["a", "b", "c", "d"]],
  );
});

test("the writes of one turn share an instance (PROPOSAL 66)", async (t) => {
  const cluster = await formed(t);
  const instances = new Set<number>();
  await inOneTurn(["a", "b", "c"], async (key) => {
    instances.add((await cluster.propose(1, set(key, key))).instance);
    return { value: null };
  });
  assert.equal(instances.size, 1);
});
