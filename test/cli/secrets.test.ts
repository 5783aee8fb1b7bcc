/** `epoxy secrets`: what it writes works, and it never damages what is there. */
import assert from "node:assert/strict";
import { hash, X509Certificate } from "node:crypto";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { createFiles } from "../../cli/secrets/folder.ts";
import { createCa, DAY_MS, issue } from "../../cli/secrets/x509.ts";
import { tryTlsHandshake } from "../../server/access/handshake.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import { tlsFaults } from "../../server/settings/tls.ts";
import { blocksOf, textOf } from "../support/doc-blocks.ts";
import { useSteadyTimeouts } from "../support/steady-server.ts";
import { runCli } from "./api-stub.ts";

function workspace(t: TestContext) {
  useSteadyTimeouts(t);
  const root = mkdtempSync(join(tmpdir(), "epoxy-"));
  t.after(() => rmSync(root, { recursive: true }));
  const out = join(root, "my secrets");
  const read = (name: string) => readFileSync(join(out, name), "utf8");
  const secrets = (line: string, env: Record<string, string> = {}) =>
    runCli(["secrets", ...line.split(" "), "--out", out], { env });
  const succeeds = async (line: string, env: Record<string, string> = {}) => {
    const { code, stdout, stderr } = await secrets(line, env);
    assert.equal(code, 0, stderr);
    return stdout;
  };
  /** Every folder and file, with its content. */
  const snapshot = (): Record<string, string> => {
    const paths = readdirSync(root, { recursive: true, encoding: "utf8" }).map((name) =>
      join(root, name),
    );
    return Object.fromEntries(
      paths.map((path) => [
        path.slice(out.length + 1),
        statSync(path).isFile() ? readFileSync(path, "utf8") : "",
      ]),
    );
  };
  const refuses = async (line: string, says: RegExp, env: Record<string, string> = {}) => {
    const before = snapshot();
    const { code, stderr } = await secrets(line, env);
    assert.match(stderr, says, line);
    assert.notEqual(code, 0);
    assert.deepEqual(snapshot(), before, line);
  };
  const tlsOf = (name: string) => ({
    ca: read(`${name}/ca.crt`),
    cert: read(`${name}/tls.crt`),
    key: read(`${name}/tls.key`),
  });
  return {
    out,
    read,
    succeeds,
    refuses,
    snapshot,
    tlsOf,
    certificateOf: (name: string) => new X509Certificate(read(`${name}/tls.crt`)),
  };
}

test("the commands and the table of SECURITY.md give datacenters that trust each other and their client", async (t) => {
  const { out, read, succeeds, tlsOf } = workspace(t);
  const commands = blocksOf("SECURITY.md").flatMap(
    ({ text }) => /^epoxy secrets (.*)/.exec(text)?.[1] ?? [],
  );
  assert.equal(commands.length, 4);
  for (const command of commands) await succeeds(command.replace(" --out secrets", ""));
  const rows = [...textOf("SECURITY.md").matchAll(/^\| `([\w.-]+)` \| .* \| (`EPOXY_.*) \|$/gm)];
  assert.deepEqual(rows.map(([, file]) => file).sort(), readdirSync(join(out, "paris")).sort());
  for (const name of ["paris", "tokyo", "lima", "oslo"]) {
    const variables = rows.flatMap(([, file = "", names = ""]) =>
      (names.match(/\w+/g) ?? []).map((each) => [each, join(out, name, file)]),
    );
    const flags = {
      apiUrl: `https://epoxy.${name}.example`,
      peerUrl: `https://epoxy.${name}.example:7111`,
      apiTlsCa: join(out, "ca.crt"),
    };
    const settings = loadSettings({ flags, environment: Object.fromEntries(variables) });
    assert.deepEqual([settings.warnings, await tlsFaults(settings)], [[], []]);
    assert.deepEqual(
      [...settings.peerSecrets, ...settings.tokens.map(({ token }) => token)].map((each) =>
        each.reveal(),
      ),
      ["peer-secret", "read-token", "write-token", "admin-token", "metrics-token"].map((file) =>
        read(`paris/${file}`),
      ),
    );
    for (const client of ["paris", "clients/orders"])
      assert.equal(await tryTlsHandshake(tlsOf(name), tlsOf(client)), null);
  }
  assert.deepEqual(await tryTlsHandshake(tlsOf("clients/orders"), tlsOf("paris")), {
    of: "server",
    code: "INVALID_PURPOSE",
  });
});

test("only the owner can read secrets, none repeats by accident, and none is printed", async (t) => {
  const { out, succeeds, snapshot } = workspace(t);
  const printed = (await succeeds("generate paris=a tokyo=b")) + (await succeeds("client orders"));
  assert.ok(
    printed.includes(`kubectl create secret generic epoxy --from-file '${out}/tokyo'`),
    printed,
  );
  const files = Object.entries(snapshot()).filter(([name]) => !name.endsWith(".crt"));
  for (const [name, content] of files)
    assert.equal(statSync(join(out, name)).mode & 0o777, content === "" ? 0o700 : 0o600, name);
  const secrets = new Set(files.flatMap(([, content]) => content || []));
  // Five shared secrets, two store passwords, and the keys of the CA, two datacenters and the
  // client.
  assert.equal(secrets.size, 11);
  for (const secret of secrets) assert.ok(!printed.includes(secret.split("\n")[1] ?? secret));
});

test("a certificate is for its hosts in any spelling, and for the loopback", async (t) => {
  const { succeeds, certificateOf } = workspace(t);
  const command =
    "generate paris=Paris.Example.,*.epoxy.svc,bücher.example,10.1.0.1,[2001:DB8:0::1],fd00:0:0:1:0:0:0:1,1:0:2:3:4:5:6:7,localhost --days 30";
  await succeeds(command);
  const certificate = certificateOf("paris");
  for (const host of ["paris.example", "a.epoxy.svc", "xn--bcher-kva.example", "localhost"])
    assert.ok(certificate.checkHost(host), host);
  for (const address of ["10.1.0.1", "2001:db8::1", "fd00:0:0:1::1", "127.0.0.1"])
    assert.ok(certificate.checkIP(address), address);
  assert.equal(Date.parse(certificate.validTo) - Date.parse(certificate.validFrom), 31 * DAY_MS);
  assert.match(await succeeds(command), /already has paris. Nothing was changed/);
});

test("a later run adds a datacenter with the current secrets, and changes nothing else", async (t) => {
  const { out, read, succeeds, refuses, snapshot } = workspace(t);
  await succeeds("generate paris=a tokyo=b");
  writeFileSync(join(out, "paris/admin-token"), "\ufeffthe-rotated-admin-token\r\n");
  await refuses("generate lima=c", /paris\/admin-token and .*tokyo\/admin-token differ/);
  writeFileSync(join(out, "tokyo/admin-token"), "the-rotated-admin-token\n");
  const before = snapshot();
  assert.match(await succeeds("generate paris=a tokyo=b lima=c"), /Kept .*paris.*Created .*lima/s);
  assert.deepEqual(
    Object.fromEntries(Object.entries(snapshot()).filter(([name]) => !name.startsWith("lima"))),
    before,
  );
  assert.equal(read("lima/admin-token"), "the-rotated-admin-token");
  await refuses(
    "generate oslo=d paris=a,other",
    /is not for other: replace it with `epoxy secrets renew/,
  );
});

test("bad input is refused whole", async (t) => {
  const { refuses } = workspace(t);
  for (const host of [
    "",
    "a,",
    "a:7111",
    "https://a",
    "a/b",
    "10.0.0.256",
    "10.1",
    "*",
    "a.*.b",
    "-a",
    "fe80::1%eth0",
    "a".repeat(64),
  ])
    await refuses(`generate paris=a tokyo=${host}`, /is not a host name or IP address/);
  for (const name of ["", "../a", ".a", "a/b"])
    await refuses(`generate paris=a ${name}=b`, /is not a name/);
  for (const name of ["ca.key", "Clients"]) await refuses(`generate ${name}=b`, /is reserved/);
  await refuses("generate paris=a tokyo", /"tokyo" has no hosts/);
  await refuses("generate paris=a Paris=b", /Paris is given twice/);
  await refuses("generate paris=a --days 0", /--days must be a duration from 1 to 3650 days/);
  for (const line of ["client orders", "renew paris"]) await refuses(line, /has no CA/);
});

test("an incomplete folder never gets a second CA or other secrets", async (t) => {
  const { out, read, succeeds, refuses } = workspace(t);
  await succeeds("generate paris=a");
  mkdirSync(join(out, "tokyo"));
  await refuses("generate tokyo=b", /tokyo exists, but has no tls.crt/);
  const key = read("ca.key");
  writeFileSync(join(out, "ca.key"), (await createCa("other")).key);
  await refuses("generate lima=c", /ca.key is not the key of/);
  rmSync(join(out, "ca.key"));
  await refuses("generate lima=c", /ca.key is missing/);
  writeFileSync(join(out, "ca.key"), key);
  rmSync(join(out, "paris"), { recursive: true });
  await refuses("generate lima=c", /has a CA, but no datacenter/);
});

test("a failed write removes what was written before it", async (t) => {
  const { out, succeeds, snapshot } = workspace(t);
  await succeeds("generate paris=a");
  const before = snapshot();
  assert.throws(
    () => createFiles(out, { "lima/tls.key": "a", extra: "b", "ca.key": "c" }),
    /ca.key cannot be written: file already exists/,
  );
  assert.deepEqual(snapshot(), before);
});

test("renew replaces only the named certificates, never beyond the CA's expiry", async (t) => {
  const { read, succeeds, refuses, snapshot, certificateOf } = workspace(t);
  await succeeds("generate paris=a,10.1.0.1,::1 tokyo=b lima=c --days 1");
  await succeeds("client orders --days 1");
  await refuses("client other orders", /clients\/orders already exists/);
  await refuses("renew paris oslo", /oslo\/tls.crt does not exist/);
  await refuses("renew clients/../paris", /is not a name/);
  await refuses("renew clients/orders=a", /has no hosts/);
  const before = snapshot();
  const { subjectAltName } = certificateOf("paris");
  await succeeds("renew paris tokyo=moved clients/orders --days 3650");
  const changed = Object.entries(snapshot()).flatMap(([name, content]) =>
    before[name] === content ? [] : name,
  );
  assert.deepEqual(changed.sort(), ["clients/orders/tls.crt", "paris/tls.crt", "tokyo/tls.crt"]);
  assert.equal(certificateOf("paris").subjectAltName, subjectAltName);
  assert.equal(
    certificateOf("tokyo").subjectAltName,
    "DNS:moved, DNS:localhost, IP Address:127.0.0.1",
  );
  const marginMs =
    Date.parse(new X509Certificate(read("ca.crt")).validTo) -
    Date.parse(certificateOf("paris").validTo);
  assert.ok(marginMs >= 0 && marginMs <= 1_000, `${marginMs}`);
});

test("the CA's key can have a passphrase", async (t) => {
  const { read, succeeds, refuses } = workspace(t);
  const env = { EPOXY_CA_KEY_PASSPHRASE: "a passphrase" };
  await succeeds("generate paris=a", env);
  assert.match(read("ca.key"), /BEGIN ENCRYPTED PRIVATE KEY/);
  await refuses("renew paris", /the key is encrypted: set EPOXY_CA_KEY_PASSPHRASE/);
  await refuses("renew paris", /cannot be decrypted/, { EPOXY_CA_KEY_PASSPHRASE: "wrong" });
  await succeeds("renew paris", env);
});

test("a certificate names its CA with the bytes that the CAs of earlier releases have", async () => {
  const ca = await createCa("Epoxy CA 1");
  const { raw } = new X509Certificate((await issue(ca, ["localhost"])).cert);
  const utf8String = Buffer.from("\x0c\x0aEpoxy CA 1");
  const keyId = hash("sha1", ca.publicKey.export({ type: "spki", format: "der" }), "buffer");
  assert.deepEqual([raw.includes(utf8String), raw.includes(keyId)], [true, true]);
});
