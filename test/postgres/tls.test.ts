/** The TLS parameters of a URL and the PGSSL… variables, against a server with a private CA. */
import assert from "node:assert/strict";
import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { giveToPostgresUser } from "../../cli/dev/unprivileged.ts";
import { createCa, issue } from "../../cli/secrets/x509.ts";
import { describeError } from "../../store/postgres/errors.ts";
import { inspectPostgres } from "../../store/postgres/inspect.ts";
import { startPostgres, type TestPostgres } from "../support/postgres.ts";
import { startPostgresProxy } from "../support/postgres-proxy.ts";
import { startTcpRelay } from "../support/tcp-relay.ts";
import { hangTimeoutMs } from "../support/wait.ts";
import { stopAfter } from "./stores.ts";

const folder = mkdtempSync(join(tmpdir(), "epoxy-"));
const file = (name: string) => join(folder, name);
const [ca, wrongCa, missing] = ["ca.pem", "wrong-ca.pem", "missing.pem"].map(file);
const clientFiles = { PGSSLCERT: file("client.pem"), PGSSLKEY: file("client-key.pem") };
const systemCas = { PGSSLROOTCERT: "system", SSL_CERT_FILE: ca };
/** Its certificate names only 127.0.0.1. */
let server: TestPostgres;

const settingsFor = (name: string) => ({
  ssl: "on",
  ssl_cert_file: file(`${name}.pem`),
  ssl_key_file: file(`${name}-key.pem`),
});

before(async () => {
  const issuer = await createCa("database");
  for (const name of ["a+b", "c d", "sockets"]) mkdirSync(file(name));
  for (const name of ["ca.pem", "a+b/ca.pem", "c d/ca.pem"])
    writeFileSync(file(name), issuer.cert, { mode: 0o644 });
  writeFileSync(wrongCa, (await createCa("other")).cert);
  for (const [name, host] of Object.entries({
    address: "127.0.0.1",
    localhost: "localhost",
    client: "epoxy",
  })) {
    const { cert, key } = await issue(issuer, [host]);
    for (const [path, text] of [
      [file(`${name}.pem`), cert],
      [file(`${name}-key.pem`), key],
    ]) {
      writeFileSync(path, text, { mode: 0o600 });
      giveToPostgresUser(path);
    }
  }
  chmodSync(folder, 0o755);
  for (const path of [ca, file("sockets")]) giveToPostgresUser(path);
  const hba = [
    "local all all",
    "hostssl template1 all all",
    "hostnossl postgres all all",
    "host epoxy all all",
  ];
  writeFileSync(file("hba.conf"), hba.map((line) => `${line} scram-sha-256\n`).join(""), {
    mode: 0o600,
  });
  giveToPostgresUser(file("hba.conf"));
  const more = {
    ssl_ca_file: ca,
    hba_file: file("hba.conf"),
    unix_socket_directories: file("sockets"),
  };
  server = await startPostgres({ settings: { ...settingsFor("address"), ...more } });
});
after(async () => {
  await server.stop();
  rmSync(folder, { recursive: true });
});

type Case = {
  host?: string;
  port?: number;
  database?: string;
  query?: string;
  env?: Record<string, string>;
};
const SECURITY = `SELECT CASE WHEN client_dn IS NOT NULL THEN 'client certificate' WHEN ssl THEN 'TLS' ELSE 'plain' END
  FROM pg_stat_ssl WHERE pid = pg_backend_pid()`;

const urlOf = ({ host = "127.0.0.1", database = "epoxy", query = "" }: Case) =>
  `postgres://epoxy:${new URL(server.url).password}@${host}/${database}?${query}`;

/** How the server sees the connection, or why there is none. */
async function connection(given: Case): Promise<string> {
  const saved = process.env;
  process.env = { PGPORT: `${given.port ?? server.port}`, ...given.env };
  try {
    return `${(await inspectPostgres(urlOf(given), hangTimeoutMs).query(SECURITY))[0]?.[0]}`;
  } catch (error) {
    return describeError(error);
  } finally {
    process.env = saved;
  }
}

/** It leads to 127.0.0.1, but Epoxy takes it for another machine. */
const REMOTE = "127.1";
const TLS = /^TLS$/;
const PLAIN = /^plain$/;
const UNTRUSTED = /certificate that is not trusted/;
const OTHER_NAME = /certificate for another host name/;
const verifyFull = `sslmode=verify-full&sslrootcert=${ca}`;

for (const [name, given, expected] of [
  [
    "require verifies with PGSSLROOTCERT",
    { query: "sslmode=require", env: { PGSSLROOTCERT: wrongCa } },
    UNTRUSTED,
  ],
  [
    "require ignores a PGSSLROOTCERT that does not exist",
    { query: "sslmode=require", env: { PGSSLROOTCERT: missing } },
    TLS,
  ],
  [
    "verify-full trusts PGSSLROOTCERT",
    { query: "sslmode=verify-full", env: { PGSSLROOTCERT: ca } },
    TLS,
  ],
  [
    "verify-ca trusts PGSSLROOTCERT, for any name",
    { host: "localhost", query: "sslmode=verify-ca", env: { PGSSLROOTCERT: ca } },
    TLS,
  ],
  [
    "the URL's CA overrides PGSSLROOTCERT",
    { query: verifyFull, env: { PGSSLROOTCERT: wrongCa } },
    TLS,
  ],
  [
    "the URL's mode overrides PGSSLMODE",
    { query: "sslmode=disable", env: { PGSSLMODE: "require" } },
    PLAIN,
  ],
  [
    "PGSSLMODE does not weaken a URL that names a CA",
    { query: `sslrootcert=${wrongCa}`, env: { PGSSLMODE: "disable" } },
    UNTRUSTED,
  ],
  ["PGSSLROOTCERT alone does not turn TLS on", { env: { PGSSLROOTCERT: wrongCa } }, PLAIN],
  ["PGSSLMODE=require does not verify without a CA", { env: { PGSSLMODE: "require" } }, TLS],
  ["without a mode, another machine gets TLS", { host: REMOTE }, TLS],
  ["without a mode, loopback gets no TLS", {}, PLAIN],
  [
    "without a mode, it falls back if pg_hba.conf refuses TLS",
    { host: REMOTE, database: "postgres" },
    PLAIN,
  ],
  ["PGSSLMODE=prefer uses TLS", { env: { PGSSLMODE: "prefer" } }, TLS],
  [
    "PGSSLMODE=prefer falls back if pg_hba.conf refuses TLS",
    { database: "postgres", env: { PGSSLMODE: "prefer" } },
    PLAIN,
  ],
  ["PGSSLMODE=allow starts without TLS", { env: { PGSSLMODE: "allow" } }, PLAIN],
  [
    "PGSSLMODE=allow uses TLS if pg_hba.conf requires it",
    { database: "template1", env: { PGSSLMODE: "allow" } },
    TLS,
  ],
  [
    "PGSSLMODE=no-verify of the driver never verifies",
    { env: { PGSSLMODE: "no-verify", PGSSLROOTCERT: wrongCa } },
    TLS,
  ],
  [
    "PGSSLMODE=verify-full checks the name",
    { host: "localhost", env: { PGSSLMODE: "verify-full", PGSSLROOTCERT: ca } },
    OTHER_NAME,
  ],
  [
    "PGSSLMODE=verify-ca without a CA verifies fully",
    { env: { PGSSLMODE: "verify-ca" } },
    UNTRUSTED,
  ],
  [
    "PGSSLCERT and PGSSLKEY give a client certificate",
    { query: verifyFull, env: clientFiles },
    /^client certificate$/,
  ],
  [
    "a PGSSLCERT that does not exist is ignored",
    { query: verifyFull, env: { ...clientFiles, PGSSLCERT: missing } },
    TLS,
  ],
  [
    "the certificate is checked against PGHOST",
    { host: "", query: verifyFull, env: { PGHOST: "127.0.0.1" } },
    TLS,
  ],
  [
    "a certificate that does not name PGHOST is refused",
    { host: "", query: verifyFull, env: { PGHOST: "localhost" } },
    OTHER_NAME,
  ],
  [
    "sslrootcert=system trusts SSL_CERT_FILE",
    { query: "sslrootcert=system", env: { SSL_CERT_FILE: ca } },
    TLS,
  ],
  ["sslrootcert=system trusts no private CA by itself", { query: "sslrootcert=system" }, UNTRUSTED],
  [
    "PGSSLMODE=require verifies with the system's CAs",
    { env: { PGSSLMODE: "require", PGSSLROOTCERT: "system" } },
    UNTRUSTED,
  ],
  ["require trusts the system's CAs", { query: "sslmode=require", env: systemCas }, TLS],
  [
    "require checks the name with the system's CAs",
    { host: "localhost", query: "sslmode=require", env: systemCas },
    OTHER_NAME,
  ],
  ["a + in a path is a +", { query: `sslrootcert=${file("a+b/ca.pem")}` }, TLS],
  [
    "a + in a path is a space if only that file exists",
    { query: `sslrootcert=${file("c+d/ca.pem")}` },
    TLS,
  ],
  [
    "a Unix socket needs no TLS",
    { host: "", query: `sslmode=require&host=${file("sockets")}` },
    PLAIN,
  ],
  [
    "a Unix socket in PGHOST needs no TLS",
    { host: "", query: verifyFull, env: { PGHOST: file("sockets") } },
    PLAIN,
  ],
] as const)
  test(name, async () => assert.match(await connection(given), expected));

test("without a mode, it falls back if the handshake fails", async (t) => {
  // Node.js does not offer this cipher.
  const old = {
    ssl_max_protocol_version: "TLSv1.2",
    ssl_ciphers: "ECDHE-ECDSA-CAMELLIA128-SHA256",
  };
  const settings = { ...settingsFor("address"), ...old };
  const { port } = await stopAfter(t, startPostgres({ settings }));
  assert.match(await connection({ port, query: "sslmode=require" }), /handshake failure/);
  assert.match(await connection({ port, host: REMOTE }), PLAIN);
});

test("only the default and PGSSLMODE=prefer connect to a server without TLS", async (t) => {
  const { port } = await stopAfter(t, startPostgresProxy(server.port));
  assert.match(await connection({ port, host: REMOTE }), PLAIN);
  assert.match(await connection({ port, env: { PGSSLMODE: "prefer" } }), PLAIN);
  assert.match(
    await connection({ port, env: { PGSSLMODE: "require" } }),
    /does not offer TLS.*PGSSLMODE/,
  );
});

test("a Unix socket that forwards to a TCP port keeps TLS", async (t) => {
  await stopAfter(t, startTcpRelay(server.port, { path: file(`.s.PGSQL.${server.port}`) }));
  assert.match(
    await connection({ host: "", query: `sslmode=verify-ca&sslrootcert=${ca}&host=${folder}` }),
    TLS,
  );
});

test("a certificate for localhost is valid for a loopback address in PGHOST", async (t) => {
  const { port } = await stopAfter(t, startPostgres({ settings: settingsFor("localhost") }));
  assert.match(
    await connection({ port, host: "", query: verifyFull, env: { PGHOST: "127.0.0.1" } }),
    TLS,
  );
  assert.match(await connection({ port, query: verifyFull }), OTHER_NAME);
});

test("sslrootcert=system also trusts NODE_EXTRA_CA_CERTS", async () => {
  const env = { SSL_CERT_FILE: wrongCa, NODE_EXTRA_CA_CERTS: ca };
  assert.match(await connection({ query: "sslrootcert=system", env }), TLS);
});
