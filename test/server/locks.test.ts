/** The routes of locks, by single requests to three datacenters (spec/LEASES.md steps 18 to 24). */
import assert from "node:assert/strict";
import { describe, type TestContext, test } from "node:test";
import { EpoxyError } from "../../protocol/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { live } from "../../server/access/live.ts";
import { Secret } from "../../server/access/secret.ts";
import { purging, restored, serve } from "../client/falling-versions.ts";
import { recordAudit } from "../support/audit.ts";
import { virtualClient } from "../support/clients.ts";
import { identityDeps } from "../support/expiry.ts";
import { peerSecret } from "../support/served-cluster.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed } from "../support/virtual-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const { sleep, monotonicMs } = virtualClock;
const [TEAM, BELOW] = ["the-token-of-the-lock's-team", "the-token-for-the-keys-below"];
const tokens = [
  { scope: "write" as const, token: new Secret(TEAM), prefix: "job" },
  { scope: "write" as const, token: new Secret(BELOW), prefix: "job/" },
];
const ttlMs = 3_600_000;
const unordered = { ordered: false };
/** Time for every datacenter to execute what is committed. */
const settle = () => sleep(400);

/** Requests for the lock `job`. Each returns its body, with `status` beside it. */
function requestsTo(app, token?: string) {
  const send = async (method: string, url: string, payload?, more = {}) => {
    const headers = { ...(token && { authorization: `Bearer ${token}` }), ...more };
    const response = await app.inject({ method, url, payload, headers });
    return { status: response.statusCode, ...response.json() };
  };
  const entries = async (prefix = "job") =>
    (await send("GET", `/v1/kv?prefix=${prefix}&read=linearizable`)).entries;
  return {
    send,
    entries,
    lock: async (value, more = {}, headers = {}) => {
      const body = { key: "job", value, ...more };
      return { body, ...(await send("POST", "/v1/locks", { ttlMs, ...body }, headers)) };
    },
    acquire: ({ id, body, ticket }, more = {}, headers = {}) =>
      send("POST", `/v1/leases/${id}/acquire`, { ...body, ticket, waitMs: 500, ...more }, headers),
    grant: async () => (await send("POST", "/v1/leases", { ttlMs })).id,
    release: ({ id }) => send("DELETE", `/v1/leases/${id}`),
    propose: (command) => send("POST", "/v1/proposals", { commands: [command] }),
    holder: async () => (await entries()).find(({ key }) => key === "job")?.value,
    queue: () => entries("job/.lock/queue/"),
  };
}

async function stage(t: TestContext, deps = {}, options = {}) {
  const all = { tokens, peerSecrets: [peerSecret], ...deps };
  const { cluster, servers } = await virtualDatacenters(t, all, undefined, options);
  const [a, b, c] = servers.map(({ app }) => requestsTo(app, TEAM));
  return { cluster, servers, a, b, c, below: requestsTo(servers[2].app, BELOW) };
}

/** `first` holds the lock, and `waiter` has its place but sends no request. */
async function withWaiter(t: TestContext, asked = {}, deps = {}) {
  const staged = await stage(t, deps);
  const first = await staged.a.lock("first");
  const waiter = await staged.a.lock("waiter", asked);
  const [entry] = await staged.a.queue();
  return { ...staged, first, waiter, entry };
}

/** The store of datacenter 1 fails once this method has written. */
function failReadsAfter(t: TestContext, cluster, method: "grantLease" | "propose"): void {
  const { store, replica } = cluster.process(1);
  const write = replica[method];
  const fail = () => Promise.reject(new EpoxyError("notReady", "no store"));
  replica[method] = (input) => write(input).finally(() => t.mock.method(store, "recordIds", fail));
}

describe("input", () => {
  test("that is wrong is refused before anything is written", async (t) => {
    const { cluster, a } = await stage(t);
    const { store } = cluster.process(1);
    const before = await store.lastChange();
    for (const [more, status = 400] of [
      [{ key: "other" }, 403],
      [{ key: "job".padEnd(1_004, "x"), limit: 2 }],
      [{ value: "epoxy-semaphore:3" }],
      [{ value: null }],
      [{ value: "x".repeat(fixedLimits.valueBytesMax - 5), limit: 2 }, 413],
      ...[0, 501, 1.5, "2"].map((limit) => [{ limit }]),
      ...[undefined, 1, { toString: 1 }].map((ttlMs) => [{ ttlMs }]),
      ...[{ waitMs: -1 }, { giveUpMs: "1" }, { ordered: 1 }, { handOver: 1 }].map((each) => [each]),
      [{ ticket: 1 }],
    ])
      assert.equal((await a.lock("a", more)).status, status, JSON.stringify(more).slice(0, 50));
    assert.equal(await store.lastChange(), before);
  });

  test("of the largest size queues and acquires", async (t) => {
    const { a, b } = await stage(t);
    const [key, owner] = ["job".padEnd(1_003, "x"), "\0".repeat(65_536)];
    const first = await a.lock(owner, { key });
    const next = await b.lock(owner, { key, limit: 500 });
    await a.release(first);
    assert.equal((await b.acquire(next)).ok, true);
  });

  test("that is too large for an entry waits without a place", async (t) => {
    const { a } = await stage(t);
    for (const more of [{ key: "job".padEnd(1_024, "x") }, { value: "x".repeat(1024 * 1024) }]) {
      const [first, next] = [await a.lock("a", more), await a.lock("b", more)];
      const waiting = a.acquire(next, { waitMs: 3_000 });
      assert.deepEqual(await a.queue(), []);
      await a.release(first);
      assert.equal((await waiting).ok, true);
    }
  });

  test("of a name too long for slots takes a marker for a permanent value", async (t) => {
    const { a } = await stage(t);
    const key = "job".padEnd(1_024, "x");
    await a.propose({ kind: "set", key, value: "epoxy-semaphore:3" });
    const { ok, isPermanent } = await a.lock("a", { key });
    assert.deepEqual([ok, isPermanent], [false, true]);
  });

  test("in the queue that is no entry delays nobody", async (t) => {
    const { a, below } = await stage(t);
    const lease = await below.grant();
    const entry = { owner: "x", limit: 1, ticket: 1, ordered: true };
    const changes = [{ untilMs: { valueOf: 1, toString: 1 } }, { ticket: 1e300 }, { limit: -1 }];
    const records = [...changes, { owner: [] }].map((change) => ({ ...entry, ...change }));
    for (const [i, value] of ["", "null", ...records.map((each) => JSON.stringify(each))].entries())
      await below.propose({ kind: "set", key: `job/.lock/queue/0000000${i}`, value, lease });
    await settle();
    assert.equal((await a.lock("a")).ok, true);
  });

  test("with the highest ticket leaves valid ones to later calls", async (t) => {
    const { a } = await stage(t);
    await a.lock("first");
    const body = { key: "job", value: "last", ...unordered };
    await a.acquire({ id: await a.grant(), body, ticket: Number.MAX_SAFE_INTEGER });
    assert.equal((await a.acquire(await a.lock("next"))).status, 200);
  });
});

describe("a grant with its first step", () => {
  const once = { "idempotency-key": "one call" };

  test("returns the same lease and lock to a retry at another datacenter", async (t) => {
    const { a, c } = await stage(t);
    const [first, again] = await Promise.all([a, c].map((at) => at.lock("a", {}, once)));
    assert.deepEqual([again.id, again.ok, again.token], [first.id, true, first.token]);
  });

  test("is cancelled by a plain grant with its key, whichever comes first", async (t) => {
    const { a, b } = await stage(t);
    const cancel = async (headers) =>
      b.release(await b.send("POST", "/v1/leases", { ttlMs }, headers));
    await a.lock("executed", {}, once);
    await cancel(once);
    await cancel({ "idempotency-key": "a late call" });
    await a.lock("late", {}, { "idempotency-key": "a late call" });
    assert.deepEqual(await a.entries(), []);
  });

  test("takes no token from the recorded result of another step", async (t) => {
    const { a } = await stage(t);
    const limit = 2;
    const held = [await a.lock("a", { limit }), await a.lock("b", { limit })];
    await a.lock("c", { limit }, once);
    for (const each of held) await a.release(each);
    // The first attempt has joined the queue, and the retry's own step would take a slot.
    assert.ok((await a.lock("c", { limit }, once)).token > held[1].token);
  });

  test("lists nothing and does not read the change stream for a free lock", async (t) => {
    const { cluster, a } = await stage(t);
    const { store, replica } = cluster.process(1);
    const spies = [t.mock.method(replica, "list"), t.mock.method(store, "lastChange")];
    await a.release(await a.lock("a"));
    assert.deepEqual(
      spies.map(({ mock }) => mock.callCount()),
      [0, 0],
    );
  });

  test("is never followed by a refusal", async (t) => {
    const { cluster, a } = await stage(t);
    failReadsAfter(t, cluster, "grantLease");
    assert.equal((await a.lock("a", { limit: 2 })).error.code, "outcomeUnknown");
  });
});

describe("the queue", () => {
  test("keeps a free lock for its first waiter", async (t) => {
    const { a, b, first } = await withWaiter(t);
    await a.release(first);
    await settle();
    for (const waitMs of [0, 1]) assert.equal((await b.lock("late", { waitMs })).ok, false);
  });

  /** Datacenter 3 proposes a first step that it has chosen before `meanwhile` ran. */
  function withStaleStep(cluster, meanwhile: () => Promise<unknown>): void {
    const replica = cluster.replica(3);
    const { grantLease } = replica;
    replica.grantLease = (input) => meanwhile().then(() => grantLease(input));
  }

  test("is not skipped by a datacenter that has not seen a waiter join", async (t) => {
    const { cluster, a, c } = await stage(t);
    withStaleStep(cluster, async () => {
      const first = await a.lock("first");
      await a.lock("waiter");
      await a.release(first);
    });
    assert.equal((await c.lock("late")).ok, false);
  });

  test("puts an ordered call behind an entry that its datacenter has not seen", async (t) => {
    const { cluster, a, c } = await stage(t);
    await a.lock("first");
    await settle();
    let earlier = { ticket: Number.NaN };
    withStaleStep(cluster, async () => {
      await sleep(10);
      earlier = await a.lock("earlier");
    });
    assert.ok((await c.lock("later")).ticket > earlier.ticket);
  });

  test("passes a turn that is not taken within a second", async (t) => {
    const { a, b, first } = await withWaiter(t, unordered);
    const next = await b.lock("next", unordered);
    await a.release(first);
    assert.equal((await b.acquire(next, { waitMs: 700 })).ok, false);
    assert.equal((await b.acquire(next, { waitMs: 1_000 })).ok, true);
    assert.deepEqual(await a.queue(), []);
  });

  test("passes a turn to a waiter that only sends short requests", async (t) => {
    const { a, b, first } = await withWaiter(t, unordered);
    const next = await b.lock("next", unordered);
    await a.release(first);
    await sleep(2_000);
    assert.equal((await b.acquire(next, { waitMs: 1 })).ok, true);
  });

  test("returns a passed waiter to its place", async (t) => {
    const { a, b, first, waiter } = await withWaiter(t, unordered);
    const [next, last] = [await b.lock("next", unordered), await b.lock("last", unordered)];
    await a.release(first);
    await b.acquire(next, { waitMs: 2_000 });
    await b.acquire(waiter, { waitMs: 1 });
    await b.release(next);
    assert.deepEqual([(await b.acquire(last)).ok, (await b.acquire(waiter)).ok], [false, true]);
  });

  test("never passes an ordered waiter", async (t) => {
    const { a, b, first } = await withWaiter(t);
    const next = await b.lock("next", unordered);
    await a.release(first);
    assert.equal((await b.acquire(next, { waitMs: 5_000 })).ok, false);
  });

  test("starts the next turn when an ordered waiter has left", async (t) => {
    const { a, b, first, waiter } = await withWaiter(t);
    await b.lock("second", unordered);
    const third = await b.lock("third", unordered);
    await a.release(first);
    await b.acquire(third, { waitMs: 3_000 });
    await a.release(waiter);
    assert.equal((await b.acquire(third)).ok, false);
  });

  test("skips a waiter whose caller has given up", async (t) => {
    const { a, b, first } = await withWaiter(t, { giveUpMs: 1_000 });
    await a.release(first);
    await sleep(1_000);
    assert.equal((await b.lock("next", { waitMs: 0 })).ok, true);
  });

  test("is read again when its tail has been purged", async (t) => {
    const { app, untilPurged } = await purging(t);
    const at = requestsTo(app);
    const first = await at.lock("first");
    // This waiter keeps the view open, and is skipped since it has given up.
    const gone = await at.lock("gone", { giveUpMs: 0 });
    let isPurged = false;
    const polls = (async () => {
      while (!isPurged) await at.acquire(gone);
    })();
    await untilPurged("job/.lock/tail");
    isPurged = true;
    await polls;
    await at.release(first);
    assert.equal((await at.lock("next", { waitMs: 0 })).ok, true);
  });

  test("of 0.7.0 excludes, and its waiter continues at this server", async (t) => {
    const { a, b } = await stage(t);
    const [holder, id] = [await a.grant(), await a.grant()];
    for (const [key, value, lease] of [
      ["job", "old", holder],
      ["job/.lock/queue/99999999", '{"owner":"old","served":true,"handOver":true}', holder],
      ["job/.lock/queue/00000010", '{"owner":"waiter","ticket":1}', id],
      ["job/.lock/tail", `10 ${id}`, id],
    ])
      await a.propose({ kind: "set", key, value, lease });
    const waiter = { id, body: { key: "job", value: "waiter", handOver: true } };
    assert.equal((await b.acquire(waiter)).ok, false);
    await b.release({ id: holder });
    assert.equal((await b.acquire(waiter)).token, 2);
  });
});

describe("a semaphore", () => {
  const limit = 2;

  test("gives no free slot past a waiter for the lock", async (t) => {
    const { a } = await stage(t);
    await a.lock("holder", { limit: 3 });
    await a.lock("exclusive", unordered);
    const late = await a.lock("late", { limit: 3 });
    assert.equal((await a.acquire(late, { waitMs: 3_000 })).ok, false);
  });

  test("refuses another limit, which takes no place", async (t) => {
    const { a } = await stage(t);
    await a.lock("holder", { limit });
    assert.equal((await a.lock("other", { limit: 3 })).otherLimit, limit);
    assert.deepEqual(await a.queue(), []);
  });

  test("gives a resent request a new token, and leaves the slot unwritten", async (t) => {
    const { a, b } = await stage(t);
    const held = await a.lock("a", { limit });
    await settle();
    const { token, slot, slotVersion } = await b.acquire(held);
    const [{ version }] = await a.entries("job/.lock/slot/");
    const { slotVersion: before } = held;
    assert.deepEqual([token, slot, slotVersion, version], [2, held.slot, before, before]);
  });

  test("passes a dead waiter while its other slot keeps changing hands", async (t) => {
    const { a } = await stage(t);
    const asked = { limit, ...unordered };
    const held = [await a.lock("a", asked), await a.lock("b", asked)];
    await a.lock("dead", asked);
    for (const each of held) await a.release(each);
    for (const endMs = monotonicMs() + 3_000; monotonicMs() < endMs; await sleep(100)) {
      const [one, other] = [await a.lock("one", asked), await a.lock("other", asked)];
      await a.acquire(other, { waitMs: 1 });
      for (const each of [other, one]) await a.release(each);
    }
    assert.deepEqual(await a.queue(), []);
  });

  test("loses its marker with its last holder", async (t) => {
    const { a } = await stage(t);
    const held = [await a.lock("a", { limit }), await a.lock("b", { limit })];
    await a.release(held[0]);
    assert.equal(await a.holder(), "epoxy-semaphore:2");
    await a.release(held[1]);
    assert.deepEqual(await a.entries(), []);
  });

  test("keeps its marker from a token for the keys below the name", async (t) => {
    const { a, below } = await stage(t);
    await a.propose({ kind: "set", key: "job", value: "epoxy-semaphore:2" });
    const id = await below.grant();
    await below.propose({ kind: "set", key: "job/.lock/slot/000", value: "", lease: id });
    await below.release({ id });
    assert.equal(await a.holder(), "epoxy-semaphore:2");
  });

  test("without holders is in nobody's way, whatever its limit", async (t) => {
    const { a } = await stage(t);
    for (const left of [1, 3])
      for (const limit of [1, 2]) {
        await a.propose({ kind: "set", key: "job", value: `epoxy-semaphore:${left}` });
        const held = await a.lock("a", { limit, waitMs: 0 });
        assert.equal(held.ok, true);
        await a.release(held);
      }
  });
});

describe("a hand-over", () => {
  const handOver = { handOver: true };

  /** Runs `rival` after the revocation has chosen its successor, and before it is proposed. */
  function beforeRevocation(cluster, rival: () => Promise<unknown>): void {
    const replica = cluster.replica(1);
    const { endLease } = replica;
    replica.endLease = ({ first, ...input }) => {
      const find = (keys) => first.find(keys).finally(rival);
      return endLease({ ...input, first: { ...first, find } });
    };
  }

  test("gives the lock to the first waiter without freeing it", async (t) => {
    const { a, first, waiter } = await withWaiter(t, handOver);
    await a.release(first);
    assert.equal((await a.acquire(waiter)).token, first.token + 1);
  });

  for (const [whom, asked] of Object.entries({
    "has not asked for it": {},
    "is not ordered": { ...handOver, ...unordered },
    "is about to give up": { ...handOver, giveUpMs: 500 },
  }))
    test(`does not go to a waiter that ${whom}`, async (t) => {
      const { a, first } = await withWaiter(t, asked);
      await a.release(first);
      assert.equal(await a.holder(), undefined);
    });

  test("never makes a candidate of the TypeScript client the leader", async (t) => {
    const { servers, a } = await stage(t);
    const first = await a.lock("first");
    const client = virtualClient(t, { endpoints: [servers[0].url], token: TEAM });
    const elected = client.elect("job", "candidate", { ordered: true });
    await settle();
    await a.release(first);
    assert.equal((await elected).token, first.token + 2);
  });

  test("skips a second entry of the holder", async (t) => {
    const { a, first, entry } = await withWaiter(t, handOver);
    const value = JSON.stringify({ ...JSON.parse(entry.value), ticket: 0 });
    await a.propose({ kind: "set", key: "job/.lock/queue/00000000", value, lease: first.id });
    await a.release(first);
    assert.equal(await a.holder(), "waiter");
  });

  for (const forged of ["lease", "value"])
    test(`never goes to a token for the keys below the name, with its own ${forged}`, async (t) => {
      const { a, below, first, entry } = await withWaiter(t, handOver);
      const record = { ...JSON.parse(entry.value), ...(forged === "value" && { owner: "below" }) };
      const lease = forged === "lease" ? await below.grant() : entry.lease;
      await below.propose({ kind: "set", key: entry.key, value: JSON.stringify(record), lease });
      await settle();
      await a.release(first);
      assert.equal(await a.holder(), undefined);
    });

  test("does not happen without a peer secret if a token has a prefix", async (t) => {
    const { a, first } = await withWaiter(t, handOver, { peerSecrets: [] });
    await a.release(first);
    assert.equal(await a.holder(), undefined);
  });

  test("accepts the proofs of both secrets during their rotation", async (t) => {
    const peerSecrets = live([peerSecret]);
    const { a, first } = await withWaiter(t, handOver, { peerSecrets });
    peerSecrets.set([new Secret("the next secret of these datacenters"), peerSecret]);
    await a.release(first);
    assert.equal(await a.holder(), "waiter");
  });

  test("does not overwrite a holder that has acquired the broken lock meanwhile", async (t) => {
    const { cluster, a, first } = await withWaiter(t, handOver);
    beforeRevocation(cluster, () => a.propose({ kind: "set", key: "job", value: "rival" }));
    await a.release(first);
    assert.equal(await a.holder(), "rival");
  });

  test("does not go to a waiter whose entry was deleted meanwhile", async (t) => {
    const { cluster, a, first, entry } = await withWaiter(t, handOver);
    beforeRevocation(cluster, () => a.propose({ kind: "delete", key: entry.key }));
    await a.release(first);
    assert.equal(await a.holder(), undefined);
  });

  test("that a full store refuses does not prevent the release", async (t) => {
    const { cluster, a, b, first, waiter } = await withWaiter(t, handOver);
    cluster.datacenter(1).disk.capacityBytes = 1_000;
    assert.equal((await a.lock("refused")).error.code, "storageFull");
    await a.release(first);
    assert.equal((await b.acquire(waiter, { waitMs: 3_000 })).token, first.token + 2);
  });
});

describe("exclusion", () => {
  for (const [held, wanted] of [
    [1, 1],
    [1, 2],
    [2, 1],
    [2, 3],
  ])
    test(`of the limit ${wanted} by ${held} does not rest on the view`, async (t) => {
      const { cluster, a, c } = await stage(t);
      const replica = cluster.replica(3);
      const { grantLease } = replica;
      replica.grantLease = (input) => a.lock("a", { limit: held }).then(() => grantLease(input));
      assert.equal((await c.lock("c", { limit: wanted })).ok, false);
    });

  test("from a full semaphore does not rest on the view", async (t) => {
    const { cluster, a, c } = await stage(t);
    const replica = cluster.replica(3);
    const { grantLease } = replica;
    const limit = 2;
    replica.grantLease = async (input) => {
      for (const owner of ["a", "b"]) await a.lock(owner, { limit });
      return grantLease(input);
    };
    assert.equal((await c.lock("c", { limit })).ok, false);
  });
});

describe("a waiting request", () => {
  const atLimit = { limits: { watchersMax: 1 } };

  test("with a place is served at the limit on watchers", async (t) => {
    const { a } = await stage(t, {}, atLimit);
    await a.lock("first");
    const waiters = [await a.lock("a"), await a.lock("b"), await a.lock("c")];
    const responses = await Promise.all(waiters.map((each) => a.acquire(each)));
    assert.deepEqual(
      responses.map(({ status }) => status),
      [200, 200, 200],
    );
  });

  test("is refused at that limit if its lease has another one", async (t) => {
    const { a } = await stage(t, {}, atLimit);
    await a.lock("first");
    const waiter = await a.lock("a");
    const responses = await Promise.all([a.acquire(waiter), a.acquire(waiter)]);
    assert.deepEqual(responses.map(({ status }) => status).sort(), [200, 429]);
  });

  test("without a place is refused at that limit, and has written nothing", async (t) => {
    const { cluster, a } = await stage(t, {}, atLimit);
    await a.lock("first");
    const [waiter, large] = [await a.lock("a"), await a.lock("x".repeat(70_000))];
    const waiting = a.acquire(waiter, { waitMs: 2_000 });
    await settle();
    const { mock } = t.mock.method(cluster.replica(1), "propose");
    assert.deepEqual([(await a.acquire(large)).status, mock.callCount()], [429, 0]);
    await waiting;
  });

  test("that has written is not refused, but is to be resent", async (t) => {
    const { cluster, a } = await stage(t);
    const waiter = { id: await a.grant(), body: { key: "job", value: "a", limit: 2 } };
    failReadsAfter(t, cluster, "propose");
    assert.deepEqual(await a.acquire(waiter), { status: 200, ok: false });
  });

  test("ends when its JWT expires", async (t) => {
    const { deps, sign } = await identityDeps();
    const expiresMs = monotonicMs() + 11_000;
    const token = await sign(10_000);
    const { servers } = await virtualDatacenters(t, deps);
    const at = requestsTo(servers[0].app, token);
    await at.lock("first");
    const waiter = await at.lock("waiter");
    await sleep(expiresMs - monotonicMs() - 3_000);
    assert.equal((await at.acquire(waiter, { waitMs: 7_000 })).ok, false);
    assert.ok(monotonicMs() < expiresMs + 500);
  });

  test("ends when its lease is revoked", async (t) => {
    const { a, b, waiter } = await withWaiter(t);
    const [{ error }] = await Promise.all([
      a.acquire(waiter, { waitMs: 5_000 }),
      b.release(waiter),
    ]);
    assert.equal(error.code, "leaseNotFound");
  });

  test("is refused by a datacenter that is cut off, and keeps its place", async (t) => {
    const { cluster, a, b, first, waiter } = await withWaiter(t);
    await b.lock("later");
    cluster.isolate(1);
    await b.release(first);
    assert.equal((await a.acquire(waiter, { waitMs: 4_000 })).error.code, "noQuorum");
    assert.equal((await b.acquire(waiter)).ok, true);
  });

  test("leaves no view behind", async (t) => {
    const { cluster, a, waiter } = await withWaiter(t);
    await a.acquire(waiter);
    await sleep(6_000);
    const { mock } = t.mock.method(cluster.process(1).store, "changes");
    await sleep(1_000);
    assert.equal(mock.callCount(), 0);
  });
});

test("a learner refuses both routes", async (t) => {
  const { cluster, app } = await purging(t, { hasLearner: true });
  const learner = requestsTo((await serve(t, cluster, virtualClock, 2)).app);
  const held = await requestsTo(app).lock("a");
  await settle();
  for (const { error } of [await learner.lock("b"), await learner.acquire(held)])
    assert.equal(error.code, "notReady");
});

test("a lease from before a restore gets no token", async (t) => {
  const old = await serve(t, await formed(t, { datacenters: 1 }));
  const held = await requestsTo(old.app).lock("a");
  const { app } = await restored(t, (await old.app.inject("/v1/backup")).rawPayload);
  assert.equal((await requestsTo(app).acquire(held)).error?.code, "leaseNotFound");
});

describe("the audit log", () => {
  async function audited(t: TestContext) {
    const { auditLog, take, one } = recordAudit();
    const staged = await stage(t, { auditLog });
    const holderIn = ({ keys }) =>
      keys.find(({ key, action }) => key === "job" && action === "set");
    return { ...staged, take, one, holderIn };
  }

  test("names the lock's key only for the lease that gets it", async (t) => {
    const { a, take, holderIn } = await audited(t);
    const [first, waiter] = [await a.lock("a"), await a.lock("b", { handOver: true })];
    await a.release(first);
    assert.deepEqual(
      take().map((line) => [line.target, holderIn(line)?.lease]),
      [
        [first.id, first.id],
        [waiter.id, undefined],
        [first.id, waiter.id],
      ],
    );
  });

  test("has no line for a request that only waits", async (t) => {
    const { a, take } = await audited(t);
    await a.lock("a");
    const waiter = await a.lock("b");
    take();
    await a.acquire(waiter);
    assert.deepEqual(take(), []);
  });

  test("gives a retry the instance of the first attempt, and no write", async (t) => {
    const { a, one, holderIn } = await audited(t);
    const lineOf = () => a.lock("a", {}, { "idempotency-key": "one call" }).then(one);
    const [first, again] = [await lineOf(), await lineOf()];
    assert.deepEqual(
      [again.instance, again.replayed, holderIn(again)],
      [first.instance, true, undefined],
    );
  });

  test("names the key of a denied request", async (t) => {
    const { below, one } = await audited(t);
    await below.lock("a");
    const { outcome, keys } = one();
    assert.deepEqual([outcome, keys], ["denied", [{ key: "job", action: "set" }]]);
  });
});

test("the metrics count responses and hand-overs, but no cleared marker", async (t) => {
  const counts = [];
  const count = (name, { outcome } = {}) => name.includes("_lock_") && counts.push(outcome ?? name);
  const { a, first } = await withWaiter(t, { handOver: true }, { meter: { count, observe() {} } });
  await a.release(first);
  await a.release(await a.lock("a", { key: "job2", limit: 2 }));
  assert.deepEqual(counts, ["acquired", "waiting", "epoxy_lock_hand_overs_total", "acquired"]);
});
