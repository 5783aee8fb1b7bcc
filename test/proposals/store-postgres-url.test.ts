import assert from "node:assert/strict";
import { test } from "node:test";
import { parsePostgresUrl } from "../../store/postgres/url.ts";

test("a URL gives the server, the schema and the failover setting", () => {
  assert.deepEqual(
    parsePostgresUrl(
      "postgresql://us%40er:p%2Fw@[::1]:6432/d%20b?schema=paris&failover=synchronous",
    ),
    {
      server: {
        host: "::1",
        port: 6432,
        user: "us@er",
        password: "p/w",
        database: "d b",
        application_name: "epoxy",
      },
      tls: null,
      schema: "paris",
      failover: "synchronous",
    },
  );
});

test("a Unix socket is given as in libpq", () => {
  for (const url of [
    "postgres://epoxy@/epoxy?host=/run/postgresql",
    "postgres://epoxy@%2Frun%2Fpostgresql/epoxy",
  ])
    assert.deepEqual(parsePostgresUrl(url).server, {
      host: "/run/postgresql",
      user: "epoxy",
      database: "epoxy",
      application_name: "epoxy",
    });
});

test("a CA file is never ignored", () => {
  const modeOf = (query: string) => parsePostgresUrl(`postgres://h/d?${query}`).tls?.mode;
  assert.deepEqual(
    [
      "sslmode=require",
      "sslmode=require&sslrootcert=ca",
      "sslrootcert=ca",
      "sslrootcert=system",
    ].map(modeOf),
    ["require", "verify-ca", "verify-full", "verify-full"],
  );
});

for (const [url, message] of [
  ["postgres:epoxy", /must be a URL like/],
  ["postgres://u:secret@h:port/d", /must be a URL like/],
  ["postgres://u:secret/x@h/d", /%2F/],
  ["postgres://u:12?secret@h/d", /%3F/],
  ["postgres://u:secret%@h/d", /%25/],
  ["postgres://u:secret@a,b/d", /several hosts/],
  ["postgres://h/d?password=secret", /USER:PASSWORD@HOST/],
  ["postgres://h/d?failver=synchronous", /unknown parameter failver/],
  ["postgres://h/d?failover=yes", /synchronous, storage/],
  ["postgres://h/d?schema=a&schema=b", /twice/],
  ['postgres://h/d?schema=a";drop', /lower-case/],
  ["postgres://h/d?sslmode=prefer", /verify-full/],
  ["postgres://h/d?sslmode=verify-ca", /sslrootcert/],
  ["postgres://h/d?sslcert=c", /give both/],
] as const)
  test(`${url} is refused without its password`, () => {
    assert.throws(
      () => parsePostgresUrl(url),
      (error: Error) => message.test(error.message) && !error.message.includes("secret"),
    );
  });
