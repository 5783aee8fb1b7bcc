/**
 * A replica on PostgreSQL reads no more than it needs in the background, and long scans stay off
 * the connection of its clients' reads.
 */
import assert from "node:assert/strict";
import { after, before, type TestContext, test } from "node:test";
import { handleSnapshotPage } from "../../proposals/membership/snapshot.ts";
import type { ScanStore, Store } from "../../proposals/ports.ts";
import { scanTombstones } from "../../proposals/tombstones/scan.ts";
import type { Key, ReplicaId } from "../../protocol/types.ts";
import { systemClock } from "../../server/clock.ts";
import { backlogLimits, createLimits } from "../../sim/limits.ts";
import { startPostgres, type TestPostgres } from "../support/postgres.ts";
import { standaloneContext } from "../support/standalone-context.ts";
import { createMemoryCluster } from "../support/steady-cluster.ts";
import { set } from "../support/virtual-cluster.ts";
import { until } from "../support/wait.ts";
import { put, putAll } from "./store-harness.ts";
import { postgresHarness } from "./store-postgres-harness.ts";

let server: TestPostgres;
before(async () => {
  server = await startPostgres();
});
after(() => server.stop());

const KEYS = Array.from({ length: 100 }, (_, i) => `k${100 + i}`);
const DELETED = KEYS.filter((_, i) => i % 10 === 0);

async function filledStore(t: TestContext) {
  const harness = postgresHarness(server.url);
  t.after(harness.stop);
  const store = await harness.open();
  await store.transact(
    putAll(...KEYS.map((key) => put(key, DELETED.includes(key) ? null : "v", 2))),
  );
  return { store, damage: harness.damage };
}

/** Records each call of these methods as `LABEL.METHOD`. */
function traced<T extends ScanStore>(store: T, label: string, calls: string[]): T {
  const methods = (["read", "readShort", "recordIds", "scanState"] as const).map((name) => [
    name,
    (...args: unknown[]) => {
      calls.push(`${label}.${name}`);
      return (store[name] as (...args: unknown[]) => unknown)(...args);
    },
  ]);
  return { ...store, ...Object.fromEntries(methods) };
}

function tracedContext(store: Store) {
  const calls: string[] = [];
  const both = {
    ...traced(store, "main", calls),
    scans: traced(store.scans as ScanStore, "scans", calls),
  };
  return {
    calls,
    ...standaloneContext({
      store: both,
      clock: systemClock,
      limits: createLimits({ pageEntriesMax: 4, ...backlogLimits(4) }),
    }),
  };
}

test("a purge reads the tombstones alone, from their index", async (t) => {
  const { ctx, calls } = tracedContext((await filledStore(t)).store);
  const found: string[] = [];
  for await (const page of scanTombstones(ctx, 0)) found.push(...page.map(({ key }) => key));
  assert.deepEqual(found, DELETED);
  assert.deepEqual(calls, ["scans.readShort", "scans.readShort", "scans.readShort"]);
});

test("a snapshot page is read on the connection for scans, which reports a corrupt record like any other", async (t) => {
  const { store, damage } = await filledStore(t);
  const { ctx, calls } = tracedContext(store);
  const page = await handleSnapshotPage(ctx, "");
  assert.equal(page.kind === "snapshotRecords" && page.writes.length, KEYS.length);
  assert.deepEqual(new Set(calls), new Set(["scans.scanState", "scans.read"]));
  await damage("v:k101");
  await assert.rejects(handleSnapshotPage(ctx, ""), /replica's PostgreSQL is corrupt/);
  assert.deepEqual([...ctx.votingGuard.corruptRecords.keys()], ["v:k101"]);
});

test("a learner discards its data in one pass, and then counts tombstones without a scan", async (t) => {
  const { store } = await filledStore(t);
  const cluster = await createMemoryCluster({
    datacenters: 2,
    learns: false,
    limits: { pageEntriesMax: 4, ...backlogLimits(4), purgeEveryMs: 20, countCheckMs: 20 },
  });
  try {
    await store.transact((tx) =>
      tx.put({ kind: "disk", id: "", record: { incarnation: "0".repeat(32) } }),
    );
    const starts: (string | null)[] = [];
    const watched: Store = {
      ...store,
      scanState: (page) => store.scanState(page).finally(() => starts.push(page.after)),
      recordIds: (kind, page) =>
        kind === "value" ? assert.fail("all keys are scanned") : store.recordIds(kind, page),
    };
    await cluster.process(2).stop();
    const { replica, fatal } = await cluster.start(2, { store: () => watched });
    await cluster.begin();
    await cluster.propose(1, set("gone", "x"));
    await cluster.propose(1, { kind: "delete", key: "gone" as Key });
    await cluster.join(2);
    for (let cursor = "", done = false; !done; )
      ({ cursor, done } = await replica.learnPage({ source: 1 as ReplicaId, cursor }));
    assert.deepEqual(await store.recordIds("value", { after: "", limit: 9 }), ["gone"]);
    assert.equal(
      starts.filter((start) => start === null).length,
      2,
      "one pass, and one scan that finds nothing left",
    );
    await until("it is counted", () => replica.report().deletedKeys?.count === 1, 60_000);
    assert.deepEqual(fatal, []);
  } finally {
    await cluster.stop();
  }
});
