/** Running commands follow the files of their credentials. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { launcher } from "../../cli/package-root.ts";
import { createCa, issue } from "../../cli/secrets/x509.ts";
import { buildApp } from "../../server/app.ts";
import { fakeDeps } from "../server/fake-replica.ts";
import { loopback } from "../support/certificates.ts";
import { followVolume, secretVolume } from "../support/secret-volume.ts";
import { formed } from "../support/steady-cluster.ts";
import { bytes } from "../support/virtual-cluster.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";

function credentialsOf(name: string) {
  const ca = createCa(name);
  const server = issue(ca, loopback);
  const client = issue(ca, [], { subject: "jobs", usedBy: ["client"] });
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
  const old = credentialsOf("old");
  const next = credentialsOf("new");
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
