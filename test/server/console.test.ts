/**
 * The console's queries: the whole cluster over one origin, and one key with its versions and
 * instances.
 */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { gunzipSync } from "node:zlib";
import { instanceId } from "../../protocol/ids.ts";
import type {
  Change,
  InstanceId,
  InstanceRecord,
  Key,
  Members,
  ReplicaId,
  Slot,
} from "../../protocol/types.ts";
import { Secret } from "../../server/access/secret.ts";
import { graphOf } from "../../server/console/key-view.ts";
import { readFigures } from "../../server/telemetry/figures.ts";
import { createMetrics } from "../../server/telemetry/metrics.ts";
import {
  anInstance,
  fakeApp,
  fakeChanges,
  fakeDeps,
  fakeReplica,
  fakeReport,
  listenForPeers,
} from "./fake-replica.ts";

const id = (replica: number, slot: number): InstanceId =>
  instanceId(replica as ReplicaId, slot as Slot);

test("the page and its assets: strict, always revalidated, nothing inline and nothing from other origins", async (t) => {
  const { app } = fakeApp();
  t.after(() => app.close());
  const page = await app.inject({ url: "/" });
  assert.equal(page.statusCode, 200);
  const policy = String(page.headers["content-security-policy"]);
  assert.match(policy, /default-src 'none'/);
  assert.doesNotMatch(policy, /unsafe|\*|http/);
  assert.doesNotMatch(
    page.body,
    /<script(?! type="module" src="console\/)|\sstyle=|\son[a-z]+=|https?:\/\//,
  );
  const parts = new Set(
    [...page.body.matchAll(/(?:href|src)="(console\/[^"]+)"/g)].map((match) => `/${match[1]}`),
  );
  for (const part of parts) {
    const response = await app.inject({ url: part });
    assert.equal(response.statusCode, 200, part);
    assert.equal(response.headers["x-content-type-options"], "nosniff");
    for (const [, imported] of response.body.matchAll(/(?:from ?|import\()"\.\/([^"]+)"/g))
      parts.add(`/console/${imported}`);
    assert.equal(
      (await app.inject({ url: part, headers: { "if-none-match": response.headers.etag } }))
        .statusCode,
      304,
      part,
    );
    const gzipped = await app.inject({ url: part, headers: { "accept-encoding": "gzip, br" } });
    assert.deepEqual(gunzipSync(gzipped.rawPayload), response.rawPayload, part);
  }
  assert.ok(parts.size >= 3, [...parts].join(" "));
  for (const url of ["/console/none.js", "/console/..%2F..%2Fpackage.json"])
    assert.equal((await app.inject({ url })).statusCode, 404, url);
});

test("the console's source never turns text into markup", () => {
  const folder = new URL("../../console/", import.meta.url);
  for (const file of readdirSync(folder, { recursive: true }).filter((name) =>
    /\.tsx?$/.test(name),
  ))
    assert.doesNotMatch(
      readFileSync(new URL(file, folder), "utf8"),
      /innerHTML|outerHTML|insertAdjacentHTML|\beval\(/i,
      file,
    );
});

test("one server responds for all datacenters, and says which are unreachable", async (t) => {
  const tokens = [{ scope: "read" as const, token: new Secret("reader") }];
  const nowhere = "http://127.0.0.1:9";
  const replicaAt = (self: number, members: readonly { id: number; peerUrl: string }[]) =>
    fakeReplica({
      report: () =>
        fakeReport({
          self: self as ReplicaId,
          members: {
            ...fakeReport().members,
            members: members.map((each) => ({
              ...each,
              name: `dc-${each.id}`,
              apiUrl: nowhere,
              leaving: false,
            })),
          } as unknown as Members,
        }),
      stuck: () => (self === 2 ? [{ id: id(2, 7), sinceMs: 3_000, recoveries: 1 }] : []),
    });
  const second = await listenForPeers(t, fakeDeps({ tokens, replica: replicaAt(2, []) }));
  const members = [
    { id: 1, peerUrl: nowhere },
    { id: 2, peerUrl: second },
    { id: 3, peerUrl: nowhere },
  ];
  const { app } = fakeApp({ tokens, replica: replicaAt(1, members) });
  t.after(() => app.close());
  assert.equal((await app.inject({ url: "/console/overview" })).statusCode, 401);
  assert.equal((await app.inject({ url: "/console/own" })).statusCode, 401);
  const response = await app.inject({
    url: "/console/overview",
    headers: { authorization: "Bearer reader" },
  });
  const { cluster, datacenters } = response.json();
  assert.equal(cluster.replica.id, 1);
  assert.deepEqual(
    datacenters.map((each: { own: { id: number } | null; error: string | null }) => [
      each.own?.id ?? null,
      each.error === null,
    ]),
    [
      [1, true],
      [2, true],
      [null, false],
    ],
  );
  assert.deepEqual(datacenters[1].own.stuck, [{ instance: "2.7", sinceMs: 3_000, recoveries: 1 }]);
});

test("a key's view has its value and recent versions, newest first, including deletes", async (t) => {
  const store = fakeChanges();
  const change = (key: string, text: string | null, version: number): Change => ({
    instance: anInstance,
    writes: [
      {
        kind: "value",
        id: key as Key,
        record: { value: text === null ? null : Buffer.from(text), version },
      },
    ],
  });
  for (let version = 1; version <= 30; version++) {
    store.push(change("k", version === 29 ? null : `v${version}`, version));
    for (let other = 0; other < 40; other++) store.push(change("other", "x", version * 40 + other));
  }
  const replica = fakeReplica();
  replica.state.set("k" as Key, { value: Buffer.from("v30"), version: 30 });
  const { app } = fakeApp({ store, replica });
  t.after(() => app.close());
  const view = (await app.inject({ url: "/console/key?key=k" })).json();
  assert.deepEqual([view.value, view.version, view.valueBytes], ["v30", 30, 3]);
  assert.deepEqual(
    view.versions
      .slice(0, 3)
      .map((each: { version: number; value: unknown }) => [each.version, each.value]),
    [
      [30, "v30"],
      [29, null],
      [28, "v28"],
    ],
  );
  assert.equal(view.versions.length, 10);
  const absent = (await app.inject({ url: "/console/key?key=%FF" })).json();
  assert.deepEqual(
    [absent.key, absent.value, absent.version, absent.versions],
    [{ base64: "/w==" }, null, 0, []],
  );
  assert.equal((await app.inject({ url: "/console/key" })).statusCode, 400);
});

test("a key's view reads few large changes, and truncates the value at a character boundary", async (t) => {
  const store = fakeChanges();
  const text = "日本語".repeat(100_000);
  for (let version = 1; version <= 100; version++) {
    const record = { value: Buffer.from(text), version };
    store.push({
      instance: anInstance,
      writes: [{ kind: "value", id: (version % 20 === 0 ? "k" : "other") as Key, record }],
    });
  }
  let read = 0;
  const changesBackFrom: typeof store.changesBackFrom = async (position, page) => {
    const changes = await store.changesBackFrom(position, page);
    read += changes.length;
    return changes;
  };
  const { app } = fakeApp({ store: { ...store, changesBackFrom } });
  t.after(() => app.close());
  const view = (await app.inject({ url: "/console/key?key=k" })).json();
  assert.deepEqual(view.versions, [
    {
      version: 100,
      value: "日本語".repeat(57).slice(0, 170),
      valueBytes: 900_000,
      instance: "1.7",
    },
  ]);
  assert.deepEqual([view.changesSearched, read < 20], [read, true]);
});

test("the graph of a key omits unrelated instances and transitive edges, and keeps a cycle", () => {
  const record = (
    name: InstanceId,
    seq: number,
    deps: readonly InstanceId[],
    key = "k",
  ): InstanceRecord =>
    ({
      id: name,
      phase: "committed",
      executed: true,
      path: "fast",
      value: {
        seq,
        entries: [{ commands: [{ kind: "set", key, value: null }], idempotency: null }],
      },
      initPayload: null,
      deps: { floor: [], explicit: [...deps].sort((a, b) => a - b) },
    }) as unknown as InstanceRecord;
  const a = id(1, 1);
  const b = id(2, 1);
  const c = id(3, 1);
  const d = id(1, 2);
  const graph = graphOf(
    [
      record(d, 3, [a, b, c]),
      record(a, 1, []),
      record(b, 2, [a, c]),
      record(c, 2, [a, b]),
      record(id(2, 9), 9, [a], "z"),
    ],
    "k" as Key,
  );
  assert.deepEqual(
    graph.map(({ instance, what, deps }) => [instance, what, deps]),
    [
      ["1.1", "set", []],
      ["2.1", "set", ["1.1", "3.1"]],
      ["3.1", "set", ["1.1", "2.1"]],
      ["1.2", "set", ["2.1", "3.1"]],
    ],
  );
});

test("the latency buckets tell round trips between regions apart, and keep the bounds of every release", async () => {
  const { meter, registry } = createMetrics(() => null);
  meter.observe("epoxy_proposal_seconds", 0.064, { path: "fast" });
  const { upToSeconds, counts } = (await readFigures(registry)).latency;
  const at = counts.indexOf(1);
  assert.deepEqual(upToSeconds.slice(at - 1, at + 1), [0.06, 0.07]);
  for (const released of [
    0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.15, 0.2, 0.3, 0.5, 0.75, 1, 2, 5, 10,
    30, 60,
  ])
    assert.ok(upToSeconds.includes(released), `${released}`);
});

test("the figures are the metrics' sums", async () => {
  const { meter, registry } = createMetrics(() => null);
  meter.count("epoxy_commits_total", { path: "fast" }, 3);
  meter.count("epoxy_commits_total", { path: "slow" });
  for (const seconds of [0.0004, 0.002, 100])
    meter.observe("epoxy_proposal_seconds", seconds, { path: "fast" });
  meter.observe("epoxy_proposal_seconds", 0.002, { path: "slow" });
  const { commits, latency } = await readFigures(registry);
  assert.deepEqual(commits, { fast: 3, slow: 1, recovered: 0, nop: 0 });
  assert.deepEqual(
    [latency.upToSeconds[0], latency.counts[0], latency.counts[2], latency.counts.at(-1)],
    [0.0005, 1, 2, 1],
  );
  assert.equal(latency.counts.length, latency.upToSeconds.length + 1);
});
