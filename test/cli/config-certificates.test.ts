/** The commands report broken certificate files in words. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { createCa, issue } from "../../cli/secrets/x509.ts";
import { configFolder, intermediateCa, loopback } from "../support/certificates.ts";
import { runCli, spawnCli } from "./api-stub.ts";

const issuing = await intermediateCa(await createCa("root"), "issuing");
const { cert, key } = await issue(issuing, loopback);

test("config check warns of files that fail a handshake, and exits with 0 since a server starts with them", async (t) => {
  const paths = { peerTlsCert: "peer.pem", peerTlsKey: "peer.key", peerTlsCa: "ca.pem" };
  const { config } = configFolder(t, paths, {
    "peer.pem": cert,
    "peer.key": key,
    "ca.pem": issuing.cert,
  });
  const { code, stderr } = await runCli(["config", "check", "--config", config]);
  assert.equal(code, 0);
  assert.match(
    stderr,
    /^epoxy: peer-tls-ca .*ca\.pem has the intermediate CA .*: add the root CA "CN=root" to that file\n$/,
  );
});

test("a server with a file that OpenSSL cannot load exits without a stack trace", async (t) => {
  const { config } = configFolder(
    t,
    { apiTlsCert: "api.pem", apiTlsKey: "api.key" },
    { "api.pem": cert.trim() + issuing.cert, "api.key": key },
  );
  const { code, stderr } = await spawnCli([
    "server",
    "--config",
    config,
    "--redis",
    "redis://127.0.0.1:1",
  ]);
  assert.equal(code, 2);
  assert.match(stderr, /api-tls-cert .*api\.pem: line \d+ joins two PEM blocks/);
  assert.doesNotMatch(stderr, /^\s+at /m);
});

test("config check warns if PostgreSQL's certificate would not be verified", async (t) => {
  const original = process.env;
  t.after(() => {
    process.env = original;
  });
  const caFile = fileURLToPath(import.meta.url);
  for (const [variables, query, warning] of [
    [
      { PGSSLMODE: "require" },
      "",
      /PGSSLMODE=require, PostgreSQL's certificate is not verified.*sslmode=verify-full/,
    ],
    [{ PGSSLMODE: "prefer" }, "", /PGSSLMODE=prefer, PostgreSQL's certificate is not verified/],
    [
      { PGSSLMODE: "require", PGSSLROOTCERT: caFile },
      "",
      /the host name in PostgreSQL's certificate is not verified/,
    ],
    [{}, "?sslmode=require", /with sslmode=require, /],
    [{ PGSSLMODE: "require" }, "?sslmode=verify-full", /^$/],
    [{ PGSSLMODE: "require" }, "?host=/run/postgresql", /^$/],
    [{ PGSSLROOTCERT: caFile }, "?sslmode=verify-ca", /^$/],
    [{}, "", /^$/],
    [{}, "?host=db.test", /without sslmode, PostgreSQL's certificate is not verified/],
    [{}, "?host=db.test&sslmode=disable", /^$/],
  ] as const) {
    process.env = { ...original, PGSSLMODE: "", PGSSLROOTCERT: "", ...variables };
    const { code, stderr } = await runCli([
      "config",
      "check",
      "--store",
      `postgres://epoxy@127.0.0.1/epoxy${query}`,
    ]);
    assert.equal(code, 0, stderr);
    assert.match(stderr, warning);
  }
});
