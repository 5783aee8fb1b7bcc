/**
 * The commands of the operating guides for PostgreSQL, and the SQL files of deploy/citus, on
 * servers that lack Epoxy's role and database.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { delimiter } from "node:path";
import { type TestContext, test } from "node:test";
import { promisify } from "node:util";
import type { PostgresSettings } from "../../cli/dev/postgres-files.ts";
import { newSecret } from "../../cli/secrets/folder.ts";
import { inspectPostgres } from "../../store/postgres/inspect.ts";
import { openPostgresStore } from "../../store/postgres/store.ts";
import { increment } from "../proposals/store-harness.ts";
import { quietOptions } from "../proposals/store-postgres-harness.ts";
import { noCitus } from "../support/citus.ts";
import { blocksOf, repository, spansOf, textOf } from "../support/doc-blocks.ts";
import { startPostgres, type TestPostgres } from "../support/postgres.ts";
import { sql, sqlValue } from "../support/postgres-admin.ts";

const guide = "docs/operating/stores.md";
const hangMs = quietOptions.commandTimeoutMs;

test("the guides set up a PostgreSQL, change its password and empty it", async (t) => {
  const server = await startBare(t);
  const password = newSecret();
  const setUp = blockWith(guide, "setup.sql").replace(
    "/etc/epoxy/secrets/store-password",
    '<(printf %s "$GENERATED")',
  );
  await asSuperuser(server, setUp, { GENERATED: password });
  const url = guideUrl(server, password);
  assert.equal(await incrementAt(url), 0);
  assert.deepEqual(await inspectPostgres(url, hangMs).diagnose(), { isUsable: true, problems: [] });

  const alterRole = spansOf("docs/operating/members.md").find((span) =>
    span.startsWith("ALTER ROLE"),
  );
  await sql(server.adminUrl, alterRole ?? assert.fail("the guide has no ALTER ROLE"));
  await assert.rejects(sql(url, "SELECT"), /password authentication failed/);
  assert.equal(await incrementAt(guideUrl(server, "NEW")), 1);

  await emptyStore(server);
  assert.equal(await incrementAt(guideUrl(server, "NEW")), 0);
});

test("the files of deploy/citus set up a sharded store, which the guide empties", {
  skip: noCitus,
}, async (t) => {
  // The test's servers have the same config file, and listen on loopback only.
  const flags = [
    ...textOf("deploy/citus/compose.yaml").matchAll(
      /^ +- --(?!config_file|listen_addresses)([\w.]+)=(\S+)/gm,
    ),
  ];
  // By default the nodes use TLS, for which libpq needs a home directory that their user can read.
  const settings = {
    ...Object.fromEntries(flags.map(([, name, value]) => [name, value])),
    "citus.node_conninfo": "sslmode=disable",
  };
  const coordinator = await startBare(t, settings);
  const dataNodes = [await startBare(t, settings), await startBare(t, settings)];
  const addressOf = ({ port }: TestPostgres) => `127.0.0.1:${port}`;
  const variables = {
    POSTGRES_PASSWORD: new URL(coordinator.adminUrl).password,
    STORE_PASSWORD: "0123456789abcdef",
    CITUS_COORDINATOR: addressOf(coordinator),
    CITUS_DATA_NODES: dataNodes.map(addressOf).join(),
  };
  const join = () =>
    asSuperuser(coordinator, "psql --file=/opt/epoxy/deploy/citus/cluster.sql", variables);
  for (const node of [coordinator, ...dataNodes])
    await asSuperuser(node, "psql --file=/opt/epoxy/deploy/citus/node.sql", variables);
  await join();

  const url = guideUrl(coordinator, variables.STORE_PASSWORD);
  assert.equal(await incrementAt(url), 0);
  assert.deepEqual(await inspectPostgres(url, hangMs).diagnose(), { isUsable: true, problems: [] });
  const ports =
    "SELECT array_agg(DISTINCT nodeport) FROM citus_shards WHERE table_name = 'epoxy.data'::regclass";
  assert.deepEqual(
    new Set((await sqlValue(coordinator.adminUrl, ports)) as number[]),
    new Set(dataNodes.map(({ port }) => port)),
  );

  // Each `docker compose up` repeats it.
  await join();
  assert.equal(await incrementAt(url), 1);

  await emptyStore(coordinator);
  assert.equal(await incrementAt(url), 0);
});

async function startBare(t: TestContext, settings: PostgresSettings = {}): Promise<TestPostgres> {
  const server = await startPostgres({ settings });
  t.after(() => server.stop());
  await asSuperuser(
    server,
    "psql -v ON_ERROR_STOP=1 -c 'DROP DATABASE epoxy' -c 'DROP ROLE epoxy'",
  );
  return server;
}

/**
 * Runs a script in which `psql`, with or without `sudo -u postgres`, is the superuser of `server`.
 * @returns its output
 */
async function asSuperuser(
  server: TestPostgres,
  script: string,
  variables: Readonly<Record<string, string>> = {},
): Promise<string> {
  const { hostname, port, username, password } = new URL(server.adminUrl);
  const env = {
    ...variables,
    PATH: `${server.bin}${delimiter}${process.env["PATH"]}`,
    PGHOST: hostname,
    PGPORT: port,
    PGUSER: username,
    PGPASSWORD: password,
    PSQLRC: "/dev/null",
  };
  const local = script.replaceAll("sudo -u postgres ", "").replaceAll("/opt/epoxy/", "");
  const words = ["--norc", "-euo", "pipefail", "-c", local];
  return (await promisify(execFile)("bash", words, { cwd: repository, env, timeout: hangMs }))
    .stdout;
}

function blockWith(page: string, part: string): string {
  return (
    blocksOf(page).find(({ text }) => text.includes(part))?.text ??
    assert.fail(`${page} has no block with ${part}`)
  );
}

function guideUrl({ port }: TestPostgres, password: string): string {
  const store =
    /^EPOXY_STORE='(.*)'$/m.exec(blockWith(guide, "EPOXY_STORE="))?.[1] ??
    assert.fail("the guide has no URL");
  return Object.assign(new URL(store), { port, password }).href;
}

/** No process of Epoxy runs here, so there is none to stop and start. */
function emptyStore(server: TestPostgres): Promise<string> {
  return asSuperuser(
    server,
    blockWith("docs/operating/recovery.md", "DROP SCHEMA").replaceAll(/^ *systemctl .*$/gm, ":"),
  );
}

/** @returns the counter's previous value */
async function incrementAt(url: string): Promise<number> {
  const store = await openPostgresStore({ ...quietOptions, url });
  return store.transact(increment("n")).finally(() => store.close());
}
