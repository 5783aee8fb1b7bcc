/** Copies and moves, on real routes and replicas in virtual time. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { applyMove, previewMove } from "../../admin/bulk/move.ts";
import type { Move } from "../../admin/bulk/move-plan.ts";
import { toWire } from "../../epoxy-client/src/core/bytes.ts";
import { encodeConsulValue } from "../../lib/input/consul-value.ts";
import { Secret } from "../../server/access/secret.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualDatacenters, virtualServer } from "../support/virtual-servers.ts";

const ttlMs = 3_600_000;
const defaults: Move = {
  from: "a/",
  to: "b/",
  isPrefix: true,
  isCopy: false,
  ifExists: "refuse",
  includesLeased: false,
};
const tokens = [
  { scope: "admin" as const, token: new Secret("admin") },
  { scope: "read" as const, token: new Secret("team"), prefix: "a/" },
  { scope: "write" as const, token: new Secret("team"), prefix: "b/" },
];
const numbered = (prefix: string, count: number) =>
  Array.from({ length: count }, (_, i) => `${prefix}${String(i).padStart(5, "0")}`);
const consulValue = (flags: bigint, session: string | null) =>
  encodeConsulValue({ value: Buffer.from("v"), flags, lockIndex: 1, session });

async function setUp(t: TestContext, token = "admin", store = undefined) {
  const { cluster, urlOf } = await virtualDatacenters(t, { tokens });
  if (store !== undefined) {
    await cluster.process(1).stop();
    await cluster.start(1, { store });
  }
  const { url } =
    store === undefined
      ? { url: urlOf(1) }
      : await virtualServer(t, { tokens, replica: cluster.replica(1) });
  const other = virtualClient(t, { endpoints: [urlOf(2)], token: "admin" });
  const own = virtualClient(t, { endpoints: [url], token });
  const proposals = [];
  /** @param before runs before each proposal, and so after the reads that it rests on */
  const run = async (options: Partial<Move> = {}, before: (nth: number) => unknown = () => {}) => {
    const propose = async (commands, options) => {
      await before(proposals.push(commands));
      return own.propose(commands, options);
    };
    const mover = { client: { ...own, propose }, move: { ...defaults, ...options } };
    return applyMove(mover, await previewMove(mover));
  };
  const fill = async (keys: readonly string[]) => {
    for (let at = 0; at < keys.length; at += 500)
      await other.propose(
        keys.slice(at, at + 500).map((key) => ({ kind: "set", key, value: key })),
      );
  };
  const stored = async (prefix = "") => {
    const found = {};
    for await (const { key, value } of other.listAll({ prefix, read: "linearizable" }))
      found[String(key)] = value;
    return found;
  };
  return { cluster, own, other, proposals, run, fill, stored };
}

test("256 keys move in one transaction, and 257 in pages", async (t) => {
  const { run, fill, stored, proposals } = await setUp(t);
  await fill([...numbered("a/", 256), "a", "a0"]);
  assert.deepEqual(await run(), {
    done: 256,
    overwritten: 0,
    same: 0,
    skipped: {},
    added: 0,
    isAtomic: true,
  });
  assert.deepEqual(
    proposals.splice(0).map(({ length }) => length),
    [1],
  );
  await fill(["b/last"]);
  assert.equal((await run({ from: "b/", to: "c/" })).isAtomic, false);
  assert.deepEqual(
    proposals.map(({ length }) => length),
    [256, 1],
  );
  assert.deepEqual(await stored(), {
    a: "a",
    a0: "a0",
    "c/last": "b/last",
    ...Object.fromEntries(numbered("", 256).map((name) => [`c/${name}`, `a/${name}`])),
  });
});

test("an existing destination refuses the whole move, unless it is skipped or overwritten", async (t) => {
  const { run, fill, stored, proposals } = await setUp(t);
  await fill([...numbered("a/", 300), "b/00299"]);
  await assert.rejects(run(), /a destination exists .* nothing was changed/);
  assert.deepEqual(proposals, []);
  assert.deepEqual((await run({ ifExists: "skip" })).skipped, {
    exists: { count: 1, keys: ["a/00299"] },
  });
  assert.deepEqual(
    [await stored("a/"), await stored("b/00299")],
    [{ "a/00299": "a/00299" }, { "b/00299": "b/00299" }],
  );
  assert.equal((await run({ ifExists: "overwrite" })).overwritten, 1);
  assert.deepEqual([await stored("a/"), await stored("b/00299")], [{}, { "b/00299": "a/00299" }]);
});

for (const count of [2, 300]) {
  test(`a source that changes is moved with its new value, and a deleted one is not revived, among ${count} keys`, async (t) => {
    const { run, fill, stored, other } = await setUp(t);
    await fill(numbered("a/", count));
    const changes = () =>
      other.propose([
        { kind: "set", key: "a/00000", value: "new" },
        { kind: "delete", key: "a/00001" },
        { kind: "set", key: "a/0", value: "late" },
      ]);
    const { done, added } = await run({}, (nth) => nth === 1 && changes());
    assert.deepEqual([done, added, await stored("a/")], [count - 1, 1, { "a/0": "late" }]);
    assert.deepEqual(
      [await stored("b/00000"), await stored("b/00001")],
      [{ "b/00000": "new" }, {}],
    );
  });

  test(`a destination that is written meanwhile is not overwritten, among ${count} keys`, async (t) => {
    const { run, fill, stored, other } = await setUp(t);
    await fill(numbered("a/", count));
    const moved = run({}, (nth) => nth === 1 && other.put("b/00001", "theirs"));
    if (count === 2)
      await assert.rejects(moved, /a destination was written meanwhile, so nothing was changed/);
    else assert.deepEqual((await moved).skipped, { exists: { count: 1, keys: ["a/00001"] } });
    assert.deepEqual(
      Object.keys(await stored("a/")),
      count === 2 ? ["a/00000", "a/00001"] : ["a/00001"],
    );
    assert.deepEqual(await stored("b/00001"), { "b/00001": "theirs" });
  });

  test(`a key that never stops changing stays, among ${count} keys`, async (t) => {
    const { run, fill, stored, other } = await setUp(t);
    await fill(numbered("a/", count));
    const moved = run({}, (nth) => other.put("a/00001", `${nth}`));
    if (count === 2)
      await assert.rejects(
        moved,
        /a key changed during each of 8 attempts, so nothing was changed/,
      );
    else assert.deepEqual((await moved).skipped, { contended: { count: 1, keys: ["a/00001"] } });
    assert.equal(Object.keys(await stored("b/")).length, count === 2 ? 0 : count - 1);
  });

  test(`a key whose lease ends meanwhile is not revived, among ${count} keys`, async (t) => {
    const { cluster, run, fill, stored, other } = await setUp(t);
    await fill(numbered("a/", count - 1));
    const { id: lease } = await other.lease({ ttlMs });
    await other.put("a/0", "v", { lease });
    // Only the first of the two steps of spec/LEASES.md step 6, so the key is still there.
    const end = () =>
      cluster.replica(1).propose({
        commands: [{ kind: "endLease", lease, renewals: null }],
        idempotencyKey: null,
        timeoutMs: 10_000,
      });
    const moved = run({ includesLeased: true }, (nth) => nth === 1 && end());
    if (count === 2)
      await assert.rejects(moved, /the lease of a key has ended.* nothing was changed/);
    else assert.deepEqual((await moved).skipped, { leaseEnded: { count: 1, keys: ["a/0"] } });
    assert.equal((await stored("b/"))["b/0"], undefined);
  });
}

test("a source is not deleted for an equal destination that changes meanwhile", async (t) => {
  const { run, stored, other } = await setUp(t);
  for (const key of ["a/1", "b/1"]) await other.put(key, "v");
  await assert.rejects(
    run({}, () => other.put("b/1", "theirs")),
    /nothing was changed/,
  );
  assert.deepEqual(await stored(), { "a/1": "v", "b/1": "theirs" });
});

test("an atomic copy is a snapshot, and the copy of one key does not wait for a quiet moment", async (t) => {
  const { run, fill, stored, other } = await setUp(t);
  await fill(["a/1", "a/2"]);
  await run({ isCopy: true }, (nth) => nth === 1 && other.put("a/2", "new"));
  assert.deepEqual(await stored("b/"), { "b/1": "a/1", "b/2": "new" });
  await run({ isCopy: true, isPrefix: false, from: "a/1", to: "c" }, (nth) =>
    other.put("a/1", `${nth}`),
  );
  assert.deepEqual(await stored("c"), { c: "a/1" });
});

test("a move that was announced as atomic does not go on in pages", async (t) => {
  const { own, fill, stored } = await setUp(t);
  await fill(["a/first"]);
  const mover = { client: own, move: defaults };
  const preview = await previewMove(mover);
  await fill(numbered("a/", 256));
  await assert.rejects(
    applyMove(mover, preview),
    /no longer fit into one transaction, so nothing was changed/,
  );
  assert.deepEqual(await stored("b/"), {});
});

for (const isCopy of [true, false])
  test(`an interrupted ${isCopy ? "copy" : "move"} is completed by a second run, and its delayed request destroys nothing`, async (t) => {
    const { run, fill, stored, other, proposals } = await setUp(t);
    await fill(numbered("a/", 600));
    await assert.rejects(
      run({ isCopy }, (nth) => assert.ok(nth < 2, "interrupted")),
      /interrupted/,
    );
    const { done, same } = await run({ isCopy });
    assert.deepEqual([done, same], isCopy ? [600, 256] : [344, 0]);
    assert.deepEqual(Object.values(await stored("b/")), numbered("a/", 600));
    await fill(["a/00300", "b/00300"]);
    const before = await stored();
    await other.propose(proposals[1]);
    assert.deepEqual(await stored(), before);
  });

test("keys with a lease move only on request, and keep it", async (t) => {
  const { run, other, stored } = await setUp(t);
  const lease = await other.lease({ ttlMs });
  for (const key of ["a/1", "b/2"]) await other.put(key, "v", { lease });
  await other.put("a/2", "v");
  assert.deepEqual((await run({ ifExists: "overwrite" })).skipped, {
    leased: { count: 2, keys: ["a/1", "a/2"] },
  });
  // An equal value does not replace the source if it would expire.
  assert.deepEqual((await run({ includesLeased: true, ifExists: "skip" })).skipped, {
    exists: { count: 1, keys: ["a/2"] },
  });
  assert.equal((await other.get("b/1"))?.lease, lease.id);
  await lease.revoke();
  assert.deepEqual(await stored(), { "a/2": "v" });
});

test("the keys of a lease at its limit stay, and the others move", async (t) => {
  const { cluster, run, fill, own, other, stored } = await setUp(t);
  cluster.limits.leaseKeysMax = 2;
  const lease = await other.lease({ ttlMs });
  await fill(["a/3"]);
  for (const key of ["a/1", "a/2"]) await own.put(key, "v", { lease });
  assert.deepEqual((await run({ includesLeased: true })).skipped, {
    leaseFull: { count: 2, keys: ["a/1", "a/2"] },
  });
  assert.deepEqual(Object.keys(await stored()), ["a/1", "a/2", "b/3"]);
});

test("held locks, semaphores and leaders are neither moved nor overwritten", async (t) => {
  const { run, fill, other, stored } = await setUp(t);
  await fill(["a/data", "c/plain", "c/semaphore"]);
  const leader = await other.elect("a/leader", "paris", { ttlMs });
  let waiter: Promise<void> | undefined;
  await other.lock("a/plain", { ttlMs }, () =>
    other.lock("a/semaphore", { ttlMs, limit: 2 }, async () => {
      waiter = other.lock("a/plain", { ttlMs, ordered: true }, () => {});
      while ((await other.lockStatus("a/plain")).waiters.length === 0);
      const { "a/data": _, ...locks } = await stored("a/");
      const { done, skipped } = await run();
      assert.deepEqual([done, skipped.lock?.count, skipped.leased?.keys], [1, 4, ["a/leader"]]);
      assert.deepEqual(await stored("a/"), locks);
      await leader.release();
      assert.equal((await run({ includesLeased: true })).skipped.lock?.count, 4);
      assert.equal(
        (await run({ from: "c/", to: "a/", includesLeased: true, ifExists: "overwrite" })).skipped
          .lock?.count,
        2,
      );
    }),
  );
  await waiter;
  for (const to of ["a/semaphore/.lock/slot/000", ".consul/locks/x"])
    assert.equal((await run({ from: "c/plain", to, isPrefix: false })).skipped.lock?.count, 1);
});

test("the Consul gateway's locks and records stay, and flags move", async (t) => {
  const { run, fill, other, stored } = await setUp(t);
  await other.put("a/held", consulValue(0n, "11111111-2222-3333-4444-555555555555"));
  await other.put("a/semaphore/.lock", consulValue(0xe0f69a2baa414de0n, null));
  await other.put("a/flags", consulValue(42n, null));
  await fill(["a/replaced", ".consul/locks/a/replaced", "a/delayed", ".consul/locks/b/delayed"]);
  assert.deepEqual((await run()).skipped, {
    lock: { count: 4, keys: ["a/delayed", "a/held", "a/replaced", "a/semaphore/.lock"] },
  });
  assert.deepEqual(await stored("b/"), { "b/flags": toWire(consulValue(42n, null)) });
  assert.equal((await run({ from: "a/replaced", to: "c", isPrefix: false })).done, 0);
  assert.equal((await run({ from: ".consul/" })).done, 0);
});

test("overlapping prefixes and destinations that are too long are refused before any change", async (t) => {
  const { run, fill, proposals } = await setUp(t);
  await fill([...numbered("a/", 300), `a/${"z".repeat(1_022)}`]);
  for (const [from, to] of [
    ["a/", "a/b/"],
    ["a/0", "a/"],
    ["a/", "a/"],
    ["a/", ""],
    ["", "b/"],
  ])
    await assert.rejects(run({ from, to }), /the prefixes overlap/);
  await assert.rejects(run({ from: "a/00001", to: "a/00001", isPrefix: false }), /the same key/);
  await assert.rejects(run({ to: "bb/" }), /would have 1025 bytes/);
  assert.deepEqual(proposals, []);
  assert.equal((await run()).done, 301);
});

test("values of 1 MiB move, whether they are text, control characters or binary", async (t) => {
  const { run, other } = await setUp(t);
  const values = [0x78, 0x01, 0xff, 0x22].map((byte) => Buffer.alloc(1024 * 1024, byte));
  for (const [at, value] of values.entries()) await other.put(`a/${at}`, value);
  const { done, isAtomic } = await run();
  assert.deepEqual([done, isAtomic], [4, false]);
  for (const [at, value] of values.entries())
    assert.deepEqual((await other.get(`b/${at}`))?.value, toWire(value));
});

test("a token copies what it may read to where it may write, and moves only what it may write", async (t) => {
  const { run, fill, stored } = await setUp(t, "team");
  await fill(["a/1", "c/1"]);
  for (const options of [{}, { from: "c/", isCopy: true }, { to: "d/", isCopy: true }])
    await assert.rejects(run(options), { code: "forbidden" });
  await run({ isCopy: true });
  assert.deepEqual(await stored(), { "a/1": "a/1", "b/1": "a/1", "c/1": "c/1" });
});

test("the cost follows the folder and not the keys around it, and one page is held at a time", async (t) => {
  let scanned = 0;
  const { own, fill } = await setUp(t, "admin", (real) => ({
    ...real,
    async recordIds(kind, range) {
      const ids = await real.recordIds(kind, range);
      // The background scans have no prefix.
      if (kind === "value" && range.prefix) scanned += ids.length;
      return ids;
    },
  }));
  const costOf = async (from: string, keys: number) => {
    await fill(numbered(from, keys));
    const cost = { listed: 0, gets: 0, proposals: 0, heldMax: 0 };
    let held = 0;
    const client = {
      ...own,
      async *listAll(options) {
        for await (const entry of own.listAll(options)) {
          cost.listed++;
          cost.heldMax = Math.max(cost.heldMax, ++held);
          yield entry;
        }
      },
      get: (...args) => ++cost.gets && own.get(...args),
      propose: (...args) => ++cost.proposals && own.propose(...args),
    };
    const release = (_report, steps) => {
      held -= steps.length;
    };
    const mover = { client, move: { ...defaults, from, to: `to/${from}` } };
    scanned = 0;
    await applyMove(mover, await previewMove(mover, release), release);
    return { ...cost, scanned };
  };
  const alone = await costOf("a/", 512);
  assert.deepEqual(alone, {
    listed: 1_024,
    gets: 0,
    proposals: 2,
    heldMax: 257,
    scanned: 1_024,
  });
  await fill([...numbered("b", 1_500), ...numbered("to/b/x", 1_500)]);
  // This destination is not empty, so each key is read, after one short list in each pass.
  assert.deepEqual(await costOf("b/", 512), { ...alone, gets: 1_024, scanned: 1_028 });
  const { scanned: names, ...larger } = await costOf("c/", 2_048);
  assert.deepEqual(larger, { listed: 4_096, gets: 0, proposals: 8, heldMax: 257 });
  assert.ok(names < 5 * alone.scanned, `${names}`);
});

test("a copy of a key whose TTL is replaced meanwhile gets the new lease, and not the released one", async (t) => {
  const { run, other } = await setUp(t);
  await other.put("a/k", "old", { ttlMs });
  const replace = (nth) => nth === 1 && other.put("a/k", "locked", { ttlMs });
  assert.equal(
    (await run({ from: "a/k", to: "b/k", isPrefix: false, isCopy: true }, replace)).done,
    1,
  );
  const source = await other.get("a/k");
  const copy = await other.get("b/k");
  assert.deepEqual([copy.value, copy.lease], ["locked", source.lease]);
});

test("a lease that the token may not use holds up only its own keys", async (t) => {
  const { run, other, stored } = await setUp(t, "team");
  await other.put("a/plain", "v");
  await other.put("a/trial", "v", { ttlMs });
  assert.deepEqual((await run({ isCopy: true })).skipped, {
    leaseForbidden: { count: 1, keys: ["a/trial"] },
  });
  assert.deepEqual(Object.keys(await stored()), ["a/plain", "a/trial", "b/plain"]);
});
