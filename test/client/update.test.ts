/** Read-modify-write by concurrent, independent clients. */

import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { type TestContext, test } from "node:test";
import { fromWire, NothingHappened, type WireBytes } from "../../epoxy-client/src/client.ts";
import { steadyClient, virtualClient } from "../support/clients.ts";
import { restoreInto } from "../support/restore.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { createMemoryCluster } from "../support/virtual-cluster.ts";
import { virtualDatacenters, virtualServer } from "../support/virtual-servers.ts";
import { startFront } from "./front.ts";

async function connect(t: TestContext) {
  const front = await startFront(t);
  const client = steadyClient({ endpoints: [front.url] });
  t.after(() => client.close());
  return { client, ...front };
}
const plusOne = (value: WireBytes | null) => String(Number(value ?? 0) + 1);

test("concurrent updates of an initially absent key lose no change", async (t) => {
  const { client } = await connect(t);
  for (const key of ["n", "count/er"]) {
    const changed = await Promise.all(
      Array.from({ length: 8 }, () => client.update(key, plusOne, { timeoutMs: 60_000 })),
    );
    assert.deepEqual(
      changed.map(({ value }) => Number(value)).sort((a, b) => a - b),
      Array.from({ length: 8 }, (_, n) => n + 1),
    );
    assert.deepEqual(await client.get(key), { key, value: "8", version: 8 });
  }
});

test("concurrent updates of one key back off, and all finish within the default timeout", async (t) => {
  const slowly = (app) => app.addHook("onRequest", () => virtualClock.sleep(40));
  const { urlOf } = await virtualDatacenters(t, {}, slowly);
  const client = virtualClient(t, { endpoints: [urlOf(1)] });
  const change = t.mock.fn(plusOne);
  await Promise.all(Array.from({ length: 40 }, () => client.update("n", change)));
  assert.equal((await client.get("n"))?.value, "40");
  // Without backoff, each write that succeeds fails all others: 820 writes.
  assert.ok(change.mock.callCount() < 400, `${change.mock.callCount()} writes`);
});

test("with read: local, a stale value never decides the outcome", async (t) => {
  const { cluster, urlOf } = await virtualDatacenters(t);
  const [writer, client] = [1, 3].map((n) => virtualClient(t, { endpoints: [urlOf(n)] }));
  const refuseOld = (value) => (value === "old" ? assert.fail("refused") : "changed");
  const changes = {
    writes: [(value) => `${value}!`, "new!"],
    "changes nothing": [(value) => value, "new"],
    throws: [refuseOld, "changed"],
  };
  for (const [key, [change, expected]] of Object.entries(changes)) {
    await client.put(key, "old");
    cluster.intercept(({ to, request }) =>
      to === 3 && request.kind === "commit" ? 200 : "deliver",
    );
    await writer.put(key, "new");
    const spy = t.mock.fn(change);
    assert.equal((await client.update(key, spy, { read: "local" })).value, expected);
    const seen = spy.mock.calls.map((call) => call.arguments[0]);
    assert.deepEqual(seen, ["old", "new"], key);
    await writer.put(key, "newer");
    await client.update(key, (value) => assert.equal(value, "newer") ?? value);
    cluster.intercept(null);
  }
  await client.put("k", "old");
  await assert.rejects(client.update("k", refuseOld, { read: "local" }), /refused/);
  await assert.rejects(client.update("k", plusOne, { read: "optimistic" }), TypeError);
});

test("with read: local, a key does not keep a lease that it no longer has", async (t) => {
  const { cluster, urlOf } = await virtualDatacenters(t);
  const [writer, client] = [1, 3].map((n) => virtualClient(t, { endpoints: [urlOf(n)] }));
  const lease = await client.lease({ ttlMs: 600_000 });
  await client.put("k", "1", { lease });
  cluster.intercept(({ to, request }) => (to === 3 && request.kind === "commit" ? 200 : "deliver"));
  await writer.delete("k");
  const updated = await client.update("k", plusOne, { read: "local" });
  assert.deepEqual(updated, { key: "k", value: "1", version: 3 });
});

test("update returns the resulting value, whether it is new, deleted or unchanged", async (t) => {
  const { client, replica } = await connect(t);
  assert.deepEqual(await client.update("k", (value) => value), {
    key: "k",
    value: null,
    version: 0,
  });
  assert.deepEqual(await client.update("k", async () => "one"), {
    key: "k",
    value: "one",
    version: 1,
  });
  assert.deepEqual(await client.update("k", (value) => value), {
    key: "k",
    value: "one",
    version: 1,
  });
  assert.deepEqual(await client.update("k", () => new Uint8Array([0xff])), {
    key: "k",
    value: { base64: "/w==" },
    version: 2,
  });
  assert.deepEqual(await client.update("k", (value) => fromWire(value ?? "")), {
    key: "k",
    value: { base64: "/w==" },
    version: 2,
  });
  assert.deepEqual(await client.update("k", () => null), { key: "k", value: null, version: 3 });
  assert.deepEqual(await client.update("k", () => null), { key: "k", value: null, version: 3 });
  assert.equal(replica.proposed.length, 3, "nothing is written where nothing changes");
});

test("update fails on maxAttempts, a timeout, an abort, or an error of its function", async (t) => {
  const { client, replica } = await connect(t);
  let runs = 0;
  const outrun = async () => {
    runs++;
    await client.put("k", `another's ${runs}`);
    return "mine";
  };
  await assert.rejects(client.update("k", outrun, { maxAttempts: 3 }), (thrown) => {
    assert.ok(thrown instanceof NothingHappened);
    assert.deepEqual(
      [thrown.code, thrown.details],
      ["preconditionFailed", { current: "another's 3", version: 3 }],
    );
    return /during each of 3 attempts/.test(thrown.message);
  });
  await assert.rejects(client.update("k", outrun, { timeoutMs: 300 }), NothingHappened);
  const stop = new AbortController();
  const stopped = () => {
    stop.abort();
    return "mine";
  };
  await assert.rejects(client.update("k", stopped, { signal: stop.signal }), {
    name: "NothingHappened",
    code: "aborted",
  });
  const proposed = replica.proposed.length;
  await assert.rejects(
    client.update("k", () => JSON.parse("{")),
    SyntaxError,
  );
  await assert.rejects(
    client.update("k", () => undefined as unknown as string),
    {
      name: "TypeError",
      message:
        "the result of update's function must be text or bytes (a Uint8Array), not undefined",
    },
  );
  assert.equal(replica.proposed.length, proposed);
});

test("the key keeps its lease, also one that it got during the update, and can be given another", async (t) => {
  const { urlOf } = await virtualDatacenters(t);
  const client = virtualClient(t, { endpoints: [urlOf(1)] });
  const first = await client.lease({ ttlMs: 600_000 });
  const second = await client.lease({ ttlMs: 600_000 });
  const leaseOfKey = async () => (await client.get("worker"))?.lease;
  await client.put("worker", "0", { lease: first });
  assert.deepEqual(await client.update("worker", plusOne), {
    key: "worker",
    value: "1",
    version: 2,
    lease: first.id,
  });
  assert.equal(await leaseOfKey(), first.id);

  for (const lease of [undefined, second]) {
    let isOvertaken = false;
    await client.update("worker", async (value) => {
      if (!isOvertaken) await client.put("worker", "10", { lease });
      isOvertaken = true;
      return plusOne(value);
    });
    assert.equal(await leaseOfKey(), lease?.id);
  }

  await client.update("worker", (value) => value, { lease: first });
  await first.revoke();
  assert.equal(await client.get("worker"), null);
});

test("a key whose lease ends during the update does not become permanent", async (t) => {
  const { urlOf } = await virtualDatacenters(t);
  const client = virtualClient(t, { endpoints: [urlOf(1)] });
  const updateWhileRevoking = async (key: string, change, namesLease = false) => {
    const lease = await client.lease({ ttlMs: 600_000 });
    await client.put(key, "0", { lease });
    return client.update(
      key,
      (value) => lease.revoke().then(() => change(value)),
      namesLease ? { lease } : {},
    );
  };
  await assert.rejects(updateWhileRevoking("kept", plusOne), {
    name: "NothingHappened",
    code: "leaseNotFound",
  });
  await assert.rejects(updateWhileRevoking("named", plusOne, true), { code: "leaseNotFound" });
  assert.equal(
    (await updateWhileRevoking("absent", (value) => (value === null ? null : plusOne(value))))
      .value,
    null,
  );
  assert.deepEqual(await Promise.all(["kept", "named", "absent"].map((key) => client.get(key))), [
    null,
    null,
    null,
  ]);
});

test("a leased key that is deleted during the update is created again with its lease", async (t) => {
  const { urlOf } = await virtualDatacenters(t);
  const client = virtualClient(t, { endpoints: [urlOf(1)] });
  const lease = await client.lease({ ttlMs: 600_000 });
  await client.put("worker", "5", { lease });
  await client.update("worker", (value) => client.delete("worker").then(() => plusOne(value)));
  assert.deepEqual(await client.get("worker"), {
    key: "worker",
    value: "1",
    version: 3,
    lease: lease.id,
  });
});

test("a key keeps its lease after a restore", async (t) => {
  const old = await virtualDatacenters(t);
  await virtualClient(t, { endpoints: [old.urlOf(1)] }).put("session", "0", { ttlMs: 3_600_000 });
  const { rawPayload } = await old.servers[0].app.inject("/v1/backup");
  const cluster = await createMemoryCluster({ datacenters: 1 });
  t.after(() => cluster.stop());
  await restoreInto(cluster, { name: "the backup", read: () => Readable.from([rawPayload]) });
  await cluster.begin();
  const { replica, store } = cluster.process(1);
  const client = virtualClient(t, {
    endpoints: [(await virtualServer(t, { replica, store })).url],
  });
  const { lease } = await client.get("session", { mustExist: true });
  await Promise.all([client.update("session", plusOne), client.update("session", plusOne)]);
  assert.deepEqual(await client.get("session"), { key: "session", value: "2", version: 3, lease });
});

test("a key keeps a lease that has as many keys as it may have", async (t) => {
  const { urlOf } = await virtualDatacenters(t, {}, undefined, { limits: { leaseKeysMax: 2 } });
  const client = virtualClient(t, { endpoints: [urlOf(1)] });
  const lease = await client.lease({ ttlMs: 600_000 });
  for (const key of ["a", "b"]) await client.put(key, "0", { lease });
  await client.update("a", plusOne);
  assert.deepEqual(await client.get("a"), { key: "a", value: "1", version: 2, lease: lease.id });
});
