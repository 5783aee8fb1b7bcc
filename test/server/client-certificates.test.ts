/**
 * An API that requires client certificates, and every way in which Epoxy's own code presents one.
 */
import assert from "node:assert/strict";
import { createPrivateKey } from "node:crypto";
import { once } from "node:events";
import { Agent, type AgentOptions, get } from "node:https";
import { text } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { createCa, issue } from "../../cli/secrets/x509.ts";
import { createClient } from "../../epoxy-client/src/client.ts";
import { buildApp } from "../../server/app.ts";
import { buildWorkerApp } from "../../server/worker-app.ts";
import { runCli } from "../cli/api-stub.ts";
import { expired, intermediateCa, loopback } from "../support/certificates.ts";
import { steadyClient } from "../support/clients.ts";
import { followVolume, secretVolume } from "../support/secret-volume.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { fakeDeps } from "./fake-replica.ts";

const serverCa = await createCa("servers");
const clientCa = await createCa("clients");
const otherCa = await createCa("others");
const server = await issue(serverCa, loopback, { usedBy: ["server"] });
const asClient = { subject: "orders", usedBy: ["client"] } as const;
const own = await issue(clientCa, [], asClient);
const passphrase = "a passphrase";
const encrypted = createPrivateKey(own.key)
  .export({ type: "pkcs8", format: "pem", cipher: "aes-256-cbc", passphrase })
  .toString();

const follow = (t: TestContext) =>
  followVolume(t, {
    EPOXY_API_TLS_CERT: server.cert,
    EPOXY_API_TLS_KEY: server.key,
    EPOXY_API_TLS_CA: clientCa.cert,
  });

async function serve(t: TestContext, build = buildApp) {
  const volume = follow(t);
  const app = build(fakeDeps(), volume.live.apiTls);
  t.after(() => app.close());
  return { ...volume, url: await app.listen({ host: "127.0.0.1", port: 0 }) };
}

async function send(url: string, given: AgentOptions | Agent = {}): Promise<string> {
  const agent = given instanceof Agent ? given : new Agent({ ca: serverCa.cert, ...given });
  const [response] = await once(get(url, { agent }), "response");
  return `${response.statusCode} ${await text(response)}`;
}

for (const [port, build] of Object.entries({
  "the API": buildApp,
  "a worker's port": buildWorkerApp,
}))
  test(`${port} serves only probes without a valid certificate, and says what is wrong`, async (t) => {
    const { url, live, logged } = await serve(t, build);
    assert.deepEqual([await live.settingsProblems(), logged()], [[], ""]);
    assert.match(await send(`${url}/metrics`, own), /^200/);
    for (const path of ["/healthz", "/readyz", "/readyz?exclude=joining"])
      assert.match(await send(url + path), /^200/);
    for (const path of [
      "/metrics",
      "/",
      "/v1/kv/a",
      "/v1/kv/healthz",
      "/healthz/a",
      "/metrics?/healthz",
      "/%zz",
    ])
      assert.match(
        await send(url + path),
        /^401 .*"unauthenticated".*need a certificate from the CA in api-tls-ca/,
        path,
      );
    const refusals = {
      UNABLE_TO_VERIFY_LEAF_SIGNATURE: await issue(otherCa, [], asClient),
      CERT_HAS_EXPIRED: await issue(clientCa, [], { ...asClient, ...expired }),
      INVALID_PURPOSE: await issue(clientCa, loopback, { usedBy: ["server"] }),
    };
    for (const [code, certificate] of Object.entries(refusals))
      assert.match(
        await send(`${url}/metrics`, certificate),
        new RegExp(`^401 .*${code}.*api-tls-ca`),
      );
  });

test("a request without a certificate is in the audit log", async (t) => {
  const lines = [];
  const { url } = await serve(t, (deps, tls) =>
    buildApp({ ...deps, auditLog: (line) => lines.push(line) }, tls),
  );
  await send(`${url}/v1/kv/a`);
  assert.deepEqual(
    lines.map(({ address, outcome, error }) => [address, outcome, error]),
    [["127.0.0.1", "denied", "untrustedCertificate"]],
  );
});

test("a probe does not make its connection trusted", async (t) => {
  const { url } = await serve(t);
  const agent = new Agent({ ca: serverCa.cert, keepAlive: true, maxSockets: 1 });
  t.after(() => agent.destroy());
  assert.match(await send(`${url}/healthz`, agent), /^200/);
  assert.match(await send(`${url}/metrics`, agent), /^401/);
});

test("the clients' CA is rotated by reloads, and a file that would lock every client out is refused", async (t) => {
  const { url, reload } = await serve(t);
  const next = await issue(otherCa, [], asClient);
  const statuses = () =>
    Promise.all([own, next].map(async (each) => (await send(`${url}/metrics`, each)).slice(0, 3)));
  const outdated = await issue(
    otherCa,
    [],
    { subject: otherCa.name, isCa: true, ...expired },
    otherCa,
  );
  const broken: [string, RegExp][] = [
    ["", /api-tls-ca .* has no certificate/],
    [
      (await intermediateCa(clientCa, "issuing")).cert,
      /api-tls-ca .* has no root CA: add the root CA "CN=clients"/,
    ],
    [outdated.cert, /the root CA "CN=others" in api-tls-ca .* has expired/],
  ];
  for (const [ca, reason] of broken)
    assert.match((await reload({ EPOXY_API_TLS_CA: ca })).join(), reason);
  assert.deepEqual(await statuses(), ["200", "401"]);
  assert.deepEqual(
    [await reload({ EPOXY_API_TLS_CA: clientCa.cert + otherCa.cert }), await statuses()],
    [[], ["200", "200"]],
  );
  assert.deepEqual(
    [await reload({ EPOXY_API_TLS_CA: otherCa.cert }), await statuses()],
    [[], ["401", "200"]],
  );
});

test("the client presents a certificate, and still needs its token", async (t) => {
  const { places } = await servedCluster(t, {}, undefined, follow(t).live.apiTls);
  const connect = (options: object) => {
    const client = steadyClient({
      endpoints: [places[0].apiUrl],
      ca: serverCa.cert,
      token: adminToken,
      ...options,
    });
    t.after(() => client.close());
    return client;
  };
  await connect(own).put("a", "1");
  assert.equal(
    (await connect({ cert: own.cert, key: encrypted, passphrase }).get("a"))?.version,
    1,
  );
  await assert.rejects(connect({}).put("a", "2"), {
    name: "NothingHappened",
    status: 401,
    message: /api-tls-ca/,
    details: { reason: "clientCertificate" },
  });
  await assert.rejects(connect({ ...own, token: null }).get("a"), {
    status: 401,
    message: /a token is needed/,
  });
});

test("createClient refuses a certificate that it cannot use", () => {
  const create = (options: object) => () =>
    createClient({ endpoints: ["https://127.0.0.1:1"], ...options });
  assert.throws(create({ cert: own.cert }), {
    name: "TypeError",
    message: /needs both cert and key/,
  });
  for (const options of [
    { cert: "tls.crt", key: "tls.key" },
    { key: server.key },
    { key: encrypted },
    { key: encrypted, passphrase: "wrong" },
  ])
    assert.throws(create({ ...own, ...options }), {
      name: "TypeError",
      message: /cannot use cert and key/,
    });
});

test("the commands present a certificate to every datacenter", async (t) => {
  const { places } = await servedCluster(t, {}, undefined, follow(t).live.apiTls);
  const files = {
    EPOXY_CA_FILE: `\ufeff${serverCa.cert}`,
    EPOXY_CERT_FILE: own.cert,
    EPOXY_KEY_FILE: encrypted,
    other: server.key,
  };
  const paths = secretVolume(t, {
    ...files,
    EPOXY_KEY_PASSPHRASE_FILE: `${passphrase}\r\n`,
  }).environment;
  const env = {
    ...paths,
    EPOXY_TOKEN: adminToken,
    EPOXY_API: places.map(({ apiUrl }) => apiUrl).join(),
  };
  const epoxy = (args: string[], change: Record<string, string> = {}) =>
    runCli(args, { env: { ...env, ...change } });
  for (const args of [
    ["put", "a", "1"],
    ["list"],
    ["backup", `${paths["other"]}.backup`],
    ["health", "--live"],
    ["status"],
    ["doctor"],
  ]) {
    const { code, stdout, stderr } = await epoxy(args);
    assert.doesNotMatch(stdout + stderr, /certificate|refuses/, args[0]);
    // These two also judge timing.
    if (args[0] === "status" || args[0] === "doctor") assert.match(stdout, /dc-3/);
    else assert.equal(code, 0, stderr);
  }
  const without = { EPOXY_CERT_FILE: "", EPOXY_KEY_FILE: "" };
  const flags = [
    "--cert-file",
    `${paths["EPOXY_CERT_FILE"]}`,
    "--key-file",
    `${paths["EPOXY_KEY_FILE"]}`,
  ];
  assert.equal((await epoxy([...flags, "get", "a"], without)).stdout.trim(), "1");
  assert.equal((await epoxy(["health", "--live"], without)).code, 0);
  for (const args of [["get", "a"], ["backup", `${paths["other"]}.backup`], ["doctor"]]) {
    const { code, stdout, stderr } = await epoxy(args, without);
    assert.notEqual(code, 0);
    assert.match(stdout + stderr, /api-tls-ca.*--cert-file FILE and --key-file FILE/s, args[0]);
  }
  const mistakes: [Record<string, string>, RegExp][] = [
    [{ EPOXY_KEY_FILE: "" }, /needs both --cert-file and --key-file/],
    [
      { EPOXY_KEY_FILE: `${paths["other"]}` },
      /EPOXY_KEY_FILE .*: the key does not fit the certificate of EPOXY_CERT_FILE/,
    ],
    [{ EPOXY_KEY_PASSPHRASE_FILE: "" }, /the key is encrypted: set EPOXY_KEY_PASSPHRASE/],
    [{ EPOXY_CA_FILE: `${paths["other"]}.gone` }, /EPOXY_CA_FILE .*gone: no such file/],
  ];
  for (const [change, says] of mistakes) {
    const { code, stderr } = await epoxy(["get", "a"], change);
    assert.equal(code, 2);
    assert.match(stderr, says);
  }
});
