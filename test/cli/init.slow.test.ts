/**
 * `epoxy init`: RECONFIGURE steps 0a to 0c. test/cluster/init.test.ts runs it with the real
 * coordinator.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { restoreKeys } from "../../proposals/backup/restore.ts";
import { ownCandidate } from "../../server/routes/members/candidate.ts";
import { openMemoryStore } from "../../store/memory.ts";
import { fakeDeps } from "../server/fake-replica.ts";
import { until } from "../support/steady-cluster.ts";
import { bytes, codeOf, set } from "../support/virtual-cluster.ts";
import {
  listOf,
  peerUrlOf,
  waitingDatacenters,
  withoutWait,
} from "../support/waiting-datacenters.ts";

const all = listOf(1, 2, 3);
const none = [null, null, null];
const NOT_PURGING = /Purging was not turned on.*epoxy members purge-tombstones to see/;

test("concurrent runs at every datacenter, with the list in any order, form one cluster", async (t) => {
  const { run, cluster, clusterIds, join, serving } = await waitingDatacenters(t, 3, withoutWait);
  const runs = await Promise.all([
    run(1, "init", ...listOf(3, 2, 1), "--json"),
    run(2, "init", ...listOf(2, 3, 1), "--json"),
    run(3, "init", listOf(3, 1, 2).join(","), "--json"),
  ]);
  for (const { code, stderr } of runs) assert.equal(code, 0, stderr);
  const responses = runs.map(({ stdout }) => JSON.parse(stdout));
  const [clusterId, ...others] = await clusterIds();
  assert.deepEqual(others, [null, null]);
  assert.deepEqual(new Set(responses.map((response) => response.clusterId)), new Set([clusterId]));
  assert.equal(responses.filter(({ created }) => created).length, 1);
  assert.deepEqual(
    cluster
      .replica(1)
      .report()
      .members.members.map(({ id, name, peerUrl, apiUrl }) => `${id} ${name} ${peerUrl} ${apiUrl}`),
    [1, 2, 3].map((n) => `${n} dc-${n} http://site-${n}.test http://api-${n}.test`),
  );

  await join(1, [2, 3]);
  await serving(1, 2, 3);
  const again = await run(2, "init", ...all, "--wait");
  assert.deepEqual(
    [again.code, again.stdout],
    [0, `cluster ${clusterId} exists already; nothing was changed\n`],
    again.stderr,
  );
});

test("a cluster that was formed with --no-purge-tombstones keeps its tombstones at later runs", async (t) => {
  const { run, cluster } = await waitingDatacenters(t, 3, withoutWait);
  await run(3, "init", ...all, "--no-purge-tombstones");
  assert.doesNotMatch((await run(3, "init", ...all)).stderr, /purg/i);
  assert.match((await run(3, "init", ...all, "--purge-tombstones")).stderr, NOT_PURGING);
  assert.equal(cluster.replica(1).report().purgesTombstones, false);
});

test("a new cluster purges tombstones from its first epoch, whichever datacenter gets the request", async (t) => {
  const { run, cluster, join, serving } = await waitingDatacenters(t, 3, withoutWait);
  for (const output of [/is being formed/, /exists already/]) {
    const { stdout, stderr } = await run(3, "init", ...all);
    assert.match(stdout, output);
    assert.match(stderr, /The cluster purges tombstones/);
    assert.doesNotMatch(stderr, NOT_PURGING);
    const { epoch, purgesTombstones } = cluster.replica(1).report();
    assert.deepEqual([epoch, purgesTombstones], [1, true]);
  }
  await join(1, [2, 3]);
  await serving(1, 2, 3);
  assert.equal(JSON.parse((await run(2, "init", ...all, "--json")).stdout).purgesTombstones, true);
  assert.equal(cluster.replica(3).report().purgesTombstones, true);
});

test("a datacenter that gets its identity while it is checked reports the members of that cluster", async (t) => {
  const { run, cluster } = await waitingDatacenters(t, 3, withoutWait);
  const { replica, store } = cluster.process(1);
  const forming = run(2, "init", ...all);
  const read = (kind, ids) => forming.then(() => store.read(kind, ids));
  const candidate = await ownCandidate(fakeDeps({ replica, store: { ...store, read } }));
  assert.deepEqual(
    [candidate.state, candidate.forming, candidate.members.length],
    ["member", true, 3],
  );
});

test("the cluster serves no client until every listed datacenter votes", async (t) => {
  const { run, cluster, join, serving, status } = await waitingDatacenters(t, 3, withoutWait);
  const statusesAt = (at: number) =>
    Promise.all(
      [
        "PUT /v1/kv/a",
        "GET /v1/kv/a",
        "GET /v1/kv/a?read=local",
        "GET /v1/kv?read=local",
        "GET /v1/backup",
        "GET /readyz",
      ].map((request) => status(at, ...(request.split(" ") as [string, string]))),
    );
  const refused = [503, 503, 503, 503, 503, 503];
  assert.deepEqual(
    await statusesAt(1),
    refused,
    "before init, a local read must not say that a key is absent",
  );
  assert.match((await run(1, "init", ...all)).stdout, /^cluster \w+ is being formed\n$/);
  await join(1, [2]);
  await until("dc-2 votes", () => cluster.replica(2).report().status === "active");
  for (const at of [1, 2, 3]) assert.deepEqual(await statusesAt(at), refused, `dc-${at}`);
  assert.equal(
    await codeOf(
      cluster.replica(1).grantLease({ ttlMs: 60_000, idempotencyKey: null, timeoutMs: 60_000 }),
    ),
    "notReady",
  );
  assert.match(
    (await run(1, "put", "a", "x")).stderr,
    /the cluster is being formed, and serves once 3 datacenters vote/,
  );

  const waiting = run(3, "init", ...all, "--wait");
  await join(1, [3]);
  assert.equal((await waiting).code, 0);
  await serving(1, 2, 3);
  await cluster.propose(3, set("a", "x"));
  assert.equal(await cluster.read(1, "a"), "x");
});

test("a datacenter that has lost its disk starts no second cluster", async (t) => {
  const { run, cluster, clusterIds, join, serving, loseDisk, closePeerPort } =
    await waitingDatacenters(t, 3, withoutWait);
  await run(1, "init", ...all);
  await join(1, [2, 3]);
  await serving(1, 2, 3);
  await loseDisk(1);
  const before = await clusterIds();

  for (const at of [1, 2]) {
    const { code, stderr } = await run(at, "init", ...all, "--wait");
    assert.equal(code, 1);
    assert.match(
      stderr,
      /nothing was changed, because cluster \w+ exists already. dc-1 .* lost its data: run `epoxy members rejoin dc-1`/,
    );
  }
  const job = await run(1, "init", ...all, "--wait", "--if-new");
  assert.deepEqual([job.code, /epoxy members rejoin dc-1/.test(job.stderr)], [0, true], job.stderr);
  await closePeerPort(2);
  await closePeerPort(3);
  const partitioned = await run(1, "init", ...all, "--if-new");
  assert.equal(partitioned.code, 4);
  assert.match(
    partitioned.stderr,
    /no cluster was formed: dc-2 does not respond at .*; dc-3 does not respond at /,
  );
  assert.deepEqual(await clusterIds(), before);

  // A run that checked the stores before the first cluster was formed, and was paused since.
  const [self, ...others] = [1, 2, 3].map((n) => ({
    name: `dc-${n}`,
    peerUrl: peerUrlOf(n),
    apiUrl: `http://api-${n}.test`,
  }));
  await cluster.replica(1).bootstrap({ clusterName: "test", ...self, others });
  await assert.rejects(join(1, [2]), /holds replica 2 of cluster|this is cluster/);
  assert.equal(await codeOf(cluster.propose(1, set("a", "second owner"))), "notReady");
  assert.match(
    (await run(2, "init", ...all, "--if-new")).stderr,
    /nothing was changed: dc-1 is in cluster \w+, dc-2 is in cluster/,
  );
});

test("a script whose list the cluster has outgrown forms no second cluster after the listed datacenters lose their disks", async (t) => {
  const { run, cluster, clusterIds, join, serving, loseDisk } = await waitingDatacenters(
    t,
    5,
    withoutWait,
  );
  await run(1, "init", ...listOf(1, 2, 3, 4, 5));
  await join(1, [2, 3, 4, 5]);
  await serving(1, 2, 3, 4, 5);
  await Promise.all([loseDisk(1), loseDisk(2)]);
  await until("a heartbeat has arrived at both", () =>
    [1, 2].every((n) => cluster.replica(n).report().addressed !== null),
  );
  const before = await clusterIds();

  const job = await run(2, "init", ...listOf(1, 2), "--wait", "--if-new");
  assert.deepEqual(
    [job.code, job.stdout],
    [0, `cluster ${before[2]} exists already; nothing was changed\n`],
    job.stderr,
  );
  assert.match(job.stderr, /epoxy members rejoin dc-1.*epoxy members rejoin dc-2/s);
  assert.equal((await run(1, "init", ...listOf(1, 2))).code, 1);
  assert.deepEqual(await clusterIds(), before);
});

test("if the first replica loses its disk before the cluster has served, init says to start over", async (t) => {
  const { run, join, loseDisk } = await waitingDatacenters(t, 3, withoutWait);
  await run(1, "init", ...all);
  await join(1, [2]);
  await loseDisk(1);
  assert.match(
    (await run(1, "init", ...all)).stderr,
    /dc-1 has lost its data before the cluster served any client: empty the stores/,
  );
});

test("init reports every unmet precondition, and changes nothing", async (t) => {
  const { run, serve, loseDisk, closePeerPort, clusterIds } = await waitingDatacenters(
    t,
    3,
    withoutWait,
  );
  const refuses = async (args: string[], code: number, message: RegExp) => {
    const result = await run(2, "init", ...args);
    assert.match(result.stderr, message);
    assert.equal(result.code, code, result.stderr);
    assert.deepEqual(await clusterIds(), none);
  };
  await refuses(listOf(2), 1, /only one datacenter is listed.*--single/);
  await refuses(
    [...listOf(1, 2), "--single"],
    1,
    /--single is for one datacenter, but 2 are listed/,
  );
  await refuses(listOf(1, 2, 1), 1, /dc-1 is listed twice/);
  await refuses(listOf(1, 2, 3, 4, 5, 6, 7, 8, 9, 10), 1, /at most \d datacenters can vote/);
  await refuses(["dc-1", "dc-2"], 2, /give each datacenter as NAME=PEER_URL/);
  await refuses(
    [...listOf(1, 2), `lima=${peerUrlOf(3)}`, "--wait"],
    1,
    /has the name dc-3 in its settings, not lima/,
  );
  // dc-2 does not need its own address, but dc-1 does.
  await refuses(
    [...listOf(1, 3), "dc-2=http://mistyped.test"],
    4,
    /dc-2 does not respond at http:\/\/mistyped.test.*as seen from dc-1/,
  );
  await refuses(
    [...listOf(3), "dc-2=http://mistyped.test"],
    4,
    /dc-2 does not respond .*as seen from dc-3/,
  );

  await serve(3, { datacenter: { name: "dc-3", cluster: "other", apiUrl: "http://api-1.test" } });
  await refuses(all, 1, /dc-3 has the cluster name other .*; dc-1 and dc-3 have the same apiUrl/);
  await serve(3, { formats: { newest: 1 } });
  await refuses(all, 1, /dc-3 runs another release than dc-/);
  await serve(3, {
    readyProblems: () => [{ code: "storeUnsafe", message: "appendfsync is not always" }],
  });
  await refuses(all, 4, /dc-3 is not ready: appendfsync is not always/);
  await loseDisk(3, { hasWorker: false });
  await closePeerPort(1);
  await refuses(all, 4, /dc-1 does not respond at .*; dc-3 has no worker/);
});

test("--single forms a cluster of one, which serves at once", async (t) => {
  const { run, cluster } = await waitingDatacenters(t, 1, withoutWait);
  assert.match(
    (await run(1, "init", ...listOf(1), "--single", "--wait")).stdout,
    /^cluster \w+ was formed\n$/,
  );
  await cluster.propose(1, set("a", "x"));
  assert.equal(await cluster.read(1, "a"), "x");
});

test("the cluster begins with the one store that holds a restored backup", async (t) => {
  const { run, cluster, loseDisk, join, serving } = await waitingDatacenters(t, 3, withoutWait);
  const restoreInto = (number: number) =>
    loseDisk(number, {
      async prepare() {
        const { limits, formats } = cluster;
        const store = openMemoryStore({
          limits,
          formats,
          disk: cluster.datacenter(number).disk,
          processId: "restore",
        });
        async function* entries() {
          yield ["a", { value: bytes("restored"), version: 7 }, 0];
          return { restores: 0, floor: null };
        }
        await restoreKeys(entries(), {
          store,
          place: "memory",
          incarnation: `${number}`.repeat(32),
          onProgress() {},
        });
      },
    });
  await restoreInto(2);
  await restoreInto(3);
  assert.match((await run(1, "init", ...all)).stderr, /dc-2 and dc-3 each hold a restored backup/);
  await loseDisk(2);
  const { stdout, stderr } = await run(1, "init", ...all, "--purge-tombstones");
  assert.match(stdout, /is being formed from the backup that was restored in dc-3\n$/);
  assert.match(stderr, NOT_PURGING);
  await join(3, [1, 2]);
  await serving(1, 2, 3);
  assert.equal(await cluster.read(1, "a"), "restored");
});
