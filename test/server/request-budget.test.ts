/**
 * The work of a request follows its size and that of its response. These tests count the work, and
 * do not time it.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type IncomingMessage, request, type ServerResponse } from "node:http";
import { describe, type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { Store } from "../../proposals/ports.ts";
import type { Key } from "../../protocol/types.ts";
import { virtualClient } from "../support/clients.ts";
import { until } from "../support/steady-cluster.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed } from "../support/virtual-cluster.ts";
import { virtualServer } from "../support/virtual-servers.ts";
import { fakeApp } from "./fake-replica.ts";

const MiB = 2 ** 20;
const times = <T>(count: number, make: (at: number) => T) =>
  Array.from({ length: count }, (_, at) => make(at));
const reads = (keys: readonly string[], mode: object = { read: "local" }) => ({
  method: "POST",
  path: "/v1/reads",
  body: { keys, ...mode },
});
const proposal = (commands: readonly object[]) => ({
  method: "POST",
  path: "/v1/proposals",
  body: { commands },
});
const gets = times(3, () => ({ kind: "get", key: "large" }));

/**
 * One datacenter in which the key `large` has 1 MiB. Reads find that value under `large/…` too,
 * which saves writing gigabytes.
 */
async function datacenter(t: TestContext, limits = {}) {
  const cluster = await formed(t, { datacenters: 1, limits });
  const { replica, store } = cluster.process(1);
  const commands = [{ kind: "set", key: "large" as Key, value: Buffer.alloc(MiB, "x") }] as const;
  await replica.propose({ commands, idempotencyKey: null, timeoutMs: 10_000 });
  const [large] = await store.read("value", ["large"]);
  const work = { loadedMiB: 0, loadingMiB: 0, peakMiB: 0, keys: 0, serialized: 0 };
  const { read } = store;
  (store as { read: Store["read"] }).read = (async (kind, ids) => {
    if (kind === "value") work.keys += ids.filter((id) => id !== "").length;
    const largeIds = kind === "value" ? ids.filter((id) => id.startsWith("large")) : [];
    if (largeIds.length === 0) return read(kind, ids);
    work.loadedMiB += largeIds.length;
    work.loadingMiB += largeIds.length;
    work.peakMiB = Math.max(work.peakMiB, work.loadingMiB);
    await virtualClock.sleep(1);
    work.loadingMiB -= largeIds.length;
    return Promise.all(
      ids.map(async (id) => (id.startsWith("large") ? large : (await read(kind, [id]))[0])),
    );
  }) as Store["read"];
  const { app, url } = await virtualServer(t, { replica, store });
  async function multiplex(requests: readonly object[]) {
    const { stringify } = JSON;
    const payload = stringify({ requests });
    JSON.stringify = (...given) => {
      const json = stringify(...given);
      work.serialized += json?.length ?? 0;
      return json;
    };
    const { body } = await app
      .inject({
        method: "POST",
        url: "/v1/joined",
        headers: { "content-type": "application/json" },
        payload,
      })
      .finally(() => {
        JSON.stringify = stringify;
      });
    const lines = body
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line));
    return { bytes: body.length, lines: lines.sort((a, b) => a.request - b.request) };
  }
  return { app, url, replica, work, multiplex };
}

test("a response that is too large for a line is not serialized", async (t) => {
  const { work, multiplex } = await datacenter(t);
  const { lines } = await multiplex([
    reads(["large", "large", "large"]),
    { method: "GET", path: "/v1/kv/large" },
  ]);
  assert.deepEqual(
    lines,
    times(2, (request) => ({ request, alone: true })),
  );
  assert.ok(work.serialized < MiB, `${work.serialized} characters`);
});

describe("reads stop loading values once they exceed the budget", () => {
  for (const mode of [
    { read: "linearizable" },
    { read: "local" },
    { read: "optimistic" },
    { maxAgeMs: 60_000 },
  ]) {
    test(JSON.stringify(mode), async (t) => {
      const { app, replica, work, multiplex } = await datacenter(t);
      await replica.readIfFresh("any" as Key, 60_000, 1_000);
      await virtualClock.sleep(2_000);
      const loadedBy = async (send: () => Promise<void>) => {
        work.loadedMiB = 0;
        await send();
        await virtualClock.sleep(1_000);
        return work.loadedMiB;
      };
      const allAlone = async (requests: readonly object[]) =>
        assert.ok((await multiplex(requests)).lines.every(({ alone }) => alone));
      const query = new URLSearchParams(Object.entries(mode));
      const loaded = [
        await loadedBy(() =>
          allAlone(
            times(64, (part) =>
              reads(
                times(64, (at) => `large/${part}/${at}`),
                mode,
              ),
            ),
          ),
        ),
        await loadedBy(() =>
          allAlone(times(64, (at) => ({ method: "GET", path: `/v1/kv/large/${at}?${query}` }))),
        ),
        await loadedBy(async () => {
          const { body } = reads(
            times(512, (at) => `large/${at}`),
            mode,
          );
          assert.equal(
            (await app.inject({ method: "POST", url: "/v1/reads", payload: body })).statusCode,
            413,
          );
        }),
      ];
      // The budget of 4 MiB, and the 32 values that are loading when it runs out.
      for (const loadedMiB of loaded) assert.ok(loadedMiB > 0 && loadedMiB <= 36, `${loaded} MiB`);
    });
  }
});

test("multiplexed reads share one limit on their keys, and a write after them is executed", async (t) => {
  const { work, multiplex } = await datacenter(t);
  const many = times(63, (part) => reads(times(512, (at) => `${part}/${at}`)));
  const { lines } = await multiplex([...many, { method: "PUT", path: "/v1/kv/a", body: "1" }]);
  assert.deepEqual(
    lines.map(({ status, alone }) => status ?? alone),
    [...times(4, () => 200), ...times(59, () => true), 200],
  );
  assert.equal(work.keys, 2_048);
});

test("the results of read-only proposals share the budget, and an executed write gets its results beyond it", async (t) => {
  const { multiplex } = await datacenter(t);
  const readOnly = await multiplex(times(16, () => proposal(gets)));
  assert.deepEqual(
    readOnly.lines.map(({ status, alone }) => status ?? alone),
    [200, ...times(15, () => true)],
  );
  const { lines } = await multiplex([
    ...times(3, (at) => proposal([{ kind: "set", key: `written/${at}`, value: "1" }, ...gets])),
    { ...proposal(gets), headers: { "idempotency-key": "recorded" } },
    { method: "PUT", path: "/v1/kv/large", headers: { "if-none-match": "*" }, body: "1" },
  ]);
  assert.deepEqual(
    lines.map(({ status, body }) => [status, (body.current ?? body.results.at(-1).value).length]),
    [...times(4, () => [200, MiB]), [412, MiB]],
  );
});

describe("the checks of leased writes load a bounded number of values at once", () => {
  for (const name of ["a lease of another cluster", "a full lease"]) {
    test(name, async (t) => {
      const { app, work, multiplex } = await datacenter(
        t,
        name === "a full lease" ? { leaseKeysMax: 1 } : {},
      );
      let lease = "1".repeat(32);
      const setAll = (keys: string[]) =>
        proposal(keys.map((key) => ({ kind: "set", key, value: "", lease })));
      if (name === "a full lease") {
        lease = (
          await app.inject({ method: "POST", url: "/v1/leases", payload: { ttlMs: 60_000 } })
        ).json().id;
        await multiplex([setAll(["first"])]);
      }
      const { lines } = await multiplex(
        times(8, (part) => setAll(times(200, (at) => `large/${part}/${at}`))),
      );
      assert.deepEqual(
        new Set(
          lines.flatMap(({ body }) => body.error?.code ?? body.results.map(({ error }) => error)),
        ),
        new Set([name === "a full lease" ? "tooLarge" : "leaseNotFound"]),
      );
      assert.ok(work.peakMiB <= 128, `${work.peakMiB} MiB`);
    });
  }
});

test("the client resends the reads that exceed the budget, and every call succeeds", async (t) => {
  const { url } = await datacenter(t);
  const client = virtualClient(t, { endpoints: [url] });
  await client.put("small", "1");
  const keys = times(48, (at) => (at % 6 === 0 ? `large/${at}` : "small"));
  const values = await Promise.all(keys.map((key) => client.get(key)));
  assert.deepEqual(
    values.map((entry) => entry?.value.length),
    keys.map((key) => (key === "small" ? 1 : MiB)),
  );
});

test("a client that does not read holds one large line in the server's buffer", async (t) => {
  const { app, replica } = fakeApp();
  t.after(() => app.close());
  replica.state.set("large" as Key, { value: Buffer.alloc(MiB, "x"), version: 1 });
  const url = await app.listen({ host: "127.0.0.1", port: 0 });
  const served = once(app.server, "request");
  const outgoing = request(`${url}/v1/joined`, {
    method: "POST",
    headers: { "content-type": "application/json" },
  });
  t.after(() => outgoing.destroy());
  outgoing.end(
    JSON.stringify({
      requests: times(32, () => proposal([{ kind: "delete", key: "a" }, ...gets])),
    }),
  );
  const [[, response], [incoming]] = (await Promise.all([served, once(outgoing, "response")])) as [
    [unknown, ServerResponse],
    [IncomingMessage],
  ];
  await until("the socket is full", () => response.writableLength > 0);
  // Without backpressure, each of these turns would add a line.
  for (let turn = 0; turn < 32; turn++) await sleep(1);
  assert.ok(response.writableLength < 4 * MiB, `${response.writableLength} bytes`);
  let bytes = 0;
  for await (const chunk of incoming) bytes += chunk.length;
  assert.ok(bytes > 32 * 3 * MiB);
});
