/**
 * Versions and tokens of reservations, the guide's release, and the leases of the example's host,
 * in virtual time (spec/LEASES.md step 16a).
 */
import assert from "node:assert/strict";
import { describe, type TestContext, test } from "node:test";
import { transformSync } from "esbuild";
import { OutcomeUnknown } from "../../epoxy-client/src/client.ts";
import { createHost } from "../../examples/reservations/host.ts";
import { virtualClient } from "../support/clients.ts";
import { blocksOf } from "../support/doc-blocks.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, until } from "../support/virtual-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";
import { purging, restored, serve } from "./falling-versions.ts";

const ttlMs = 3_600_000;

/** The function `release`, as the guide prints it. */
const release = (() => {
  const code = blocksOf("docs/guides/reserve-a-key.md").map(({ text }) => text);
  const [source] = /^async function release[\s\S]*?^}$/m.exec(code.join("\n"));
  const body = `${transformSync(source, { loader: "ts" }).code}; return release;`;
  return new Function("OutcomeUnknown", "sleep", body)(OutcomeUnknown, virtualClock.sleep);
})();

async function served(t: TestContext, prepare?, options?) {
  const { servers, urlOf } = await virtualDatacenters(t, {}, prepare, options);
  const [paris, tokyo] = [1, 2].map((at) => virtualClient(t, { endpoints: [urlOf(at)] }));
  return { servers, paris, tokyo };
}

test("only the owner gets the version, and a token only for a lease's handle", async (t) => {
  const { paris, tokyo } = await served(t);
  const mine = { owner: "paris", isMine: true };
  const lease = await paris.lease({ ttlMs });
  const other = await tokyo.lease({ ttlMs });
  const assertLoses = async () => {
    await virtualClock.sleep(1_000);
    const key = `lost at ${virtualClock.monotonicMs()}`;
    for (const options of [{}, { lease: other }, { lease: other, idempotencyKey: key }])
      assert.deepEqual(await tokyo.reserve("k", "tokyo", options), {
        owner: "paris",
        isMine: false,
      });
  };
  assert.deepEqual(await paris.reserve("k", "paris"), { ...mine, version: 1 });
  assert.deepEqual(await paris.reserve("k", "paris"), { ...mine, version: 1 });
  await assertLoses();
  assert.deepEqual(await paris.reserve("k", "paris", { lease }), { ...mine, version: 2, token: 2 });
  await assertLoses();
  assert.deepEqual(await paris.reserve("k", "paris", { lease: lease.id }), { ...mine, version: 3 });
  const bare = { lease: { id: lease.id } };
  assert.deepEqual(await paris.reserve("k", "paris", bare), { ...mine, version: 4 });
});

describe("a call without a lease that finds its own value", () => {
  /** The key has a lease, and local reads are stale. `onRead` precedes the linearizable read. */
  async function leased(t, onRead = (_stage, _reply) => {}) {
    let isFirst = true;
    const stage = await served(t, (app) =>
      app.addHook("preHandler", async ({ url }, reply) => {
        if (url.includes("read=local")) return reply.send(stale);
        if (!url.includes("read=linearizable") || !isFirst) return;
        isFirst = false;
        return onRead({ ...stage, lease }, reply);
      }),
    );
    const lease = await stage.paris.lease({ ttlMs });
    const stale = { key: "k", value: "paris", version: 0, lease: lease.id };
    await stage.paris.reserve("k", "paris", { lease });
    return { ...stage, lease };
  }
  const mine = { owner: "paris", isMine: true };

  for (const options of [{}, { idempotencyKey: "once" }]) {
    const given = JSON.stringify(options);
    test(`throws if the key has a lease, with ${given}`, async (t) => {
      const { paris, lease } = await leased(t);
      await assert.rejects(paris.reserve("k", "paris", options), {
        name: "NothingHappened",
        code: "preconditionFailed",
        details: { current: "paris", version: 1, lease: lease.id },
      });
    });

    test(`succeeds if the key has become permanent meanwhile, with ${given}`, async (t) => {
      const { paris } = await leased(t, async ({ tokyo }) => void (await tokyo.put("k", "paris")));
      assert.deepEqual(await paris.reserve("k", "paris", options), { ...mine, version: 2 });
    });
  }

  test("leaves the key on its lease", async (t) => {
    const { paris, tokyo, lease } = await leased(t);
    await assert.rejects(paris.reserve("k", "paris"));
    await lease.revoke();
    assert.equal(await tokyo.get("k"), null);
  });

  test("starts again if the lease has ended meanwhile", async (t) => {
    const { paris } = await leased(t, ({ lease }) => lease.revoke());
    assert.deepEqual(await paris.reserve("k", "paris"), { ...mine, version: 3 });
  });

  test("fails if the key cannot be read", async (t) => {
    const error = { code: "forbidden", message: "forbidden" };
    const { paris } = await leased(t, (_, reply) => reply.code(403).send({ error }));
    await assert.rejects(paris.reserve("k", "paris"), { code: "forbidden" });
  });

  test("neither claims nor reserves a released key in a retry under an idempotency key", async (t) => {
    const { paris, lease } = await leased(t);
    const reserve = () => paris.reserve("k", "paris", { idempotencyKey: "once" });
    await assert.rejects(reserve());
    await lease.revoke();
    await assert.rejects(reserve(), { details: { current: null, version: 2 } });
  });
});

test("a put on the reservation's version makes it permanent, unless its lease has ended", async (t) => {
  const { paris, tokyo } = await served(t);
  const lease = await paris.lease({ ttlMs });
  const kept = await paris.reserve("kept", "paris", { lease });
  const lost = await paris.reserve("lost", "paris", { lease });
  await paris.put("kept", "paris", { ifVersion: kept.version });
  await lease.revoke();
  assert.equal((await tokyo.reserve("kept", "tokyo")).owner, "paris");
  await assert.rejects(paris.put("lost", "paris", { ifVersion: lost.version }), {
    code: "preconditionFailed",
  });
});

test("a retry under an idempotency key gets its own token again, and not the next owner's", async (t) => {
  const { paris, tokyo } = await served(t);
  const options = { lease: await paris.lease({ ttlMs }), idempotencyKey: "once" };
  const first = await paris.reserve("k", "paris", options);
  await release(paris, "k", first);
  const next = await tokyo.reserve("k", "tokyo", { lease: await tokyo.lease({ ttlMs }) });
  assert.deepEqual(await paris.reserve("k", "paris", options), first);
  assert.deepEqual([first.token, next.token], [1, 3]);
});

for (const isLeased of [true, false])
  test(`a delayed release does not free a name that was reserved again, ${isLeased ? "with" : "without"} a lease`, async (t) => {
    // The first release is held back in the network, and the second one is refused.
    const attempts = new Map<unknown, { headers; payload }>();
    let isFaulty = false;
    const { servers, paris, tokyo } = await served(t, (app) =>
      app.addHook("preHandler", async ({ url, headers, body }, reply) => {
        if (!isFaulty || url !== "/v1/proposals") return;
        const key = headers["idempotency-key"];
        attempts.set(key, { headers: { "idempotency-key": key }, payload: body });
        if (attempts.size > 2) return;
        const [status, code] = attempts.size === 1 ? [504, "outcomeUnknown"] : [503, "noQuorum"];
        return reply.code(status).send({ error: { code, message: code } });
      }),
    );
    const options = isLeased ? { lease: await paris.lease({ ttlMs }) } : {};
    const first = await paris.reserve("k", "paris", options);
    isFaulty = true;
    await release(paris, "k", first);
    isFaulty = false;
    assert.equal(attempts.size, 3);
    assert.equal((await paris.reserve("k", "paris", options)).isMine, true);
    const [delayed] = attempts.values();
    const late = await servers[0].app.inject({ method: "POST", url: "/v1/proposals", ...delayed });
    assert.equal(late.json().results[0].error, "checkFailed");
    await virtualClock.sleep(1_000);
    assert.deepEqual(await tokyo.reserve("k", "tokyo"), { owner: "paris", isMine: false });
  });

test("a loser's release deletes nothing", async (t) => {
  const { paris, tokyo } = await served(t);
  await paris.reserve("k", "paris");
  await release(tokyo, "k", await tokyo.reserve("k", "tokyo"));
  assert.equal((await tokyo.get("k"))?.value, "paris");
});

test("tokens grow across a purge, after which an old release still deletes nothing", async (t) => {
  const { client, untilPurged } = await purging(t);
  const lease = await client.lease({ ttlMs });
  const first = await client.reserve("k", "paris", { lease });
  await release(client, "k", first);
  await untilPurged("k");
  const second = await client.reserve("k", "paris", { lease });
  assert.equal((await release(client, "k", first)).results[0].error, "checkFailed");
  await lease.revoke();
  await untilPurged("k");
  const third = await client.reserve("k", "tokyo", { lease: await client.lease({ ttlMs }) });
  assert.ok(first.token < second.token && second.token < third.token);
});

test("tokens grow across a restore, and a release spares another owner with the same version", async (t) => {
  const old = await serve(t, await formed(t, { datacenters: 1 }));
  const backup = (await old.app.inject("/v1/backup")).rawPayload;
  const before = await old.client.reserve("k", "paris", { lease: await old.client.lease() });
  const { client } = await restored(t, backup);
  const after = await client.reserve("k", "tokyo", { lease: await client.lease() });
  assert.equal(after.version, before.version);
  assert.ok(after.token > before.token);
  await release(client, "k", before);
  assert.equal((await client.get("k"))?.value, "tokyo");
});

test("a lease from before a restore does not get the version of a restarted owner", async (t) => {
  const old = await serve(t, await formed(t, { datacenters: 1 }));
  const stale = await old.client.lease({ ttlMs });
  await old.client.reserve("k", "paris", { lease: stale });
  const { client, cluster } = await restored(t, (await old.app.inject("/v1/backup")).rawPayload);
  const lease = await client.lease({ ttlMs });
  // The store is slow, so the server reads the old version before the first write is executed.
  cluster.datacenter(1).hooks.latency = () => virtualClock.sleep(20);
  const [restarted] = await Promise.all([
    client.reserve("k", "paris", { lease }),
    assert.rejects(client.reserve("k", "paris", { lease: stale }), { code: "leaseNotFound" }),
  ]);
  delete cluster.datacenter(1).hooks.latency;
  assert.equal(restarted.token, lease.tokenBase + 2);
});

async function hosts(t: TestContext, keys: readonly string[]) {
  const clients = await served(t, undefined, { limits: { leaseKeysMax: 2 } });
  const [paris, tokyo] = ["paris", "tokyo"].map((name) =>
    createHost({ name, epoxy: clients[name], ttlMs: 15_000 }),
  );
  const actors = [];
  for (const key of keys) actors.push((await paris.find(key, true)).actor);
  return { client: clients.tokyo, paris, tokyo, actors };
}

test("the example takes another lease only when its leases are full", async (t) => {
  const { client, paris, tokyo, actors } = await hosts(t, ["a", "b", "c"]);
  await tokyo.find("taken", true);
  assert.deepEqual(await paris.find("taken", true), { owner: "tokyo" });
  await paris.stop("a", actors[0]);
  for (const key of ["d", "e"]) await paris.find(key, true);
  const { entries } = await client.list({ read: "linearizable" });
  assert.deepEqual(
    paris.leases().map(({ id }) => entries.filter(({ lease }) => lease === id).map((e) => e.key)),
    [
      ["b", "d"],
      ["c", "e"],
    ],
  );
  // Concurrent requests are multiplexed, and several of them are refused at once.
  const more = Array.from({ length: 40 }, (_, at) => `more/${at}`);
  await Promise.all(more.map((key) => paris.find(key, true)));
  assert.ok(more.every(paris.isRunning));
  assert.ok(paris.leases().length <= 22, `${paris.leases().length} leases`);
});

test("the example stops the actors of a lost lease, and no others", async (t) => {
  const keys = ["a", "b", "c"];
  const { client, paris, tokyo, actors } = await hosts(t, keys);
  await client.revokeLease(paris.leases()[0].id);
  await until("a renewal has failed", () => paris.leases().length === 1, 15_000);
  assert.deepEqual(keys.map(paris.isRunning), [false, false, true]);
  assert.ok((await tokyo.find("a", true)).actor.token > actors[0].token);
  assert.ok((await paris.find("b", true)).actor.token > actors[1].token);
  assert.deepEqual(await tokyo.find("c", true), { owner: "paris" });
});
