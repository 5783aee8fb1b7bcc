/** `epoxy accept-timeline`, and a service that does not report its timeline. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { rename } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { postgresUser } from "../../cli/dev/unprivileged.ts";
import { increment } from "../proposals/store-harness.ts";
import { startPostgres } from "../support/postgres.ts";
import { sql, withParameters } from "../support/postgres-admin.ts";
import { startPostgresProxy } from "../support/postgres-proxy.ts";
import { startStandby } from "../support/postgres-standby.ts";
import { set } from "../support/virtual-cluster.ts";
import { until } from "../support/wait.ts";
import { acceptTimeline, acceptTimelineFromEnv, formReplicas } from "./replicas.ts";
import {
  assertRefusedAtStart,
  assertRefusedBy,
  diagnosedProblems,
  newReplica,
  openStore,
  refusals,
  retried,
  stopAfter,
  type Test,
  versionOf,
} from "./stores.ts";

/**
 * A replica without a failover setting, whose key `n` has version 1 on the primary and on its
 * asynchronous standby.
 */
async function setUp(t: Test) {
  const primary = await stopAfter(t, startPostgres());
  const standby = await stopAfter(t, startStandby(primary));
  const proxy = await stopAfter(t, startPostgresProxy(primary.port));
  const { url } = newReplica(proxy.through(primary.url));
  const store = await openStore(t, url);
  await store.transact(increment("n"));
  await standby.catchUp();
  const failOver = async () => {
    await primary.kill();
    await standby.promote();
    proxy.retarget(standby.port);
  };
  return { standby, url, store, failOver };
}

test("after accept-timeline, running and starting processes continue, also after pg_upgrade has reset the timeline", async (t) => {
  const { standby, url, store, failOver } = await setUp(t);
  assert.match((await acceptTimeline(url)).stdout, /^The timeline has not changed/);
  await failOver();
  await assertRefusedBy([store], refusals.promoted);

  const { code, stdout } = await acceptTimelineFromEnv(url);
  assert.deepEqual([code, stdout.split("\n")[0]], [0, "Accepted timeline 2 in place of 1."]);
  assert.equal(await retried(() => versionOf(store)), 1);
  assert.equal(store.counter(), 1, "the counter that the voters compare has moved");
  assert.equal(await (await openStore(t, url)).transact(increment("n")), 1);
  assert.deepEqual(
    [await diagnosedProblems(url), JSON.parse((await acceptTimeline(url, "--json")).stdout)],
    [[], { accepted: [] }],
  );

  await t.test(
    "pg_upgrade",
    { skip: !existsSync(join(standby.bin, "pg_upgrade")) && "pg_upgrade is missing" },
    async () => {
      await store.close();
      await standby.shutDown();
      const { bin, data, folder } = standby;
      const run = (program: string, ...args: string[]) =>
        promisify(execFile)(join(bin, program), args, { ...postgresUser(), cwd: folder });
      const old = join(folder, "old");
      await rename(data, old);
      await run(
        "initdb",
        "-D",
        data,
        "-U",
        "postgres",
        "--data-checksums",
        "--encoding=UTF8",
        "--locale=C",
        "--auth=trust",
        "--no-sync",
      );
      const hba = `-c hba_file=${join(data, "pg_hba.conf")}`;
      await run(
        "pg_upgrade",
        "-b",
        bin,
        "-B",
        bin,
        "-d",
        old,
        "-D",
        data,
        "-U",
        "postgres",
        "--old-options",
        hba,
        "--no-sync",
      );
      await rename(join(old, "postgresql.conf"), join(data, "postgresql.conf"));
      await standby.restart();

      await assertRefusedAtStart(t, url, refusals.promoted);
      assert.deepEqual(JSON.parse((await acceptTimeline(url, "--json")).stdout), {
        accepted: [{ group: 0, from: 2, to: 1 }],
      });
      assert.equal(await (await openStore(t, url)).transact(increment("n")), 2);
    },
  );
});

test("accept-timeline refuses a database that is known to have lost commits", async (t) => {
  const { standby, url, store, failOver } = await setUp(t);
  standby.link.partition();
  await store.transact(increment("n"));
  await failOver();
  await assertRefusedBy([store], refusals.rolledBack);

  const { code, stderr } = await acceptTimeline(url);
  assert.equal(code, 1);
  assert.match(stderr, refusals.rolledBack);
  await assertRefusedAtStart(t, url, refusals.rolledBack);

  const elsewhere = await acceptTimeline(withParameters(url, { schema: "other" }));
  assert.match(
    elsewhere.stderr,
    /has no replica in the schema other: give the URL that the servers have/,
  );
  assert.deepEqual(
    [
      elsewhere.code,
      (await acceptTimeline("redis://127.0.0.1:1")).code,
      (await acceptTimeline("")).code,
    ],
    [1, 2, 2],
  );
});

test("the voters refuse an accepted timeline that lacks commits which they have seen", async (t) => {
  const { standby, url: base, failOver } = await setUp(t);
  const { url } = newReplica(base);
  const { cluster, stop, start, write } = await formReplicas(t, { 3: url });
  await standby.catchUp();
  standby.link.partition();
  for (const value of ["a", "b"]) await write(3, value);
  // No process that knows of the lost commits is left.
  await stop(3);
  await failOver();

  assert.equal((await acceptTimeline(url)).code, 0);
  await start(3);
  const isRefusal = (error: string) =>
    /this PostgreSQL is older than what replica \d has seen of it/.test(error);
  await until("the replica reports the loss", () => cluster.process(3).errors.some(isRefusal));
  await assert.rejects(cluster.propose(3, set("k", "c")), { code: "notReady" });
});

test("only failover=storage works without the timeline, and only if no timeline could be refused", async (t) => {
  const server = await stopAfter(t, startPostgres());
  const unset = newReplica(server.url).url;
  const storage = newReplica(server.url, { failover: "storage" }).url;
  for (const url of [unset, storage]) await (await openStore(t, url)).close();
  await sql(server.adminUrl, "REVOKE EXECUTE ON FUNCTION pg_current_wal_lsn() FROM PUBLIC");

  for (const url of [storage, newReplica(server.url, { failover: "storage" }).url]) {
    const store = await openStore(t, url, { connectMs: 0 });
    assert.deepEqual(
      [
        await store.transact(increment("n")),
        await store.checkDurability(),
        await diagnosedProblems(url),
      ],
      [0, [], []],
    );
  }
  const refusal =
    /does not report its timeline \(.*pg_current_wal_lsn\): let the user execute .* set failover to storage/;
  for (const url of [unset, withParameters(unset, { failover: "storage" })])
    await assertRefusedAtStart(t, url, refusal);
});
