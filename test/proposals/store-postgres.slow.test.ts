/**
 * The store contract and the PostgreSQL store's own rules. They run against the database in
 * EPOXY_TEST_POSTGRES_URL if that is set, each in a schema of its own. Nothing here stops or
 * reconfigures a server: those tests are in test/postgres.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { after, before, describe, type TestContext, test } from "node:test";
import { defaultLimits } from "../../protocol/limits.ts";
import { createRng, type Rng } from "../../sim/random.ts";
import type { BatchTransaction } from "../../store/backend.ts";
import { createMemoryDisk, memoryBackend } from "../../store/memory.ts";
import { dialectOf } from "../../store/postgres/dialect.ts";
import { openLink } from "../../store/postgres/link.ts";
import { createSchema } from "../../store/postgres/schema.ts";
import { postgresBackend } from "../../store/postgres/store.ts";
import { parsePostgresUrl } from "../../store/postgres/url.ts";
import { startPostgres, type TestPostgres } from "../support/postgres.ts";
import { until } from "../support/wait.ts";
import { storeContract } from "./store-contract.ts";
import { completeLiveIndex, increment, put, putAll } from "./store-harness.ts";
import { type PostgresHarness, postgresHarness, quietOptions } from "./store-postgres-harness.ts";

let url = process.env["EPOXY_TEST_POSTGRES_URL"] ?? "";
let server: TestPostgres | null = null;
before(async () => {
  if (url !== "") return;
  server = await startPostgres();
  url = server.url;
});
after(() => server?.stop());

function harnessFor(t: TestContext): PostgresHarness {
  const harness = postgresHarness(url);
  t.after(harness.stop);
  return harness;
}

storeContract("postgres store", async () => postgresHarness(url));

describe("postgres store: tables", () => {
  test("the longest keys, of random bytes, fit the index and are listed in byte order", async (t) => {
    const store = await harnessFor(t).open();
    const keys = [
      ...Array.from({ length: 200 }, () => randomBytes(1024).toString("latin1")),
      "\0",
      "\0\0",
      "\x7f",
      "\x80",
      "\xff",
    ];
    await store.transact(putAll(...keys.map((key, i) => put(key, i % 2 === 0 ? "v" : null, 1))));
    assert.deepEqual(await store.recordIds("value", { after: null, limit: 1000 }), keys.toSorted());
    assert.deepEqual(
      await store.tombstones?.keys({ after: null, limit: 1000 }),
      keys.filter((_, i) => i % 2 === 1).sort(),
    );
  });

  test("keys that are prefixes of each other cause no false conflicts", async (t) => {
    const store = await harnessFor(t).open();
    const keys = ["a", "a\0", "a\xff", "aa", "a\0\0"];
    for (const version of [1, 2, 3])
      await store.transact(putAll(...keys.map((key) => put(key, "v", version))));
    assert.equal(store.stats().lostRaces, 0);
  });

  test("the tombstones are counted and indexed through deletes, rewrites, purges and lost races", async (t) => {
    const { open } = harnessFor(t);
    const stores = [await open(), await open()] as const;
    const rng = createRng("tombstones");
    const keys = Array.from({ length: 12 }, (_, i) => "k".repeat(i + 1));
    const writeOf = (key: string) =>
      rng.pick([put(key, "v", 1), put(key, null, 2), { ...put(key, null, 2), record: null }]);
    for (let round = 0; round < 20; round++) {
      await Promise.all(keys.map(() => rng.pick(stores).transact(putAll(writeOf(rng.pick(keys))))));
      const states = await stores[0].read("value", keys);
      const deleted = keys.filter((_, i) => states[i]?.value === null);
      const index = stores[1].tombstones;
      assert.deepEqual(await index?.count(), {
        count: deleted.length,
        bytes: 100 * deleted.length + 3 * deleted.join("").length,
      });
      assert.deepEqual(
        await index?.keys({ after: deleted[0] ?? null, limit: 3 }),
        deleted.slice(1, 4),
      );
    }
  });

  test("a starting process deletes the rows of processes that are long gone, and one that was only idle goes on", async (t) => {
    const { open, query, schema } = harnessFor(t);
    const idle = await open({ processId: "idle" });
    const active = await open({ processId: "active" });
    await idle.transact(increment("n"));
    await query(`UPDATE ${schema}.processes SET written_at = now() - interval '25 hours'`);
    await active.transact(increment("n"));
    await open({ processId: "new" });
    const names = await query(`SELECT split_part(id, ':', 1) FROM ${schema}.processes ORDER BY 1`);
    assert.deepEqual(names.flat(), ["active", "new"]);
    await assert.rejects(idle.transact(increment("n")), { code: "notReady" });
    await until("it has a new session", () => idle.reachable(), 60_000);
    assert.equal(await idle.transact(increment("n")), 2);
  });

  test("a server stores its failover setting, and a command leaves it alone", async (t) => {
    const { open, query, schema } = harnessFor(t);
    const stored = async () => (await query(`SELECT failover FROM ${schema}.head`))[0]?.[0];
    const first = await open({ parameters: { failover: "storage" } });
    await open({ setsFailover: false });
    assert.equal(await stored(), "storage");
    await open();
    assert.equal(await stored(), null);
    assert.match(
      (await first.checkWarnings()).join(),
      /has failover unset .* but it is storage here/,
    );
  });

  test("scans have a connection of their own, and see what was committed before", async (t) => {
    const { open, query, schema } = harnessFor(t);
    // Creating the schema takes another connection.
    await open();
    const store = await open({ parameters: { application_name: schema } });
    const connections = async () =>
      Number(
        (
          await query("SELECT count(*) FROM pg_stat_activity WHERE application_name = $1", [schema])
        )[0]?.[0],
      );
    await store.transact(putAll(put("a", "v", 1)));
    const without = await connections();
    assert.deepEqual(await store.scans?.recordIds("value", { after: null, limit: 9 }), ["a"]);
    // A pooler in front of another database has its own number of connections.
    if (server !== null) assert.deepEqual([without, await connections()], [2, 3]);
  });
});

describe("postgres store: the index of live keys", () => {
  const live = { after: null, limit: 9, live: true };

  test("is added to an older schema during writes, and replaces the invalid index of a failed build", async (t) => {
    const { open, query, schema } = harnessFor(t);
    const first = await open();
    await first.transact(putAll(put("a", null, 2), put("b", "1", 1)));
    await query(`DROP INDEX ${schema}.data_live`);
    await assert.rejects(
      query(`CREATE INDEX CONCURRENTLY data_live ON ${schema}.data ((1 / (length(name) - 2)))`),
    );
    assert.deepEqual(await first.recordIds("value", live), ["a", "b"]);
    assert.equal(await first.liveKeys(live), null);
    await query(`DROP FUNCTION ${schema}.live_names_1`);
    const builder = await open();
    const other = await open();
    assert.deepEqual(await builder.recordIds("value", live), ["a", "b"]);
    assert.equal(await builder.liveKeys(live), null);
    await until("the index is built", async () => {
      await other.transact(increment("c"));
      return !(await builder.buildLiveIndex(8, 1));
    });
    await completeLiveIndex(other);
    for (const store of [first, builder, other]) {
      assert.deepEqual(await store.recordIds("value", live), ["b", "c"]);
      assert.deepEqual(await store.liveKeys(live), ["b", "c"]);
    }
  });

  test("a scan fetches no tombstone, even if deletes have bloated the index", async (t) => {
    if (server === null) return t.skip("only on a plain PostgreSQL that the test has started");
    const { open, query, schema } = harnessFor(t);
    await open();
    await query(
      `INSERT INTO ${schema}.data SELECT ('k' || i)::bytea, '', '', false FROM generate_series(10000, 19999) i`,
    );
    await query(`UPDATE ${schema}.data SET tombstone = true WHERE name < 'k19990'`);
    await query(`VACUUM (ANALYZE) ${schema}.data`);
    const fetched = `SELECT (seq_tup_read + idx_tup_fetch)::int FROM pg_stat_xact_user_tables WHERE relid = '${schema}.data'::regclass`;
    const scan = `SELECT count(*) AS rows FROM ${schema}.live_names_1('k', 'l', 32, '', 'z')`;
    assert.deepEqual(await query(`SELECT (${fetched} AND rows > 0) FROM (${scan}) scan`), [[10]]);
  });
});

describe("postgres store: the fold", () => {
  for (const [how, callBytesMax] of Object.entries({ "one call": 1e6, "several calls": 40 }))
    test(`random batches with stale checks, in ${how} each, have the outcome that they have in memory`, async (t) => {
      const harness = harnessFor(t);
      const options = { ...quietOptions, url: harness.url, limits: defaultLimits, callBytesMax };
      const database = postgresBackend(
        await openLink(parsePostgresUrl(harness.url), "p", options),
        options,
      );
      const disk = createMemoryDisk();
      const memory = memoryBackend(disk, { processId: "m" });
      const rng = createRng("fold");
      const counts = { applied: 0, refused: 0 };
      try {
        for (let number = 1; number <= 200; number++) {
          const transactions = randomBatch(rng, disk.records);
          const [found, expected] = await Promise.all(
            [database, memory].map((backend) => backend.commit({ number, transactions })),
          );
          const verdicts = found?.failed.map((stale) => stale.length === 0) ?? [];
          assert.deepEqual(
            [verdicts, found?.counter],
            [expected?.failed.map((stale) => stale.length === 0), expected?.counter],
            `batch ${number}`,
          );
          for (const isApplied of verdicts) counts[isApplied ? "applied" : "refused"]++;
          const stateOf = (one: typeof memory | typeof database) =>
            Promise.all([
              one.read(NAMES),
              one.openMembers(null, 9),
              one.digest(),
              one.entries({
                from: Math.max(1, disk.changes.length - 8),
                step: 1,
                limit: 9,
                bytesMax: 2 ** 20,
              }),
            ]);
          assert.deepEqual(await stateOf(database), await stateOf(memory), `batch ${number}`);
        }
      } finally {
        await database.close();
      }
      assert.ok(counts.applied > 200 && counts.refused > 100, JSON.stringify(counts));
    });

  test("the SQL for CockroachDB and YugabyteDB is valid in PostgreSQL, apart from their own key syntax", async (t) => {
    if (server === null) return t.skip("only on a plain PostgreSQL that the test has started");
    for (const engine of ["cockroach", "yugabyte"] as const) {
      const { query, schema } = harnessFor(t);
      const statements: string[] = [];
      const collect = async (text: string) => (statements.push(text) ? [] : []);
      await createSchema(collect, {
        dialect: dialectOf(engine, schema),
        hasSchema: false,
        hasTables: false,
      });
      await query(statements.join(";").replaceAll(" ASC", ""));
      assert.equal((await query(`SELECT * FROM ${schema}.summary_1()`)).length, 1);
      assert.doesNotMatch(
        statements.join(),
        /\b(FOREACH|LOOP|PERFORM|EXECUTE|FOUND|LISTEN|NOTIFY|LOCK TABLE)\b|pg_\w+|current_setting/,
      );
    }
  });
});

const NAMES = ["v:a", "v:b", "r:c", "i:d", "x:e", "m:f"];

/**
 * As a process builds them: each transaction expects what the earlier ones wrote, and a tenth of
 * the first expectations are stale.
 */
function randomBatch(rng: Rng, records: ReadonlyMap<string, Uint8Array>): BatchTransaction[] {
  const some = <T>(all: readonly T[], chance: number) => all.filter(() => rng.chance(chance));
  const tagOf = (bytes: Uint8Array | undefined) =>
    bytes === undefined ? null : Buffer.from(bytes).toString("latin1", 0, 12);
  const believed = new Map(
    NAMES.map((name) => [
      name,
      rng.chance(0.1) ? rng.pick([null, "never a tag!"]) : tagOf(records.get(name)),
    ]),
  );
  return Array.from({ length: rng.between(1, 8) }, () => {
    const checks = some(NAMES, 0.35).map((name) => ({ name, tag: believed.get(name) ?? null }));
    const bytes = Buffer.from(rng.id(), "hex");
    const puts = some(NAMES, 0.25).map((name) => ({ name, bytes }));
    const drops = some(NAMES, 0.1);
    for (const { name } of puts) believed.set(name, tagOf(bytes));
    for (const name of drops) believed.set(name, null);
    const members = ["1", "2", "3", "4"];
    const open = {
      adds: some(members, 0.3),
      drops: some(members, 0.15),
      upTo: some(members, 0.1).map((to) => ({ from: "1", to })),
    };
    const state = { adds: [], drops: [] };
    return {
      checks,
      claims: false,
      puts,
      drops,
      open,
      state,
      appends: some([bytes], 0.5),
      digestDelta: BigInt(`0x${rng.id()}`),
    };
  });
}
