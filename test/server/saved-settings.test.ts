/**
 * Settings as editors, shells and container tools leave them, and the warnings for likely errors.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { type ConfigError, loadSettings } from "../../server/settings/settings.ts";
import type { Environment, Flags } from "../../server/settings/sources.ts";

const secret = "0123456789abcdef0123456789abcdef";
const utf16 = (text: string) => Buffer.from(`\ufeff${text}`, "utf16le");

const load = (environment: Environment, file: string | Uint8Array = "{}", flags: Flags = {}) =>
  loadSettings({
    flags: { config: "c.json", ...flags },
    environment,
    readFile: () => Buffer.from(file),
  });
const problemsOf = (environment: Environment, file?: string | Uint8Array): readonly string[] => {
  try {
    load(environment, file);
    return [];
  } catch (error) {
    return (error as ConfigError).problems;
  }
};

describe("the config file", () => {
  const text = `{\r\n  "name": "paris",\r\n  "temporalUi": "http://é",\r\n  "peerSecrets": ["${secret}"]\r\n}\r\n`;
  for (const [how, saved] of [
    ["as it is", text],
    ["with a byte-order mark", `\ufeff${text}`],
    ["in UTF-16", utf16(text)],
  ] as const) {
    test(`saved ${how}`, () => {
      const { name, temporal, peerSecrets } = load({}, saved);
      assert.deepEqual(
        [name, temporal.uiUrl, peerSecrets[0]?.reveal()],
        ["paris", "http://é", secret],
      );
    });
  }

  const broken: [string, string | Uint8Array, string][] = [
    [
      "in a Windows code page",
      Buffer.from(text, "latin1"),
      "line 3, column 25: it is not saved as UTF-8 text: convert it, or extract it if it is an archive",
    ],
    [
      "with a comma too many",
      text.replace("]", "],"),
      "it is not JSON: line 5, column 1: property name expected",
    ],
    ["as YAML", `peerSecrets: ${secret}\n`, "it is not JSON: line 1, column 1: invalid symbol"],
    [
      "with a field of another name",
      '{"redisUrl": "redis://a"}',
      "redisUrl is not a known field; did you mean redis?",
    ],
    [
      "with one in a list",
      `{"tokens": [{ "scop": "read", "scope": "read", "token": "${secret}" }]}`,
      "tokens.0.scop is not a known field; did you mean scope?",
    ],
    [
      "with a scope that is none",
      `{"tokens": [{ "scope": "root", "token": "${secret}" }]}`,
      "tokens.0.scope must be one of read, write, admin",
    ],
  ];
  for (const [how, saved, says] of broken)
    test(`${how} is refused in one line`, () =>
      assert.deepEqual(problemsOf({}, saved), [`config file c.json: ${says}`]));
});

describe("variables", () => {
  test("surrounding newlines and quotes are stripped", () => {
    const plain = {
      EPOXY_NAME: "paris",
      EPOXY_BOOTSTRAP: "true",
      REDIS_URL: "redis://a:1",
      EPOXY_TEMPORAL_NAMESPACE: "x",
      EPOXY_WAN: '{"b":1}',
    };
    for (const wrap of [
      (text: string) => `"${text}"`,
      (text: string) => `'${text}'\r`,
      (text: string) => `${text}\n`,
    ])
      assert.deepEqual(
        load(Object.fromEntries(Object.entries(plain).map(([name, text]) => [name, wrap(text)]))),
        load(plain),
      );
    assert.equal(load({ EPOXY_API_URL: '""' }).apiUrl, "http://127.0.0.1:7110");
  });

  test("an unknown variable is reported with the nearest name", () => {
    const kubernetes = {
      EPOXY_PORT: "tcp://10.0.0.1:7110",
      EPOXY_SERVICE_HOST: "10.0.0.1",
      EPOXY_PORT_7110_TCP_ADDR: "10.0.0.1",
    };
    const { warnings, storeUrl } = load({
      EPOXY_REDIS_URL: "redis://10.9.9.9:6379",
      epoxy_name: "paris",
      EPOXY_COLOUR: "red",
      ...kubernetes,
    });
    assert.equal(storeUrl, "redis://127.0.0.1:6379");
    assert.deepEqual(warnings, [
      "nothing reads the variable EPOXY_REDIS_URL; did you mean EPOXY_REDIS?",
      "nothing reads the variable epoxy_name; did you mean EPOXY_NAME?",
      "nothing reads the variable EPOXY_COLOUR",
    ]);
  });

  test("another program's variable applies unless Epoxy's own is set", () => {
    const file = '{"redis": "redis://ours:1", "name": "paris", "temporal": "a:1"}';
    const { storeUrl, sources, warnings } = load(
      { REDIS_URL: "redis://ours:1", TEMPORAL_ADDRESS: "a:1", EPOXY_CLUSTER: "eu" },
      file,
      {
        name: "lima",
      },
    );
    assert.equal(storeUrl, "redis://ours:1");
    assert.deepEqual(sources, {
      name: "--name",
      cluster: "EPOXY_CLUSTER",
      redis: "REDIS_URL",
      temporal: "TEMPORAL_ADDRESS",
    });
    assert.deepEqual(warnings, []);
    assert.deepEqual(
      load({ EPOXY_REDIS: "redis://a:1", REDIS_URL: "redis://theirs:1" }, file).warnings,
      [],
    );
  });

  test("the wildcard address has three spellings", () => {
    for (const apiListen of [":7110", "*:7110", "0.0.0.0:7110"])
      assert.deepEqual(
        load({ EPOXY_API_URL: "http://a" }, "{}", { apiListen, insecure: true }).apiListen,
        { host: "0.0.0.0", port: 7110 },
      );
  });
});

describe("secrets and tokens", () => {
  const secretsOf = (environment: Environment, file?: Uint8Array) =>
    load(environment, file).peerSecrets.map((each) => each.reveal());

  test("a peer secret is used verbatim, because an older version signs with all of it", () => {
    for (const text of [`${secret}\n`, `"${secret}"`, `${secret}\r`])
      assert.deepEqual(secretsOf({ EPOXY_PEER_SECRET: text }), [text]);
  });

  test("empty quotes count as unset", () => {
    const { peerSecrets, tokens } = load({
      EPOXY_PEER_SECRET: secret,
      EPOXY_PEER_SECRET_PREVIOUS: '""',
      EPOXY_READ_TOKEN: "''",
    });
    assert.deepEqual([peerSecrets.length, tokens.length], [1, 0]);
  });

  const inFile = (bytes: Uint8Array) =>
    loadSettings({
      flags: {},
      environment: { EPOXY_PEER_SECRET_FILE: "s" },
      readFile: () => bytes,
    });

  test("a file of secrets in UTF-16 is read", () => {
    const { peerSecrets, warnings } = inFile(utf16(`${secret}\r\n${secret.toUpperCase()}\r\n`));
    assert.deepEqual(
      [peerSecrets.map((each) => each.reveal()), warnings],
      [[secret, secret.toUpperCase()], []],
    );
  });

  test("a peer secret that is not UTF-8 stays the same secret, with a warning", () => {
    const { peerSecrets, warnings } = inFile(Buffer.alloc(32, 0xe9));
    assert.equal(peerSecrets[0]?.reveal(), "\ufffd".repeat(32));
    assert.match(warnings.join(), /EPOXY_PEER_SECRET_FILE s is not text in UTF-8/);
  });

  test("a comment beside a peer secret may be in any code page", () =>
    assert.equal(
      inFile(Buffer.from(`# caf\xe9\n${secret}\n`, "latin1")).peerSecrets[0]?.reveal(),
      secret,
    ));

  test("a file that is neither text nor a secret is rejected with its line and column", () =>
    assert.throws(() => inFile(Buffer.from("caf\xe9", "latin1")), {
      name: "ConfigError",
      message: /FILE s: line 1, column 4: it is not saved as UTF-8/,
    }));

  test("a token's trailing newline is stripped, and a token that is too long is rejected", () => {
    assert.equal(load({ EPOXY_READ_TOKEN: `${secret}\n` }).tokens[0]?.token.reveal(), secret);
    assert.deepEqual(problemsOf({ EPOXY_READ_TOKEN: "t".repeat(4_097) }), [
      "the read token has 4097 characters; at most 4096",
    ]);
  });
});
