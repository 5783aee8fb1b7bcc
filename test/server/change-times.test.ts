/** A change has the time at which it was proposed (spec/KEYS.md, "Deleted values"). */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { findDeleted } from "../../admin/bulk/undelete.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { set } from "../support/virtual-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const { sleep, wallMs } = virtualClock;
const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;

/** @param skew the offset of datacenter 1's clock */
async function serve(t: TestContext, skew = { ms: 0 }) {
  const { cluster, servers, urlOf } = await virtualDatacenters(t, {}, undefined, {
    wallMs: (at) => wallMs() + (at === 1 ? skew.ms : 0),
  });
  const drop = async (at: number, key: string) => {
    await cluster.propose(at, set(key, "v"));
    const atMs = wallMs();
    await cluster.propose(at, { kind: "set", key, value: null });
    return atMs;
  };
  const search = async (at: number, sinceMs = 0) => {
    const client = virtualClient(t, { endpoints: [urlOf(at)] });
    const pages = [];
    for await (const page of findDeleted(client, {
      name: "",
      isPrefix: true,
      read: "linearizable",
      sinceMs,
    }))
      pages.push(page);
    const keys = pages.flatMap((page) => page.keys);
    return {
      names: keys.map(({ key }) => key),
      times: keys.map(({ atMs }) => atMs),
      reachMs: pages.at(-1).reachMs,
    };
  };
  return { cluster, servers, drop, search };
}

function assertNear(foundMs: number, wantedMs: number): void {
  assert.ok(Math.abs(foundMs - wantedMs) < 1_000, `off by ${foundMs - wantedMs} ms`);
}

test("after a catch-up, the times, their order and the reach of the stream are those of the proposals", async (t) => {
  const { cluster, drop, search } = await serve(t);
  cluster.isolate(3);
  const times = [];
  for (const [i, owner] of [2, 1, 2, 1].entries()) {
    times.unshift(await drop(owner, `missed/${i}`));
    await sleep(MINUTE_MS / 2);
  }
  cluster.heal();
  await sleep(10_000);
  times.unshift(await drop(1, "recent"));
  assert.deepEqual((await search(3, wallMs() - 20_000)).names, ["recent"]);
  const found = await search(3);
  assert.deepEqual(found.times, (await search(1)).times);
  for (const [i, atMs] of times.entries()) assertNear(found.times[i], atMs);
  const { changes } = await cluster.process(3).store.changes("0-1", 1_000);
  const { disk } = cluster.datacenter(3);
  disk.trimmed += disk.changes.splice(
    0,
    1 + changes.findIndex(({ change }) => change.writes[0]?.id === "missed/1"),
  ).length;
  assertNear((await search(3)).reachMs, times.at(-2));
  assert.deepEqual((await search(3, times.at(-2) + 1_000)).names, [
    "recent",
    "missed/3",
    "missed/2",
  ]);
});

for (const ms of [-HOUR_MS, HOUR_MS])
  test(`a proposer whose clock is off by ${ms} ms takes the time from the other voters`, async (t) => {
    const { drop, search } = await serve(t, { ms });
    await sleep(10_000);
    const atMs = await drop(1, "k");
    assertNear((await search(2)).times[0], atMs);
  });

test("a clock that has just jumped neither dates a delete in the future nor ends a search early", async (t) => {
  const skew = { ms: 0 };
  const { drop, search } = await serve(t, skew);
  skew.ms = HOUR_MS;
  await drop(1, "old");
  skew.ms = 0;
  await sleep(MINUTE_MS);
  await drop(2, "recent");
  skew.ms = -HOUR_MS;
  await drop(1, "backdated");
  assert.deepEqual((await search(2)).names, ["backdated", "recent", "old"]);
  assert.deepEqual((await search(2, wallMs() - MINUTE_MS / 2)).names, ["recent"]);
});

test("the history has the exact time of a write, with or without an idempotency key", async (t) => {
  const { servers, search } = await serve(t);
  const { app, url } = servers[0];
  const putMs = wallMs();
  await app.inject({ method: "PUT", url: "/v1/kv/k", payload: "v" });
  await sleep(5_000);
  await virtualClient(t, { endpoints: [url] }).delete("k");
  const [deleted, put] = (await app.inject("/v1/history?key=k")).json().versions;
  assertNear(put.atMs, putMs);
  assert.deepEqual([deleted.atMs, deleted.isHourOnly], [(await search(1)).times[0], false]);
});
