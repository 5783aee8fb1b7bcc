/**
 * What an operator sees of a real PostgreSQL: a server's health, metrics and log, `doctor`, TLS,
 * and backups to and from Redis.
 */
import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, type TestContext, test } from "node:test";
import pg from "pg";
import { giveToPostgresUser } from "../../cli/dev/unprivileged.ts";
import { createCa, issue } from "../../cli/secrets/x509.ts";
import { MEMBERS_KEY } from "../../proposals/core/context.ts";
import {
  addHash,
  DIGEST_MODULUS,
  type DigestSum,
  digestOfSum,
  hashOfState,
} from "../../proposals/core/digest.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { openStore } from "../../server/store/open.ts";
import { inspectPostgres } from "../../store/postgres/inspect.ts";
import { freeUrl, runCli } from "../cli/api-stub.ts";
import { spawnLoneServer } from "../support/datacenter.ts";
import { startPostgres, type TestPostgres } from "../support/postgres.ts";
import { alterSystem } from "../support/postgres-admin.ts";
import { startRedis } from "../support/redis.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";
import { silentLog } from "./fake-replica.ts";

const unset = {
  EPOXY_STORE: "",
  EPOXY_REDIS: "",
  REDIS_URL: "",
  EPOXY_FAILOVER: "",
  EPOXY_TEMPORAL: "",
  TEMPORAL_ADDRESS: "",
  PGPASSWORD: "",
};
const folder = mkdtempSync(join(tmpdir(), "epoxy-"));
const inFolder = (name: string) => join(folder, name);
/** The age in transactions above which a snapshot is reported. */
const SNAPSHOT_AGE = 10_000;
let postgres: TestPostgres;

before(async () => {
  const ca = await createCa("database");
  const { cert, key } = await issue(ca, ["127.0.0.1"]);
  const files = {
    "ca.pem": ca.cert,
    "other-ca.pem": (await createCa("other")).cert,
    "cert.pem": cert,
    "key.pem": key,
  };
  for (const [name, text] of Object.entries(files))
    writeFileSync(inFolder(name), text, { mode: 0o600 });
  chmodSync(folder, 0o755);
  for (const name of ["cert.pem", "key.pem"]) giveToPostgresUser(inFolder(name));
  postgres = await startPostgres({
    settings: { ssl: "on", ssl_cert_file: inFolder("cert.pem"), ssl_key_file: inFolder("key.pem") },
  });
});
after(async () => {
  await postgres.stop();
  rmSync(folder, { recursive: true });
});

const epoxy = (...args: string[]) => runCli(args, { env: unset });
const asAdmin = (sql: string) => inspectPostgres(postgres.adminUrl, hangTimeoutMs).query(sql);
const overTls = (schema: string, ca = "ca.pem") =>
  `${postgres.url}?schema=${schema}&sslmode=verify-full&sslrootcert=${inFolder(ca)}`;

async function spawnServer(t: TestContext, store: string, ...flags: string[]) {
  const server = await spawnLoneServer(t, flags, { ...unset, EPOXY_STORE: store });
  const api = new URL(server.api.url).host;
  const stop = () => server.stop("SIGKILL");
  const get = async (path: string) => (await fetch(`http://${api}${path}`)).text();
  const isReady = async () => JSON.parse(await get("/readyz")).ready === true;
  const run = async (args: readonly string[], input = "") => {
    const { code, stdout, stderr } = await runCli([...args, "--api", api, "--timeout", "60"], {
      env: unset,
      input,
    });
    assert.equal(code, 0, stderr);
    return stdout;
  };
  return { api, get, isReady, run, stop, ended: server.exited, log: () => server.output.stderr };
}

/** Starts a cluster of one datacenter. */
async function startServer(t: TestContext, store: string) {
  const server = await spawnServer(t, store, "--bootstrap");
  await eventually("the server is ready", hangTimeoutMs, server.isReady).catch((error: Error) =>
    assert.fail(`${error.message}\n${server.log()}`),
  );
  return server;
}

/** The digest without the members key, which a restore replaces. */
async function digestOf(url: string): Promise<bigint> {
  const store = await openStore({
    url,
    processId: "test",
    log: silentLog,
    connectMs: hangTimeoutMs,
  });
  try {
    const [members = null] = await store.read("value", [MEMBERS_KEY]);
    const sum: DigestSum = [0, 0, 0, 0];
    addHash(sum, hashOfState(MEMBERS_KEY, members), -1);
    return ((await store.digest()) + digestOfSum(sum)) % DIGEST_MODULUS;
  } finally {
    await store.close();
  }
}

test("doctor checks a PostgreSQL over TLS, and doctor and restore explain a wrong password, CA or host name", async () => {
  const api = await freeUrl();
  assert.match(
    (await epoxy("doctor", "--api", api, "--store", overTls("unused"))).stdout,
    /^ok\tPostgreSQL\tkeeps what it acknowledges$/m,
  );
  const withoutStandby = await epoxy(
    "doctor",
    "--api",
    api,
    "--store",
    overTls("unused"),
    "--failover",
    "synchronous",
  );
  assert.match(withoutStandby.stdout, /^BAD\tPostgreSQL\t.*standby/m);
  const otherDatabase = await epoxy(
    "doctor",
    "--api",
    api,
    "--store",
    postgres.url.replace(/epoxy$/, "postgres"),
  );
  assert.match(otherDatabase.stdout, /^PostgreSQL: check the database's name in the URL/m);
  const head = `${JSON.stringify({ epoxyBackup: 2 })}\n`;
  const input = `${head}${JSON.stringify({ end: { entries: 0, keys: 0, sha256: hash("sha256", head) } })}\n`;
  for (const [url, says] of [
    [postgres.url.replace(/:[^:]*@/, ":canary@"), /password/],
    [postgres.url.replace(/:[^:]*@/, "@"), /requires a password/],
    [overTls("unused", "other-ca.pem"), /certificate.*not trusted/],
    [overTls("unused").replace("127.0.0.1", "localhost"), /certificate for another host/],
  ] as const) {
    const doctor = await epoxy("doctor", "--api", api, "--store", url);
    assert.match(/^BAD\tPostgreSQL\t(.*)$/m.exec(doctor.stdout)?.[1] ?? doctor.stdout, says);
    assert.match(doctor.stdout, /^PostgreSQL: \w/m);
    const restore = await runCli(["restore", "-", "--store", url], { env: unset, input });
    assert.match(restore.stderr, /^epoxy: PostgreSQL at postgres:\/\/[\w.]+:\d+\/epoxy/);
    assert.match(restore.stderr, says);
    assert.notEqual(restore.code, 0);
    assert.doesNotMatch(doctor.stdout + doctor.stderr + restore.stderr, /canary|Redis|--redis/);
  }
});

test("a server on PostgreSQL", async (t) => {
  const url = overTls("served");
  const server = await startServer(t, url);
  const doctor = async (...flags: string[]) =>
    (await epoxy("doctor", "--api", server.api, ...flags)).stdout;
  const metric = async (name: string) =>
    Number(new RegExp(`^${name} (.*)$`, "m").exec(await server.get("/metrics"))?.[1]);

  await t.test(
    "connects over TLS, and names its store in the API, the metrics and the commands",
    async () => {
      const encrypted = await asAdmin(
        "SELECT DISTINCT ssl::text FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) WHERE usename = 'epoxy'",
      );
      assert.deepEqual(encrypted, [["true"]]);
      for (const path of ["/readyz", "/v1/cluster", "/console/own"])
        assert.equal(JSON.parse(await server.get(path)).store, "PostgreSQL");
      for (const name of ['epoxy_store_info{database="PostgreSQL"}', "epoxy_store_writable"])
        assert.equal(await metric(name), 1, name);
      assert.match(
        (await epoxy("status", "--api", server.api)).stderr,
        /^stores: PostgreSQL in dc-1$/m,
      );
      assert.match(await doctor(), /^ok\tPostgreSQL\tno problem reported by dc-1$/m);
    },
  );

  await t.test("reports a long-held snapshot, and stays ready", async () => {
    const holder = new pg.Client(postgres.adminUrl);
    await holder.connect();
    try {
      await holder.query("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1");
      // Each iteration uses up one transaction id.
      await asAdmin(`DO $$ BEGIN FOR i IN 0..${SNAPSHOT_AGE} LOOP
        PERFORM set_config('synchronous_commit', 'off', true), pg_current_xact_id(); COMMIT; END LOOP; END $$`);
      assert.match(await doctor("--store", url), /^BAD\tPostgreSQL\t.*snapshot/m);
      await eventually("the server reports it", hangTimeoutMs, async () =>
        /^BAD\tdatacenter 1 \(dc-1\) PostgreSQL\t.*snapshot/m.test(await doctor()),
      );
      assert.ok((await metric("epoxy_store_oldest_snapshot_age_transactions")) > SNAPSHOT_AGE);
      assert.ok(await server.isReady());
    } finally {
      await holder.end();
    }
    await eventually("the warning ends", hangTimeoutMs, () =>
      server.log().includes("the warnings about PostgreSQL no longer apply"),
    );
    assert.equal(server.log().match(/^.*"level":40.*snapshot/gm)?.length, 1, server.log());
  });

  await t.test("is not ready while PostgreSQL is down or unsafe, and says why", async () => {
    await postgres.kill();
    await eventually("it reports the outage", hangTimeoutMs, async () =>
      /"PostgreSQL cannot be reached/.test(await server.get("/readyz")),
    );
    assert.equal(await metric("epoxy_store_writable"), 0);
    await postgres.restart({ fsync: "off" });
    await eventually("it reports the setting", hangTimeoutMs, async () =>
      /fsync/.test(await server.get("/readyz")),
    );
    assert.match(await doctor("--store", url), /^BAD\tPostgreSQL\t.*fsync/m);
    await postgres.restart();
    await eventually("it is ready again", hangTimeoutMs, server.isReady);
    await eventually("it logs that", hangTimeoutMs, () =>
      server.log().includes("PostgreSQL keeps what it acknowledges again"),
    );
    assert.ok(
      server.log().includes(`"store":"postgres://127.0.0.1:${postgres.port}/epoxy?schema=served"`),
      server.log(),
    );
    assert.doesNotMatch(server.log(), /redis/i);
    assert.ok(!server.log().includes(`:${new URL(url).password}@`));
  });

  await t.test("is refused under the name of another cluster", async (t) => {
    const other = await spawnServer(t, url, "--cluster", "other");
    await other.ended;
    assert.match(
      other.log(),
      /this PostgreSQL schema holds replica 1 of cluster "default", not of "other": give the right --store /,
    );
  });
});

test("a backup of Redis restores into PostgreSQL, and the reverse", async (t) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const largestKey = "k".repeat(fixedLimits.keyBytesMax);
  const largestValue = "v".repeat(fixedLimits.valueBytesMax);
  const onRedis = await startServer(t, redis.url);
  await onRedis.run(["put", largestKey, "-"], largestValue);
  await onRedis.run([
    "put",
    "--base64",
    Buffer.from([0, 0xff, 0x5c]).toString("base64"),
    "binary key",
  ]);
  await onRedis.run(["put", "deleted", "x"]);
  await onRedis.run(["del", "deleted"]);
  await onRedis.run(["put", "leased", "x", "--ttl", "3600"]);
  const { lease } = JSON.parse(await onRedis.run(["get", "leased", "--json"]));
  const ofRedis = inFolder("redis.backup");
  const ofPostgres = inFolder("postgres.backup");
  await onRedis.run(["backup", ofRedis]);
  await onRedis.stop();
  const digest = await digestOf(redis.url);

  const url = `${postgres.url}?schema=restored`;
  const sameVersions = ["--bump-versions", "0"];
  const restored = await epoxy("restore", ofRedis, "--store", url, ...sameVersions);
  assert.match(restored.stdout, /^4 keys, .*the digest fits\.$/m, restored.stderr);
  assert.match(restored.stdout, /on this PostgreSQL schema \(epoxy start --store URL/);
  assert.equal(await digestOf(url), digest);
  assert.match(
    (await epoxy("restore", ofRedis, "--store", url)).stderr,
    /the PostgreSQL schema at postgres:.*schema=restored is not empty/,
  );

  const onPostgres = await startServer(t, url);
  assert.equal(await onPostgres.run(["get", largestKey]), largestValue);
  assert.equal(JSON.parse(await onPostgres.run(["get", "leased", "--json"])).lease, lease);
  await onPostgres.run(["backup", ofPostgres]);
  const entriesOf = (file: string) => readFileSync(file, "utf8").split("\n").slice(1, -2);
  assert.deepEqual(entriesOf(ofPostgres), entriesOf(ofRedis));
  assert.ok(entriesOf(ofPostgres).includes('{"key":"deleted","value":null,"version":2}'));

  const back = await epoxy("restore", ofPostgres, "--store", `${redis.url}/1`, ...sameVersions);
  assert.equal(back.code, 0, back.stderr);
  assert.equal(await digestOf(`${redis.url}/1`), digest);
});

test("without a connection for scans, a server warns, serves, and still finds an unsafe setting", async (t) => {
  const server = await startServer(t, `${postgres.url}?schema=limited`);
  const readiness = async () => JSON.parse(await server.get("/readyz"));
  t.after(() => asAdmin("ALTER ROLE epoxy CONNECTION LIMIT -1"));
  // The limit of a database would count the administrator's connection too.
  await asAdmin("ALTER ROLE epoxy CONNECTION LIMIT 2");
  await asAdmin("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'epoxy'");
  const warning =
    /cannot check .*PostgreSQL has no free connection.*CONNECTION LIMIT of the role or database/;
  await eventually("it is ready, and warns", hangTimeoutMs, async () =>
    warning.test(`${(await readiness()).warnings}`),
  );
  // The log comes through a pipe, which has no order with the response.
  await eventually("it logs the warning", hangTimeoutMs, async () => warning.test(server.log()));

  t.after(() => alterSystem(postgres, "fsync", "on"));
  await alterSystem(postgres, "fsync", "off");
  await eventually("it names the setting", hangTimeoutMs, async () =>
    /has fsync off/.test(`${(await readiness()).reasons}`),
  );
  await alterSystem(postgres, "fsync", "on");
  await eventually("it is ready again", hangTimeoutMs, server.isReady);

  await asAdmin("ALTER ROLE epoxy CONNECTION LIMIT -1");
  await eventually(
    "the warning ends",
    hangTimeoutMs,
    async () => !warning.test(`${(await readiness()).warnings}`),
  );
});
