/** The PostgreSQL of one local datacenter, without Epoxy's servers. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import pg from "pg";
import { layoutOf, storeFolder, storeUrl } from "../../../cli/dev/layout.ts";
import { postgresData } from "../../../cli/dev/postgres-files.ts";
import { postmasterStatus } from "../../../cli/dev/postgres-processes.mjs";
import { storeSpec } from "../../../cli/dev/processes.ts";
import { type Supervised, supervise } from "../../../cli/dev/supervised.ts";
import { createWatchdog } from "../../../cli/dev/watchdog.ts";
import { below, isRunning } from "../../support/cluster.ts";
import { temporaryFolder } from "../../support/dev-process.ts";
import { freePort } from "../../support/ports.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";

const watchdog = createWatchdog();
let server: Supervised;
after(async () => {
  await server?.kill();
  watchdog.end();
});
// Only its owner can enter it. The path below it is too long for a Unix socket, and needs quoting.
const privateFolder = temporaryFolder({ after });
const layout = layoutOf(
  { datacenters: 1, learners: 0, servers: 1, port: 0, stores: ["postgres"] },
  join(privateFolder, `it's $a "${"b".repeat(110)}"`),
);
const place = { ...layout.datacenters[0], storePort: await freePort() };
const data = postgresData(storeFolder(place));
const log = () => readFileSync(join(layout.folder, "logs", "dc-1-postgres.log"), "utf8");

async function untilReady(): Promise<void> {
  await eventually("PostgreSQL is ready or has ended", hangTimeoutMs, () => {
    const pid = server.pid();
    return pid === null || postmasterStatus({ pid, data }) === "ready";
  });
  assert.notEqual(server.pid(), null, log());
}

async function connect(url = storeUrl(place)): Promise<pg.Client> {
  const client = new pg.Client({ connectionString: url }).on("error", () => undefined);
  await client.connect();
  return client;
}

async function query(text: string, url?: string): Promise<unknown[]> {
  const client = await connect(url);
  try {
    return (await client.query({ text, rowMode: "array" })).rows?.flat();
  } finally {
    await client.end();
  }
}

before(async () => {
  // As after an initdb that was interrupted.
  mkdirSync(`${data}.new`, { recursive: true });
  writeFileSync(join(`${data}.new`, "PG_VERSION"), "1\n");
  server = supervise(storeSpec(layout, place), { watchdog, restart: false });
  await untilReady();
  await query("CREATE TABLE kept AS SELECT 1 AS n");
});

test("the local PostgreSQL runs with the shipped settings and an ordinary role, below a folder that stays private", async () => {
  const names = [
    "data_checksums",
    "fsync",
    "autovacuum_naptime",
    "tcp_keepalives_idle",
    "listen_addresses",
  ];
  assert.deepEqual(await query(`SELECT ${names.map((name) => `current_setting('${name}')`)}`), [
    "on",
    "on",
    "10s",
    "10",
    "127.0.0.1",
  ]);
  const role =
    "SELECT rolsuper, datdba = r.oid FROM pg_roles r, pg_database WHERE rolname = current_user AND datname = current_database()";
  assert.deepEqual(await query(role), [false, true]);
  await assert.rejects(
    query("SELECT 1", storeUrl(place).replace("epoxy@", "postgres@")),
    /no pg_hba.conf entry/,
  );
  assert.equal(statSync(privateFolder).mode & 0o777, 0o700);
});

test("a kill ends all its processes, even paused ones, and it restarts although its old process id is in use", async () => {
  const [backend] = (
    await (await connect()).query({ text: "SELECT pg_backend_pid()", rowMode: "array" })
  ).rows[0];
  server.signal("SIGSTOP");
  const processes = [server.pid(), ...below(server.pid())];
  assert.ok(processes.includes(backend));
  await server.kill();
  assert.deepEqual(processes.filter(isRunning), []);

  const lockFile = join(data, "postmaster.pid");
  writeFileSync(lockFile, readFileSync(lockFile, "utf8").replace(/^\d+/, `${process.ppid}`));
  server.start();
  await untilReady();
  assert.deepEqual(await query("SELECT n FROM kept"), [1]);
});

test("a stop does not wait for a client", async () => {
  await connect();
  await server.stop();
  assert.match(log(), /received fast shutdown request/);
});

test("PostgreSQL starts empty after its folder was deleted, also if its first start is stopped", async () => {
  await server.kill();
  rmSync(storeFolder(place), { recursive: true });
  server.start();
  await server.stop();
  server.start();
  await untilReady();
  assert.deepEqual(await query("SELECT to_regclass('kept')"), [null]);
});
