/** Running commands follow the files of their credentials. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { launcher } from "../../cli/package-root.ts";
import { createCa, issue } from "../../cli/secrets/x509.ts";
import { buildApp } from "../../server/app.ts";
import { fakeDeps } from "../server/fake-replica.ts";
import { loopback } from "../support/certificates.ts";
import { spawnEpoxy } from "../support/epoxy-process.ts";
import { identityDeps } from "../support/expiry.ts";
import { startFaultyProxy } from "../support/faulty-proxy.ts";
import { testIssuer } from "../support/issuer.ts";
import { freePort } from "../support/ports.ts";
import { followVolume, secretVolume } from "../support/secret-volume.ts";
import { servedCluster } from "../support/served-cluster.ts";
import { steadyClock } from "../support/steady-clock.ts";
import { formed } from "../support/steady-cluster.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { bytes, set } from "../support/virtual-cluster.ts";
import { eventually, hangTimeoutMs, until } from "../support/wait.ts";

async function credentialsOf(name: string) {
  const ca = await createCa(name);
  const server = await issue(ca, loopback);
  const client = await issue(ca, [], { subject: "jobs", usedBy: ["client"] });
  const token = `the-${name}-write-token`;
  return {
    server: {
      EPOXY_API_TLS_CERT: server.cert,
      EPOXY_API_TLS_KEY: server.key,
      EPOXY_API_TLS_CA: ca.cert,
      EPOXY_WRITE_TOKEN_FILE: token,
    },
    client: {
      EPOXY_CERT_FILE: client.cert,
      EPOXY_KEY_FILE: client.key,
      EPOXY_CA_FILE: ca.cert,
      EPOXY_TOKEN_FILE: token,
    },
  };
}

test("epoxy lock and epoxy watch outlast a rotation of their token, certificate and CA", async (t) => {
  const old = await credentialsOf("old");
  const next = await credentialsOf("new");
  const volume = followVolume(t, old.server);
  const files = secretVolume(t, old.client);
  const cluster = await formed(t, { datacenters: 1 });
  const { replica, store } = cluster.process(1);
  const app = buildApp(
    fakeDeps({
      replica,
      store,
      tokens: volume.live.tokens,
      limits: cluster.limits,
      formats: cluster.formats,
    }),
    volume.live.apiTls,
  );
  t.after(() => {
    app.server.closeAllConnections();
    return app.close();
  });
  const env = {
    ...process.env,
    ...files.environment,
    EPOXY_API: await app.listen({ host: "127.0.0.1", port: 0 }),
  };
  const start = (...args: string[]) => {
    const child = spawn(process.execPath, [launcher, "--timeout", "60", ...args], { env });
    t.after(() => void child.kill("SIGKILL"));
    const running = { child, output: "", closed: once(child, "close") };
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (chunk) => (running.output += chunk));
    return running;
  };
  // The job ends with its standard input, and then runs a command with the variables that
  // `epoxy lock` has set.
  const job =
    'echo began; cat; "$0" "$1" --timeout 60 put progress done --lease "$EPOXY_LOCK_LEASE"';
  const lock = start(
    "lock",
    "--ttl",
    "600",
    "nightly",
    "--",
    "sh",
    "-c",
    job,
    process.execPath,
    launcher,
  );
  const watch = start("watch", "config/");
  const untilWatched = (key: string) =>
    eventually(`${key} is watched`, hangTimeoutMs, async () => {
      await replica.propose({
        commands: [{ kind: "set", key, value: bytes("1") }],
        idempotencyKey: null,
        timeoutMs: hangTimeoutMs,
      });
      return watch.output.includes(key) || watch.child.exitCode !== null;
    });
  await eventually("the job runs", hangTimeoutMs, async () => lock.output.includes("began"));
  await untilWatched("config/before");

  const cas = old.client.EPOXY_CA_FILE + next.client.EPOXY_CA_FILE;
  const tokens = `${old.client.EPOXY_TOKEN_FILE}\n${next.client.EPOXY_TOKEN_FILE}`;
  assert.deepEqual(
    await volume.reload({ EPOXY_API_TLS_CA: cas, EPOXY_WRITE_TOKEN_FILE: tokens }),
    [],
  );
  files.update({ ...next.client, EPOXY_CA_FILE: cas });
  assert.deepEqual(await volume.reload(next.server), []);
  await untilWatched("config/after");
  assert.equal(watch.child.exitCode, null, watch.output);

  lock.child.stdin.end();
  assert.deepEqual(await lock.closed, [0, null], lock.output);
  assert.doesNotMatch(lock.output, /epoxy:/);
  assert.equal(
    (await replica.read("nightly", "linearizable", hangTimeoutMs)).value,
    null,
    "the lock is released",
  );

  // A file that is empty while it is rewritten leaves the last token in use. A change of tokens
  // makes the watch reconnect.
  files.update({ EPOXY_TOKEN_FILE: "" });
  assert.deepEqual(await volume.reload({ EPOXY_WRITE_TOKEN_FILE: tokens }), []);
  await untilWatched("config/last");
  assert.equal(watch.child.exitCode, null, watch.output);
});

test("commands and the gateway outlast the expiry of the JWT in their token file", async (t) => {
  // The tokens expire by the virtual clock, which stands still until this test advances it.
  const { deps, sign } = await identityDeps([{ scope: "admin" }]);
  const [old, next, last] = [await sign(60_000), await sign(3_600_000), await sign(3_600_000)];
  const clock = { ...steadyClock, wallMs: virtualClock.wallMs };
  const { cluster, places } = await servedCluster(t, { ...deps, clock }, { datacenters: 1 });
  const writers = new Set<unknown>();
  const proxy = await startFaultyProxy(t, places[0].apiUrl, {
    onRequest: ({ url, headers }) => url === "/v1/proposals" && writers.add(headers.authorization),
  });
  const files = secretVolume(t, { EPOXY_TOKEN_FILE: old });
  const start = (args: string[], env: object = files.environment) => {
    const running = spawnEpoxy(args, { env: { ...env, EPOXY_API: proxy.url } });
    t.after(() => running.stop("SIGKILL"));
    return running;
  };
  const run = (...args: string[]) => start(["--timeout", "60", ...args]);
  const done = join(dirname(files.environment["EPOXY_TOKEN_FILE"]), "done");
  const job = 'echo began; until test -e "$0"; do sleep 0.1; done';
  const lock = run("lock", "--ttl", "600", "nightly", "--", "sh", "-c", job, done);
  const watch = run("watch", "--json", "config/");
  const stale = start(["watch", "config/"], { EPOXY_TOKEN: old });
  const address = `127.0.0.1:${await freePort()}`;
  start(["consul-gateway", `--listen=${address}`]);
  const atGateway = (token: string) => fetch(`http://${address}/v1/kv/config/b?raw&token=${token}`);
  await until("the job runs", () => lock.output.stdout.includes("began"));
  await eventually("all serve", hangTimeoutMs, async () => {
    await cluster.propose(1, set("config/a", "1"));
    const isWatched = [watch, stale].every(({ output }) => output.stdout.includes("config/a"));
    return isWatched && (await atGateway(next)).status === 404;
  });

  files.update({ EPOXY_TOKEN_FILE: next });
  await virtualClock.sleep(62_000);
  await cluster.propose(1, set("config/b", "2"));
  await until("the watch resumes", () => watch.output.stdout.includes("config/b"));
  assert.doesNotMatch(watch.output.stdout, /"gap"/);
  assert.notEqual(await stale.exited, 0);
  assert.doesNotMatch(stale.output.stdout, /config\/b/);
  assert.match(stale.output.stderr, /If a JWT has expired, get a new one/);
  await until("the gateway reads", async () => (await (await atGateway(next)).text()) === "2");
  assert.equal((await atGateway(await testIssuer().sign({}, { kid: undefined }))).status, 403);

  const isWrite = (request: string) => request.startsWith("POST /v1/proposals");
  proxy.fault = (request) => (isWrite(request) ? "loseResponse" : "none");
  proxy.beforeResponse = (request) => {
    if (!isWrite(request)) return;
    files.update({ EPOXY_TOKEN_FILE: last });
    proxy.fault = () => "none";
  };
  const add = run("add", "counter", "1");
  assert.equal(await add.exited, 0, add.output.stderr);
  assert.deepEqual([...writers], [`Bearer ${next}`, `Bearer ${last}`]);
  const read = (key: string) => cluster.replica(1).read(key, "linearizable", hangTimeoutMs);
  assert.equal((await read("counter")).version, 1);

  files.update({ EPOXY_TOKEN_FILE: await sign(60_000) });
  proxy.beforeResponse = (request) => {
    if (!request.startsWith("GET /v1/backup")) return;
    files.update({ EPOXY_TOKEN_FILE: last });
    return virtualClock.sleep(62_000);
  };
  const backup = run("backup", `${done}.backup`);
  assert.deepEqual([await backup.exited, backup.output.stderr], [0, ""]);
  assert.ok(proxy.seen.includes("POST /v1/backup/confirm"));

  assert.notEqual((await read("nightly")).value, null);
  writeFileSync(done, "");
  assert.equal(await lock.exited, 0, lock.output.stderr);
  assert.equal((await read("nightly")).value, null, "the lock is released");
});
