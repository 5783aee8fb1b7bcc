/**
 * The gauges of server-gauges.ts and identity-gauges.ts on real replicas, and the sampler that
 * measures the store for them.
 */

import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { describe, test } from "node:test";
import { Registry } from "prom-client";
import { createCa, issue } from "../../cli/secrets/x509.ts";
import type { ReplicaReport } from "../../proposals/api.ts";
import { createStop } from "../../proposals/stop.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import type { Key } from "../../protocol/types.ts";
import { Secret } from "../../server/access/secret.ts";
import { validityOf } from "../../server/access/validity.ts";
import { countWorkers } from "../../server/console/has-worker.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import { startSampler } from "../../server/store/sampler.ts";
import { addIdentityGauges, type ProcessIdentity } from "../../server/telemetry/identity-gauges.ts";
import { addServerGauges, type ServerState } from "../../server/telemetry/server-gauges.ts";
import { backlogLimits } from "../../sim/limits.ts";
import { intermediateCa } from "../support/certificates.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set, until } from "../support/virtual-cluster.ts";
import { fakeReport, silentLog } from "./fake-replica.ts";

const timeoutMs = 30_000;

/**
 * @returns a function that scrapes, and finds the value of one series. Null if the series is
 *   missing.
 */
function scraper(report: () => ReplicaReport, given: Partial<ServerState & ProcessIdentity> = {}) {
  const registry = new Registry();
  const nothing = () => null;
  const store = {
    storeTakesWrites: () => true,
    usage: nothing,
    keys: nothing,
    lastBackupMs: nothing,
    capacityBytes: null,
  };
  const workers = () => countWorkers(report().processes);
  addServerGauges(registry, {
    limits: defaultLimits,
    report,
    ...store,
    workers,
    watchers: () => 0,
    watchersByToken: () => new Map(),
    ...given,
  });
  const settings = { cluster: "prod", name: "configured" };
  addIdentityGauges(registry, {
    role: "server",
    version: "1",
    settings,
    report,
    certificates: () => [],
    ...given,
  });
  return async (series: string): Promise<number | null> => {
    const line = (await registry.metrics())
      .split("\n")
      .find((each) => each.startsWith(`${series} `));
    return line === undefined ? null : Number(line.slice(series.length));
  };
}

function untilIs(
  scrape: ReturnType<typeof scraper>,
  series: string,
  value: number | null,
): Promise<void> {
  return until(`${series} is ${value}`, async () => (await scrape(series)) === value);
}

test("keys are counted over several pages, without deleted keys and the members", async (t) => {
  const cluster = await formed(t, {
    datacenters: 1,
    limits: {
      purgeEveryMs: 50,
      countCheckMs: 50,
      countEveryMs: 50,
      pageEntriesMax: 4,
      ...backlogLimits(4),
    },
  });
  const scrape = scraper(() => cluster.replica(1).report());
  await untilIs(scrape, "epoxy_keys", 0);
  for (let i = 0; i < 10; i++) await cluster.propose(1, set(`key ${i}`, "v"));
  await untilIs(scrape, "epoxy_keys", 10);
  await cluster.propose(1, { kind: "delete", key: "key 3" as Key });
  await untilIs(scrape, "epoxy_keys", 9);
});

test("every datacenter counts a lease until it is revoked or expires", async (t) => {
  const cluster = await formed(t, { limits: { leaseTtlMsMin: 1 } });
  const scrape = scraper(() => cluster.replica(2).report());
  const grant = (ttlMs: number) =>
    cluster.replica(1).grantLease({ ttlMs, idempotencyKey: null, timeoutMs });
  const [{ lease }] = [await grant(3_600_000), await grant(2_000)];
  await untilIs(scrape, "epoxy_leases", 2);
  await untilIs(scrape, "epoxy_leases", 1);
  await cluster.replica(1).endLease({ lease, timeoutMs });
  await untilIs(scrape, "epoxy_leases", 0);
});

test("each lost voter lowers the fault tolerance by one, and a learner does not raise it", async (t) => {
  const cluster = await formed(t, { datacenters: 4, voters: 3 });
  await cluster.join(4);
  const voter = scraper(() => cluster.replica(1).report());
  const learner = scraper(() => cluster.replica(4).report());
  assert.deepEqual([await voter("epoxy_learner"), await learner("epoxy_learner")], [0, 1]);
  const role = (id: number) => `epoxy_member_learner{member="${id}",member_name="dc-${id}"}`;
  assert.equal(await voter(role(4)), 0, "it is still to be promoted");
  await cluster
    .replica(1)
    .changeMembers(
      (now) => ({ ...now, members: now.members.map((each) => ({ ...each, voter: false })) }),
      timeoutMs,
    );
  // The voters of the epoch count as such until they are demoted.
  for (const scrape of [voter, learner]) {
    await untilIs(scrape, role(4), 1);
    assert.equal(await scrape(role(1)), 0);
  }
  for (const [lost, tolerated] of [
    [null, 1],
    [3, 0],
    [2, -1],
  ] as const) {
    if (lost !== null) cluster.isolate(lost);
    for (const scrape of [voter, learner])
      await untilIs(scrape, "epoxy_failures_tolerated", tolerated);
  }
  cluster.heal();
  await untilIs(voter, "epoxy_failures_tolerated", 1);
  assert.equal(
    await scraper(() => cluster.replica(1).report(), { storeTakesWrites: () => false })(
      "epoxy_failures_tolerated",
    ),
    0,
  );
  cluster.replica(1).setUnsafeStore("appendfsync is off");
  assert.equal(await voter("epoxy_failures_tolerated"), 0);
});

test("a worker counts until its heartbeats stop", async (t) => {
  const cluster = await formed(t, {
    datacenters: 1,
    limits: { processHeartbeatMs: 50, processGoneMs: 2_000 },
  });
  const { replica } = await cluster.start(1, { name: "server 1" });
  const scrape = scraper(() => replica.report());
  assert.equal(await scrape("epoxy_workers"), null);
  await untilIs(scrape, "epoxy_workers", 0);
  const worker = await cluster.start(1, { name: "worker 2", loops: "sync" });
  await untilIs(scrape, "epoxy_workers", 1);
  await worker.kill();
  await untilIs(scrape, "epoxy_workers", 0);
});

test("a joining datacenter has the name of its settings, and a member that of the cluster", async () => {
  let report = fakeReport({ status: "joining", self: null, members: null, voters: [], peers: [] });
  const scrape = scraper(() => report);
  const named = (name: string) =>
    scrape(`epoxy_info{cluster="prod",datacenter="${name}",role="server",version="1"}`);
  assert.equal(await named("configured"), 1);
  for (const unknown of ["epoxy_failures_tolerated", "epoxy_keys", "epoxy_store_used_bytes"])
    assert.equal(await scrape(unknown), null);
  report = fakeReport();
  assert.deepEqual([await named("configured"), await named("dc-1")], [null, 1]);
  const peer = (id: number) => scrape(`epoxy_peer_info{peer="${id}",peer_name="dc-${id}"}`);
  assert.deepEqual([await peer(1), await peer(2)], [null, 1]);
});

test("the capacity is the lower of the setting and maxmemory, and missing without both", async () => {
  const capacity = (capacityBytes: number | null, maxmemory: number | null) =>
    scraper(fakeReport, {
      capacityBytes,
      usage: () => ({ usedBytes: 1, capacityBytes: maxmemory }),
    })("epoxy_store_capacity_bytes");
  const found = [
    capacity(null, null),
    capacity(5, null),
    capacity(null, 7),
    capacity(5, 7),
    capacity(9, 7),
  ];
  assert.deepEqual(await Promise.all(found), [null, 5, 7, 5, 7]);
});

test("the watchers of each token are reported for the 20 tokens with the most", async () => {
  const byToken = new Map(Array.from({ length: 30 }, (_, i) => [`t${i + 1}`, i + 1]));
  const scrape = scraper(() => fakeReport(), { watchersByToken: () => byToken });
  const of = (token) => scrape(`epoxy_token_watchers{token="${token}"}`);
  assert.deepEqual([await of("t30"), await of("t11"), await of("t10")], [30, 11, null]);
  byToken.delete("t30");
  assert.deepEqual([await of("t30"), await of("t10")], [null, 10]);
});

test("storeCapacity takes the usual units, and refuses anything else", () => {
  const fromVariable = (text: string) =>
    loadSettings({ flags: {}, environment: { EPOXY_STORE_CAPACITY: text } }).storeCapacity;
  assert.deepEqual(["1000", "50GiB", "50Gi", "500MB", "1.5 g", "2ti", ""].map(fromVariable), [
    1e3,
    50 * 2 ** 30,
    50 * 2 ** 30,
    5e8,
    1.5e9,
    2 ** 41,
    null,
  ]);
  const readFile = () => Buffer.from('{"storeCapacity": 4096}');
  assert.equal(
    loadSettings({ flags: { config: "c.json" }, environment: {}, readFile }).storeCapacity,
    4096,
  );
  for (const text of ["0", "-1", "GiB", "5 apples", "5iB", "80%", "1,5G", "99999P"])
    assert.throws(
      () => fromVariable(text),
      /store-capacity must be a size above 0, like 50GiB/,
      text,
    );
});

test("of each certificate file, the first certificate to expire is reported, and a reload replaces it", async () => {
  const root = await createCa("root");
  const intermediate = await intermediateCa(root, "intermediate", { days: 10 });
  const leaf = await issue(intermediate, ["localhost"]);
  const renewed = await issue(root, ["localhost"], { days: 30 });
  let tls = { cert: leaf.cert + intermediate.cert, key: new Secret(leaf.key), ca: root.cert };
  const scrape = scraper(fakeReport, {
    certificates: () => [...validityOf("api", null), ...validityOf("peer", tls)],
  });
  const found = (name: string, end = "after") =>
    scrape(`epoxy_certificate_not_${end}_timestamp_seconds{certificate="${name}"}`);
  const seconds = ({ cert }: { readonly cert: string }, end: "validTo" | "validFrom" = "validTo") =>
    Date.parse(new X509Certificate(cert)[end]) / 1000;
  assert.deepEqual(
    [await found("peer"), await found("peer-ca"), await found("api")],
    [seconds(intermediate), seconds(root), null],
  );
  tls = { ...tls, cert: renewed.cert, key: new Secret(renewed.key) };
  assert.deepEqual(
    [await found("peer"), await found("peer", "before")],
    [seconds(renewed), seconds(renewed, "validFrom")],
  );
});

describe("the sampler", () => {
  /** Runs measurements that take these times, and returns the pauses between them in seconds. */
  async function pauses(isScan: boolean, durationsMs: readonly number[]): Promise<number[]> {
    const stop = createStop();
    const found: number[] = [];
    let endMs: number | null = null;
    await new Promise<void>((resolve) => {
      const measure = async () => {
        if (endMs !== null) found.push(Math.round((virtualClock.monotonicMs() - endMs) / 1000));
        const durationMs = durationsMs[found.length];
        if (durationMs === undefined) return resolve(stop.abort());
        await virtualClock.sleep(durationMs);
        endMs = virtualClock.monotonicMs();
      };
      startSampler(
        { clock: virtualClock, log: silentLog, signal: stop.signal },
        { what: "it", isScan, measure },
      );
    });
    return found;
  }

  test("pauses longer after a longer scan, within bounds", async () => {
    assert.deepEqual(await pauses(true, [1, 2_000, 60_000]), [15, 200, 900]);
    assert.deepEqual(await pauses(false, [1, 2_000]), [15, 15]);
  });

  test("keeps the last result while the store fails or hangs, and starts no second measurement meanwhile", async (t) => {
    const stop = createStop();
    t.after(() => stop.abort());
    const results = [
      () => Promise.resolve(7),
      () => Promise.reject(new Error("down")),
      () => new Promise<number>(() => {}),
    ];
    let calls = 0;
    const measure = () => results[calls++]?.() ?? Promise.resolve(0);
    const latest = startSampler(
      { clock: virtualClock, log: silentLog, signal: stop.signal },
      { what: "it", isScan: false, measure },
    );
    assert.equal(latest(), null);
    await virtualClock.sleep(600_000);
    assert.deepEqual({ calls, latest: latest() }, { calls: 3, latest: 7 });
  });
});
