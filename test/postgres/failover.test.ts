/**
 * What the setting `failover` makes of a promoted standby, at a virtual IP address and behind
 * PgBouncer.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { increment, putAll } from "../proposals/store-harness.ts";
import { noPgBouncer, startPgBouncer } from "../support/pgbouncer.ts";
import { startPostgres, type TestPostgres } from "../support/postgres.ts";
import { withParameters } from "../support/postgres-admin.ts";
import { startPostgresProxy } from "../support/postgres-proxy.ts";
import { startStandby } from "../support/postgres-standby.ts";
import { startLoad } from "./load.ts";
import {
  assertOnly,
  assertRefusedAtStart,
  assertRefusedBy,
  diagnosedProblems,
  isUnacknowledged,
  newReplica,
  notReady,
  openStore,
  refusals,
  retried,
  stopAfter,
  type Test,
  versionOf,
} from "./stores.ts";

/** One URL that leads to the primary of the moment. */
type Address = { readonly url: string; repoint(to: TestPostgres): unknown };
type StartAddress = (t: Test, primary: TestPostgres) => Promise<Address>;

describe("at a virtual IP address", () =>
  failoverTests(async (t, primary) => {
    const proxy = await stopAfter(t, startPostgresProxy(primary.port));
    return { url: proxy.through(primary.url), repoint: ({ port }) => proxy.retarget(port) };
  }));

// An idle process keeps its connections to PgBouncer, so only its next request can show it the
// failover.
describe("behind PgBouncer", { skip: noPgBouncer }, () =>
  failoverTests((t, primary) => stopAfter(t, startPgBouncer(primary))),
);

function failoverTests(startAddress: StartAddress): void {
  test("failover=synchronous: every process notices, no acknowledged write is lost, and commits wait for a new standby", (t) =>
    synchronousFailover(t, startAddress));
  test("a promoted asynchronous standby is accepted only with a failover setting that was there before", (t) =>
    asynchronousFailover(t, startAddress));
}

async function setUp(t: Test, startAddress: StartAddress) {
  const primary = await stopAfter(t, startPostgres());
  const standby = await stopAfter(t, startStandby(primary));
  const address = await startAddress(t, primary);
  const failOver = async () => {
    await primary.kill();
    await standby.promote();
    await address.repoint(standby);
  };
  return { standby, address, failOver };
}

async function synchronousFailover(t: Test, startAddress: StartAddress): Promise<void> {
  const { standby, address, failOver } = await setUp(t, startAddress);
  await standby.makeSynchronous();
  const { url } = newReplica(address.url, { failover: "synchronous" });
  const open = async () => {
    const states: boolean[] = [];
    return {
      states,
      store: await openStore(t, url, { onStateChange: (isReachable) => states.push(isReachable) }),
    };
  };
  const busy = await open();
  const alsoBusy = await open();
  const reader = await open();
  const writer = await open();
  // With the key in its cache, this process's first request after the failover is a commit.
  await retried(() => writer.store.transact(increment("n")));
  const load = startLoad(t, [busy.store, alsoBusy.store]);
  await load.progress();
  await load.progress();
  await failOver();

  await retried(() => versionOf(reader.store));
  await assert.rejects(writer.store.transact(increment("n")), isUnacknowledged);
  for (const { store, states } of [busy, alsoBusy, reader, writer]) {
    await retried(() => versionOf(store));
    assert.deepEqual(states.slice(0, 3), [true, false, true]);
    await assert.rejects(store.transact(increment("n")), notReady(refusals.noStandby));
  }
  assertOnly(await diagnosedProblems(url), refusals.noStandby);

  await (await stopAfter(t, startStandby(standby))).makeSynchronous();
  await load.progress();
  await load.stop();
  assert.equal(await retried(() => writer.store.transact(increment("n"))), 1);
  await writer.store.transact(putAll({ kind: "value", id: "n", record: null }));
  await load.verify(await openStore(t, url));
  assert.deepEqual(await diagnosedProblems(url), []);
}

/** The standby has every commit, so only the timeline shows the promotion. */
async function asynchronousFailover(t: Test, startAddress: StartAddress): Promise<void> {
  const { standby, address, failOver } = await setUp(t, startAddress);
  const unset = newReplica(address.url).url;
  const storage = newReplica(address.url, { failover: "storage" }).url;
  // A commit that finds its connection dead ends in doubt, because no session follows.
  const writer = await openStore(t, unset, { resendMs: 0 });
  const reader = await openStore(t, unset);
  const trusting = await openStore(t, storage);
  for (const store of [writer, trusting]) await store.transact(increment("n"));
  await standby.catchUp();
  await failOver();

  await assert.rejects(writer.transact(increment("n")), isUnacknowledged);
  await assertRefusedBy([writer, reader], refusals.promoted);
  await assertRefusedAtStart(t, unset, refusals.promoted);
  for (const failover of ["synchronous", "storage"])
    await assertRefusedAtStart(t, withParameters(unset, { failover }), refusals.promoted);

  assert.equal(await retried(() => trusting.transact(increment("n"))), 1);
  assert.equal(await (await openStore(t, storage)).transact(increment("n")), 2);
  assert.deepEqual(await diagnosedProblems(storage), []);
  // The cure of the refusal.
  assert.equal(await (await openStore(t, newReplica(address.url).url)).transact(increment("n")), 0);
}
