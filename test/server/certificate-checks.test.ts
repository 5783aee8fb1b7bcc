/**
 * The checks of certificate files agree with a real connection, and name the file, the cause and
 * the remedy.
 */
import assert from "node:assert/strict";
import { createPrivateKey, generateKeyPairSync, X509Certificate } from "node:crypto";
import { join, relative } from "node:path";
import { describe, type TestContext, test } from "node:test";
import { type Ca, createCa, issue } from "../../cli/secrets/x509.ts";
import { live } from "../../server/access/live.ts";
import { createConnectPeer } from "../../server/peers/connect.ts";
import { loadSettings, type Settings } from "../../server/settings/settings.ts";
import { tlsFaults } from "../../server/settings/tls.ts";
import {
  configFolder,
  expired,
  type Files,
  intermediateCa,
  loopback,
} from "../support/certificates.ts";
import { steadyClock } from "../support/steady-clock.ts";
import { health, pair, two } from "./peer-pair.ts";

const root = await createCa("root");
const other = await createCa("other");
const upper = await intermediateCa(root, "upper");
const lower = await intermediateCa(upper, "lower");
const outdated = await intermediateCa(root, "outdated", expired);
const leaf = await issue(upper, loopback);
const good = { cert: leaf.cert + upper.cert, key: leaf.key, ca: root.cert };
const from = async (issuer: Ca, chain = "", wanted: Parameters<typeof issue>[2] = {}) => {
  const { cert, key } = await issue(issuer, loopback, wanted);
  return { cert: cert + chain, key };
};
const peerFlags = { peerTlsCert: "cert", peerTlsKey: "key", peerTlsCa: "ca" };
const apiFlags = { apiTlsCert: "cert", apiTlsKey: "key" };

function load(
  change: Files,
  flags: object = peerFlags,
  role: "server" | "worker" = "server",
): Settings {
  const files: Files = { ...good, ...change };
  return loadSettings({
    flags,
    environment: {},
    role,
    readFile: (path) => Buffer.from(files[path] ?? ""),
  });
}

async function warningsOf(settings: Settings): Promise<string> {
  return [...new Set([...settings.warnings, ...(await tlsFaults(settings))])].join("\n");
}

async function connects(t: TestContext, { peerTls }: Settings): Promise<boolean> {
  const { peers } = await pair(t, {
    tls: live(peerTls),
    peers: { connect: createConnectPeer(live(peerTls)), clock: steadyClock },
  });
  return peers.request(two, health, { timeoutMs: 60_000 }).then(
    () => true,
    () => false,
  );
}

describe("files that connect cause no warning", async () => {
  const selfSigned = await issue({ ...other, name: "self" }, loopback, { subject: "self" }, other);
  const cases: [string, Files][] = [
    ["a chain up to the root", {}],
    ["intermediate CAs in the wrong order", await from(lower, upper.cert + lower.cert)],
    ["the intermediate CA in the CA file", { cert: leaf.cert, ca: upper.cert + root.cert }],
    [
      "a bundle with another root and an expired CA",
      { ca: other.cert + outdated.cert + root.cert },
    ],
    ["a self-signed certificate as its own CA", { ...selfSigned, ca: selfSigned.cert }],
    ["CRLF and comments", { ca: `# our root\n${root.cert}`.replaceAll("\n", "\r\n") }],
    ["key and chain in one file", { cert: good.key + good.cert, key: good.key + good.cert }],
  ];
  for (const [what, files] of cases)
    test(what, async (t) => {
      const settings = load(files);
      assert.deepEqual([await warningsOf(settings), await connects(t, settings)], ["", true]);
    });
});

describe("files that load but cannot connect start with one warning", async () => {
  const cases: [string, Files, RegExp][] = [
    [
      "only the intermediate CA",
      { ca: upper.cert },
      /^peer-tls-ca ca has the intermediate CA "CN=upper" without its root: add .*"CN=root".*$/,
    ],
    [
      "a missing intermediate CA",
      { cert: leaf.cert },
      /^the certificate of peer-tls-cert cert is not signed by a CA in .*"CN=upper". Append.*$/,
    ],
    [
      "another CA",
      await from(other),
      /^.*is not signed by a CA in peer-tls-ca ca: its issuer is "CN=other".*$/,
    ],
    [
      "an expired intermediate CA",
      await from(outdated, outdated.cert),
      /^the intermediate CA "CN=outdated" in peer-tls-cert cert has expired.*$/,
    ],
    [
      "an expired CA in the CA file",
      { ...(await from(outdated)), ca: outdated.cert + root.cert },
      /^.*"CN=outdated" in peer-tls-ca ca has expired.*$/,
    ],
    [
      "an expired certificate",
      await from(root, "", expired),
      /^the certificate of peer-tls-cert cert has expired on .*: renew it$/,
    ],
    [
      "only clientAuth",
      await from(root, "", { usedBy: ["client"] }),
      /^.*cert is not valid for server authentication: .* serverAuth.*$/,
    ],
    [
      "only serverAuth",
      await from(root, "", { usedBy: ["server"] }),
      /^.*cert is not valid for client authentication: .* clientAuth.*$/,
    ],
    [
      "a CA bundle without a line break",
      { ca: other.cert.trim() + root.cert },
      /^peer-tls-ca ca: line \d+ joins two PEM blocks.*$/,
    ],
  ];
  for (const [what, files, warning] of cases)
    test(what, async (t) => {
      const settings = load(files);
      assert.match(await warningsOf(settings), warning);
      assert.equal(await connects(t, settings), false);
    });
});

describe("the API's certificate needs no known CA", async () => {
  const cases: [string, Files, RegExp][] = [
    ["a chain of a private CA", {}, /^$/],
    ["only serverAuth", await from(other, "", { usedBy: ["server"] }), /^$/],
    [
      "only clientAuth",
      await from(other, "", { usedBy: ["client"] }),
      /api-tls-cert cert is not valid for server authentication/,
    ],
    [
      "an expired intermediate CA",
      await from(outdated, outdated.cert),
      /"CN=outdated" in api-tls-cert cert has expired/,
    ],
  ];
  for (const [what, files, warning] of cases)
    test(what, async () => assert.match(await warningsOf(load(files, apiFlags)), warning));
});

describe("files that no listener can load are a settings error", async () => {
  const key = createPrivateKey(leaf.key);
  const encrypted = (type: "pkcs8" | "sec1") =>
    key.export({ type, format: "pem", cipher: "aes-256-cbc", passphrase: "a passphrase" });
  const glued = { cert: leaf.cert.trim() + upper.cert };
  const small = await issue(root, loopback, {}, generateKeyPairSync("rsa", { modulusLength: 512 }));
  const cases: [string, Files, RegExp][] = [
    [
      "a chain without a line break",
      glued,
      /^peer-tls-cert cert: line \d+ joins two PEM blocks.*put a line break before -----BEGIN$/,
    ],
    [
      "a reversed chain",
      { cert: upper.cert + leaf.cert },
      /number 2 of peer-tls-cert cert.*put the server's certificate first$/,
    ],
    ["a small key", small, /peer-tls-cert cert has a key of 512 bits, which is too small: reissue/],
    [
      "an encrypted PKCS #8 key",
      { key: encrypted("pkcs8") },
      /^peer-tls-key key: the key is encrypted: set EPOXY_PEER_TLS_KEY_PASSPHRASE/,
    ],
    [
      "an encrypted traditional key",
      { key: encrypted("sec1") },
      /^peer-tls-key key: the key is encrypted/,
    ],
    [
      "a DER certificate",
      { cert: new X509Certificate(leaf.cert).raw },
      /^peer-tls-cert cert: it is not PEM text.*openssl x509 -inform der/,
    ],
    ["a DER CA", { ca: new X509Certificate(root.cert).raw }, /^peer-tls-ca ca: it is not PEM text/],
    [
      "a DER key",
      { key: key.export({ type: "sec1", format: "der" }) },
      /^peer-tls-key key: it is not PEM text.*openssl pkey/,
    ],
    // Node cannot write PKCS #12. This is how such a file begins.
    [
      "PKCS #12",
      { cert: Buffer.from("3082041a020103308203d006092a864886f70d010701", "hex") },
      /it is not PEM text.*openssl pkcs12/,
    ],
  ];
  for (const [what, files, message] of cases)
    test(what, () => assert.throws(() => load(files), { name: "ConfigError", message }));

  test("but a worker that does not listen with them starts with a warning", () => {
    for (const flags of [apiFlags, peerFlags])
      assert.match(load(glued, flags, "worker").warnings.join(), /joins two PEM blocks/);
    assert.throws(
      () => load(glued, { ...apiFlags, metricsListen: "127.0.0.1:7119" }, "worker"),
      /joins two PEM blocks/,
    );
  });
});

describe("a relative path in the config file", () => {
  const config = { apiTlsCert: "api.pem", apiTlsKey: "api.key" };
  const files = { "api.pem": good.cert, "api.key": good.key };
  const loadFrom = (path: string, flags = {}) =>
    loadSettings({ flags: { config: path, ...flags }, environment: {} });

  test("is found beside the config file, unlike one in a flag", (t) => {
    const made = configFolder(t, config, files);
    for (const path of [made.config, relative(".", made.config)])
      assert.equal(loadFrom(path).apiTls?.cert, good.cert);
    assert.throws(
      () => loadFrom(made.config, { apiTlsCert: "api.pem" }),
      /api-tls-cert api.pem: no such file/,
    );
  });

  test("is still found in the working directory, which wins with a warning", (t) => {
    const before = process.cwd();
    t.after(() => process.chdir(before));
    process.chdir(configFolder(t, {}, files).folder);
    const made = configFolder(t, config);
    assert.deepEqual(
      [loadFrom(made.config).apiTls?.cert, loadFrom(made.config).warnings],
      [good.cert, []],
    );
    made.write({ "api.pem": other.cert });
    assert.equal(loadFrom(made.config).apiTls?.cert, good.cert);
    assert.match(
      loadFrom(made.config).warnings.join(),
      /^apiTlsCert is read from .*: give an absolute path$/,
    );
  });

  test("is reported with both places if it is in neither", (t) => {
    const made = configFolder(t, config);
    assert.throws(
      () => loadFrom(made.config),
      ({ message }: Error) =>
        message.includes("in the working directory") &&
        message.includes(join(made.folder, "api.pem")),
    );
  });
});
