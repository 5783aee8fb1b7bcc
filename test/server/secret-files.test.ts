/** Secrets in `_FILE` variables: how they are read, refused, shown and reloaded. */
import assert from "node:assert/strict";
import { createPrivateKey } from "node:crypto";
import { describe, test } from "node:test";
import { createCa, issue } from "../../cli/secrets/x509.ts";
import { followSettings } from "../../server/settings/follow.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import type { Environment, Flags } from "../../server/settings/sources.ts";
import { printableStoreUrl } from "../../server/settings/store.ts";
import { tlsFaults } from "../../server/settings/tls.ts";
import { parsePostgresUrl } from "../../store/postgres/url.ts";
import { parseRedisUrl } from "../../store/redis/url.ts";
import { runCli, startStub } from "../cli/api-stub.ts";
import { type Files, loopback } from "../support/certificates.ts";
import { followVolume, secretVolume } from "../support/secret-volume.ts";
import { until } from "../support/steady-cluster.ts";
import { fakeApp, silentLog } from "./fake-replica.ts";

const oldToken = "hidden-token-at-startup";
const newToken = "hidden-token-after-it";
const { cert, key } = await issue(await createCa("root"), loopback);
const encrypted = (passphrase: string, type: "pkcs8" | "sec1" = "pkcs8") =>
  createPrivateKey(key)
    .export({ type, format: "pem", cipher: "aes-256-cbc", passphrase })
    .toString();

/** Each file is named by the variable of the same name. */
function load(files: Files, variables: Environment = {}, flags: Flags = {}) {
  const environment = {
    ...Object.fromEntries(Object.keys(files).map((name) => [name, `/run/${name}`])),
    ...variables,
  };
  const readFile = (path: string) => {
    const content = files[path.slice("/run/".length)];
    if (content === undefined) throw Object.assign(new Error(), { errno: -2 });
    return Buffer.from(content);
  };
  return loadSettings({ flags, environment, readFile });
}

const everySecret = {
  EPOXY_PEER_SECRET_FILE: "hidden".repeat(6),
  EPOXY_READ_TOKEN_FILE: "hidden-read-token",
  EPOXY_WRITE_TOKEN_FILE: "hidden-write-token",
  EPOXY_ADMIN_TOKEN_FILE: `${oldToken}\n${newToken}`,
  EPOXY_STORE_FILE: "redis://epoxy@127.0.0.1:1",
  EPOXY_STORE_PASSWORD_FILE: ' "hidden" ',
  EPOXY_API_TLS_KEY_PASSPHRASE_FILE: "hidden for the API",
  EPOXY_PEER_TLS_KEY_PASSPHRASE_FILE: "hidden for peers",
  TEMPORAL_API_KEY_FILE: "hidden-api-key",
};
const tlsFiles = {
  EPOXY_API_TLS_CERT: cert,
  EPOXY_API_TLS_KEY: encrypted("hidden for the API"),
  EPOXY_PEER_TLS_CERT: cert,
  EPOXY_PEER_TLS_KEY: encrypted("hidden for peers", "sec1"),
};

const savings: Record<string, (text: string) => string | Uint8Array> = {
  "without a final newline": (text) => text,
  "with blank lines": (text) => `\n${text}\n\n`,
  "with a byte-order mark and CRLF": (text) => `\ufeff${text}\n`.replaceAll("\n", "\r\n"),
  "as UTF-16": (text) => Buffer.from(`\ufeff${text}\r\n`, "utf16le"),
};
for (const [how, save] of Object.entries(savings))
  test(`every secret is read from a file that is saved ${how}`, async () => {
    const files = Object.entries({ ...everySecret, ...tlsFiles }).map(([name, text]) => [
      name,
      save(text),
    ]);
    const settings = load(Object.fromEntries(files));
    assert.deepEqual(
      settings.tokens.map(({ scope, token }) => `${scope} ${token.reveal()}`),
      [
        "read hidden-read-token",
        "write hidden-write-token",
        `admin ${oldToken}`,
        `admin ${newToken}`,
      ],
    );
    assert.deepEqual(
      [
        settings.peerSecrets[0]?.reveal(),
        parseRedisUrl(settings.storeUrl).password,
        settings.temporalApiKey?.reveal(),
      ],
      [everySecret.EPOXY_PEER_SECRET_FILE, ' "hidden" ', "hidden-api-key"],
    );
    assert.deepEqual([settings.apiTls?.key.reveal(), settings.peerTls?.key.reveal()], [key, key]);
    assert.deepEqual(
      [settings.warnings, await tlsFaults(settings), settings.files.length],
      [[], [], files.length],
    );
  });

describe("a comment is not a secret", () => {
  const secretsOf = ({
    tokens,
    peerSecrets,
    storeUrl,
    temporalApiKey,
  }: ReturnType<typeof load>) => [
    ...[...tokens.map(({ token }) => token), ...peerSecrets, temporalApiKey].map((secret) =>
      secret?.reveal(),
    ),
    storeUrl,
  ];
  const long = "#rotated-on-the-first-of-december-2026";
  const comments: Record<string, (text: string) => string> = {
    above: (text) => `${long}\n${text}`,
    below: (text) => `${text}\n${long}`,
    "indented, short and repeated": (text) => `  # café\n#\n${text}\n\t${long}`,
  };
  const allSavings = {
    ...savings,
    "as UTF-16 without a final newline": (text: string) => Buffer.from(`\ufeff${text}`, "utf16le"),
  };
  for (const [where, comment] of Object.entries(comments))
    test(where, () => {
      for (const [how, save] of Object.entries(allSavings)) {
        const files = Object.entries(everySecret).map(([name, text]) => [
          name,
          save(comment(text)),
        ]);
        assert.deepEqual(
          secretsOf(load(Object.fromEntries(files))),
          secretsOf(load(everySecret)),
          how,
        );
      }
    });

  test("a file's only line is a secret even if it looks like a comment, and a file of several comments is refused", () => {
    for (const name of [
      "EPOXY_PEER_SECRET_FILE",
      "EPOXY_ADMIN_TOKEN_FILE",
      "EPOXY_STORE_PASSWORD_FILE",
      "TEMPORAL_API_KEY_FILE",
    ]) {
      const settings = load({ [name]: `\n${long}\n\n` });
      assert.match(secretsOf(settings).join(), /(#|%23)rotated-on/, name);
      assert.deepEqual(settings.warnings, []);
      assert.throws(() => load({ [name]: `${long}\n${long}-too` }), {
        message: new RegExp(`^${name} /run/${name}: every line begins with #`),
      });
    }
  });

  test("a token that is commented out is refused with a warning, unless it is in quotes", async (t) => {
    const { live, reload, logged } = followVolume(t, {
      EPOXY_ADMIN_TOKEN_FILE: `# ${long}\n"#${oldToken}"\n${newToken}`,
    });
    const { app } = fakeApp({ tokens: live.tokens });
    t.after(() => app.close());
    const statusOf = async (token: string) =>
      (await app.inject({ url: "/metrics", headers: { authorization: `Bearer ${token}` } }))
        .statusCode;
    assert.deepEqual(
      [await statusOf(`#${oldToken}`), await statusOf(newToken), logged()],
      [200, 200, ""],
    );
    assert.deepEqual(await reload({ EPOXY_ADMIN_TOKEN_FILE: `#${oldToken}\n${newToken}` }), []);
    assert.deepEqual(
      [await statusOf(`#${oldToken}`), await statusOf(oldToken), await statusOf(newToken)],
      [401, 401, 200],
    );
    assert.match(logged(), /EPOXY_ADMIN_TOKEN_FILE .* looks like a token/);
    assert.doesNotMatch(logged(), /hidden/);
  });
});

describe("a wrong secret is refused without being quoted", () => {
  const refuses = (says: RegExp, ...given: Parameters<typeof load>) =>
    assert.throws(
      () => load(...given),
      ({ message }: Error) => says.test(message) && !message.includes("hidden"),
    );
  const { EPOXY_PEER_SECRET_FILE: _, ...strict } = {
    ...everySecret,
    EPOXY_REDIS_FILE: "redis://:hidden@127.0.0.1:1",
  };
  for (const [name, text] of Object.entries(strict))
    test(name, () => {
      refuses(new RegExp(`${name} /run/${name} is empty`), { [name]: "\ufeff \r\n" });
      refuses(new RegExp(`${name} /run/gone: no such file`), {}, { [name]: "/run/gone" });
      refuses(new RegExp(`${name}, which must be the path of a file`), {}, { [name]: text });
      if (!name.includes("TOKEN")) refuses(/has 2 lines/, { [name]: `${text}\n${text}` });
    });

  test("a short token, a second password, and a missing or wrong passphrase", () => {
    refuses(/the read token in EPOXY_READ_TOKEN_FILE must have at least 16/, {
      EPOXY_READ_TOKEN_FILE: `${oldToken}\nhidden`,
    });
    for (const store of ["redis://:hidden@a", "unix:/a?password=hidden", "postgres://u:hidden@a/b"])
      refuses(
        /EPOXY_STORE_PASSWORD is set, but the URL of the store has a password too/,
        {},
        { EPOXY_STORE_PASSWORD: "hidden" },
        { store },
      );
    refuses(/api-tls-key .* is encrypted: set EPOXY_API_TLS_KEY_PASSPHRASE or/, tlsFiles);
    refuses(
      /cannot be decrypted: correct the passphrase in EPOXY_API_TLS_KEY_PASSPHRASE/,
      tlsFiles,
      {
        EPOXY_API_TLS_KEY_PASSPHRASE: "hidden",
      },
    );
  });
});

test("a URL in a file has the precedence of its variable", () => {
  const files = { EPOXY_REDIS_FILE: "redis://file:1" };
  assert.equal(load(files, { REDIS_URL: "redis://other:1" }).storeUrl, "redis://file:1");
  assert.equal(load(files, {}, { store: "redis://flag:1" }).storeUrl, "redis://flag:1");
  assert.throws(
    () => load(files, { EPOXY_STORE: "redis://other:1" }),
    /EPOXY_STORE and EPOXY_REDIS_FILE have different URLs/,
  );
});

test("a separate password changes nothing else in any form of URL, and is never printed", () => {
  const password = "hidden/?#%@:&+=$1 é";
  const withPassword = (store: string) =>
    load({ EPOXY_STORE_PASSWORD_FILE: password }, {}, { store }).storeUrl;
  const redis = [
    "redis://a",
    "rediss://u@a:1/2",
    "redis://u:@a",
    "redis:6379",
    "unix:/run/a.sock",
    "redis://a?username=u&password=#x",
  ];
  const postgres = [
    "postgres://a/b",
    "postgres://u@a:1/b?schema=s",
    "postgresql://u:@a",
    "postgres://u@/b?host=/run",
    "postgres://u@x@a/b",
  ];
  for (const url of redis)
    assert.deepEqual(parseRedisUrl(withPassword(url)), { ...parseRedisUrl(url), password }, url);
  for (const url of postgres) {
    const address = parsePostgresUrl(url);
    assert.deepEqual(
      parsePostgresUrl(withPassword(url)),
      { ...address, server: { ...address.server, password } },
      url,
    );
  }
  for (const url of [...redis, ...postgres])
    assert.doesNotMatch(printableStoreUrl(withPassword(url)), /hidden/);
});

test("config check shows where each secret comes from, and never its text", async (t) => {
  const env = secretVolume(t, { ...everySecret, ...tlsFiles }).environment;
  const [asTable, asJson] = await Promise.all([
    runCli(["config", "check"], { env }),
    runCli(["config", "check", "--json"], { env }),
  ]);
  for (const { code, stdout, stderr } of [asTable, asJson]) {
    assert.equal(code, 0, stderr);
    assert.doesNotMatch(stdout + stderr, /hidden|PRIVATE KEY/);
    for (const name of Object.keys(everySecret)) assert.ok(stdout.includes(name), name);
  }
  assert.equal(JSON.parse(asJson.stdout).sources.storePassword, "EPOXY_STORE_PASSWORD_FILE");
});

describe("an update of a Secret volume", () => {
  const statusOf = async ({ app }: ReturnType<typeof fakeApp>, token?: string) =>
    (
      await app.inject({
        url: "/metrics",
        headers: token === undefined ? {} : { authorization: `Bearer ${token}` },
      })
    ).statusCode;

  test("rotates a token without a signal", async (t) => {
    const { live, update, logged } = followVolume(t, { EPOXY_ADMIN_TOKEN_FILE: oldToken }, {}, 5);
    const api = fakeApp({ tokens: live.tokens });
    t.after(() => api.app.close());
    assert.deepEqual([await statusOf(api, oldToken), await statusOf(api, newToken)], [200, 401]);
    update({ EPOXY_ADMIN_TOKEN_FILE: `${oldToken}\n${newToken}\n` });
    await until("the new token is accepted", async () => (await statusOf(api, newToken)) === 200);
    assert.equal(await statusOf(api, oldToken), 200);
    update({ EPOXY_ADMIN_TOKEN_FILE: newToken });
    await until("the old token is refused", async () => (await statusOf(api, oldToken)) === 401);
    assert.equal(await statusOf(api, newToken), 200);
    assert.doesNotMatch(logged(), /hidden/);
  });

  test("is noticed if it happens while the process starts", async (t) => {
    const stop = new AbortController();
    t.after(() => stop.abort());
    const { environment, update } = secretVolume(t, { EPOXY_ADMIN_TOKEN_FILE: oldToken });
    const again = () => loadSettings({ flags: {}, environment });
    const settings = again();
    update({ EPOXY_ADMIN_TOKEN_FILE: newToken });
    const { tokens } = followSettings({
      settings,
      again,
      log: silentLog,
      pollMs: 5,
      signal: stop.signal,
    });
    await until("the new token is in use", () => tokens.now()[0]?.token.reveal() === newToken);
  });

  test("never opens a port with an empty or missing file, even with --insecure", async (t) => {
    const files = {
      EPOXY_ADMIN_TOKEN_FILE: oldToken,
      EPOXY_PEER_SECRET_FILE: everySecret.EPOXY_PEER_SECRET_FILE,
    };
    const { live, reload, settings } = followVolume(t, files, { EPOXY_INSECURE: "true" });
    const api = fakeApp({ tokens: live.tokens });
    t.after(() => api.app.close());
    for (const name of Object.keys(files))
      for (const content of ["", "\r\n", null]) {
        assert.match(
          (await reload({ ...files, [name]: content })).join(),
          new RegExp(`refused: ${name} .*(is empty|no such file)`),
        );
        assert.deepEqual([await statusOf(api), await statusOf(api, oldToken)], [401, 200]);
        assert.equal(live.peerSecrets.now(), settings.peerSecrets);
      }
    assert.deepEqual(await reload(files), []);
  });

  test("applies a key with its new passphrase, and keeps the old key while they do not match", async (t) => {
    const { live, reload } = followVolume(t, { ...everySecret, ...tlsFiles });
    const next = await issue(await createCa("next"), loopback);
    const locked = createPrivateKey(next.key).export({
      type: "pkcs8",
      format: "pem",
      cipher: "aes-256-cbc",
      passphrase: "next",
    });
    assert.match(
      (await reload({ EPOXY_API_TLS_CERT: next.cert, EPOXY_API_TLS_KEY: locked })).join(),
      /cannot be decrypted/,
    );
    assert.equal(live.apiTls.now()?.key.reveal(), key);
    assert.deepEqual(await reload({ EPOXY_API_TLS_KEY_PASSPHRASE_FILE: "next" }), []);
    assert.equal(live.apiTls.now()?.key.reveal(), next.key);
  });

  const moves: [from: string, credentials: string, elsewhere: string][] = [
    ["redis://u:hidden1@a/0", "redis://v:hidden2@a/0", "redis://v:hidden3@a/1"],
    ["postgres://u:hidden1@a/db", "postgres://v:hidden2@a/db", "postgres://v:hidden3@b/db"],
    // Without a database in the URL, the user selects it.
    ["postgres://u:hidden1@a", "postgres://u:hidden2@a", "postgres://v:hidden3@a"],
  ];
  for (const [from, credentials, elsewhere] of moves)
    test(`applies the credentials of ${printableStoreUrl(from)}, but another store waits for a restart`, async (t) => {
      const { live, reload, logged } = followVolume(t, { EPOXY_STORE_FILE: from });
      await reload({ EPOXY_STORE_FILE: credentials });
      assert.doesNotMatch(logged(), /restart/);
      await reload({ EPOXY_STORE_FILE: elsewhere });
      assert.equal(live.storeUrl.now(), credentials);
      assert.match(logged(), /\["store"\].*only after a restart/);
      assert.doesNotMatch(logged(), /hidden/);
    });
});

test("a command sends the first token of EPOXY_TOKEN_FILE or --token-file", async (t) => {
  const stub = await startStub(() => ({
    status: 401,
    body: { error: { code: "unauthenticated", message: "no" } },
  }));
  t.after(stub.close);
  const files = secretVolume(t, {
    EPOXY_TOKEN_FILE: `\ufeff#rotated-2026-12-01\r\n${newToken}\r\n${oldToken}\r\n`,
    flag: `# the old one\n${oldToken}\n${newToken}`,
    empty: "",
  }).environment;
  const get = (env: Record<string, string>, ...args: string[]) =>
    runCli(["get", "a", "--api", stub.url, ...args], { env: { ...files, ...env } });
  await get({});
  await get({}, "--token-file", `${files["flag"]}`);
  assert.match(
    (await get({ EPOXY_TOKEN_FILE: `${files["empty"]}` })).stderr,
    /EPOXY_TOKEN_FILE .* is empty/,
  );
  assert.deepEqual(
    stub.seen.map(({ headers }) => headers.authorization),
    [`Bearer ${newToken}`, `Bearer ${oldToken}`],
  );
});
