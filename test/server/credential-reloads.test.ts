/** Reloads of the credentials for Temporal, and of secrets that were appended to a file. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createSecureServer } from "node:http2";
import { join } from "node:path";
import { test } from "node:test";
import { newSecret } from "../../cli/secrets/folder.ts";
import { createCa, issue } from "../../cli/secrets/x509.ts";
import { temporalValidity } from "../../server/access/validity.ts";
import { temporalSettings } from "../../server/components.ts";
import { followSettings } from "../../server/settings/follow.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import { readTemporalTls } from "../../server/temporal/certificates.ts";
import { createTemporal } from "../../server/temporal/client.ts";
import { configFolder, expired, loopback } from "../support/certificates.ts";
import { followVolume } from "../support/secret-volume.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";
import { fakeReplica, silentLog as log } from "./fake-replica.ts";

const ca = await createCa("ca");
const clientFiles = (subject: string, validity = {}) =>
  issue(ca, [], { subject, usedBy: ["client"], ...validity });

function followTemporal(t, first, { address = "127.0.0.1:1", pollMs = 3_600_000 } = {}) {
  const { folder, write } = configFolder(t, {}, { ...first, ca: ca.cert, profile: "[profile]\n" });
  const before = process.env;
  process.env = {
    ...before,
    TEMPORAL_CONFIG_FILE: join(folder, "profile"),
    TEMPORAL_TLS_CLIENT_CERT_PATH: join(folder, "cert"),
    TEMPORAL_TLS_CLIENT_KEY_PATH: join(folder, "key"),
    TEMPORAL_TLS_SERVER_CA_CERT_PATH: join(folder, "ca"),
  };
  const stop = new AbortController();
  t.after(() => {
    stop.abort();
    process.env = before;
  });
  const again = () => loadSettings({ flags: { temporal: address }, environment: {} });
  const settings = again();
  const temporalTls = () => readTemporalTls(readFileSync);
  const live = followSettings({ settings, again, temporalTls, log, pollMs, signal: stop.signal });
  const reload = (files) => {
    write(files);
    process.emit("SIGHUP");
    return live.settingsProblems();
  };
  return { live, write, reload, settings: temporalSettings(settings, live) };
}

/**
 * Temporal's dev server has no TLS. This one records the client certificate of each call, and
 * responds with an empty message.
 */
async function recordingTemporal(t) {
  const seen = new Set<string>();
  const tls = { ...(await issue(ca, loopback)), ca: ca.cert, requestCert: true };
  const server = createSecureServer(tls).on("stream", (stream, headers) => {
    const { subject } = stream.session.socket.getPeerCertificate();
    seen.add(`${headers[":path"].split("/").at(-1)} ${subject.CN}`);
    stream.on("error", () => undefined).resume();
    const head = { ":status": 200, "content-type": "application/grpc" };
    // No workflow exists, which is gRPC's status 5.
    if (headers[":path"].endsWith("/DescribeWorkflowExecution"))
      return stream.respond({ ...head, "grpc-status": "5" }, { endStream: true });
    stream.respond(head, { waitForTrailers: true });
    stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
    // Keeps the worker's polls from spinning.
    setTimeout(() => stream.destroyed || stream.end(Buffer.alloc(5)), 50);
  });
  server.on("session", (session) => session.unref());
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  t.after(() => void server.close());
  return { seen, address: `localhost:${server.address().port}` };
}

test("a server presents its renewed certificate to Temporal, and a call in flight completes", async (t) => {
  const { seen, address } = await recordingTemporal(t);
  const { settings, reload } = followTemporal(t, await clientFiles("first"), { address });
  const temporal = createTemporal({ settings, self: () => 1, clusterId: () => "c", log });
  t.after(temporal.close);
  // It makes several calls, one after the other.
  const inFlight = temporal.ensureWorkflows({ self: 1, members: { coordinator: 2, removed: [3] } });
  assert.deepEqual(await reload(await clientFiles("second")), []);
  await Promise.all([inFlight, temporal.workflows.abortLearning({ learnId: "a" })]);
  assert.ok(seen.has("TerminateWorkflowExecution first"), [...seen].join());
  assert.ok(seen.has("SignalWorkflowExecution second"), [...seen].join());
});

test("a worker presents its renewed certificate to Temporal without a signal", async (t) => {
  const { startWorker } = await import("../../server/temporal/worker.ts");
  const { seen, address } = await recordingTemporal(t);
  const { settings, write } = followTemporal(t, await clientFiles("first"), {
    address,
    pollMs: 20,
  });
  const stop = new AbortController();
  const deps = { settings, replica: fakeReplica(), log, shutdownGraceMs: hangTimeoutMs };
  const worker = startWorker({ ...deps, signal: stop.signal });
  const polls = (name) =>
    eventually(`it polls as ${name}`, hangTimeoutMs, () =>
      ["PollActivityTaskQueue", "DescribeNamespace"].every((call) => seen.has(`${call} ${name}`)),
    );
  try {
    await polls("first");
    write(await clientFiles("second"));
    await polls("second");
  } finally {
    stop.abort();
    await worker;
  }
});

test("unusable TLS files for Temporal are refused, and the metrics show the certificate in use", async (t) => {
  const { live, reload } = followTemporal(t, await clientFiles("first", { days: 10 }));
  const daysLeft = () =>
    temporalValidity(live.temporalTls.now()).map(({ certificate, notAfterMs }) => [
      certificate,
      Math.round((notAfterMs - Date.now()) / 86_400_000),
    ]);
  const renewed = await clientFiles("second", { days: 20 });
  for (const [files, reason] of [
    [{ cert: renewed.cert }, /refused: .*Temporal.*the key is not/],
    [{ cert: "" }, /no certificate in PEM form/],
    [await clientFiles("old", expired), /has expired/],
    [{ ...renewed, ca: "" }, /the CA file has no certificate/],
  ]) {
    assert.match((await reload(files)).join(), reason);
    assert.deepEqual(daysLeft(), [["temporal", 10]]);
  }
  assert.deepEqual(await reload({ ca: ca.cert }), []);
  assert.deepEqual(daysLeft(), [["temporal", 20]]);
});

test("a process starts with an expired certificate for Temporal, which blocks no reload", async (t) => {
  const { live, reload } = followTemporal(t, await clientFiles("old", expired));
  assert.ok(temporalValidity(live.temporalTls.now())[0].notAfterMs < Date.now());
  assert.deepEqual(await reload({}), []);
  assert.deepEqual(await reload(await clientFiles("new")), []);
  assert.equal(live.temporalTls.now().fault, null);
});

test("a reload keeps Temporal's API key if the new one cannot be sent", async (t) => {
  const { live, reload, logged } = followVolume(t, { TEMPORAL_API_KEY_FILE: "first" });
  assert.match((await reload({ TEMPORAL_API_KEY_FILE: "hidden\u200b" })).join(), /printable ASCII/);
  assert.equal(live.temporalApiKey.now().reveal(), "first");
  assert.doesNotMatch(logged(), /hidden/);
});

test("an API key that was unusable at startup is a warning, and blocks no other change", async (t) => {
  const files = { TEMPORAL_API_KEY_FILE: "key\u200b", EPOXY_READ_TOKEN_FILE: newSecret() };
  const { settings, reload } = followVolume(t, files);
  assert.match(settings.warnings.join(), /printable ASCII/);
  assert.deepEqual(await reload({ EPOXY_READ_TOKEN_FILE: newSecret() }), []);
});

for (const file of ["EPOXY_ADMIN_TOKEN_FILE", "EPOXY_PEER_SECRET_FILE"])
  test(`a secret that was appended to the only line of ${file} revokes nothing`, async (t) => {
    const [old, added] = [newSecret(), newSecret()];
    const { live, reload, logged } = followVolume(t, { [file]: old });
    const secrets = () =>
      [...live.tokens.now().map(({ token }) => token), ...live.peerSecrets.now()].map((each) =>
        each.reveal(),
      );
    assert.match((await reload({ [file]: `${old}${added}\n` })).join(), /no final newline/);
    assert.deepEqual(secrets(), [old]);
    assert.ok(!logged().includes(old));
    assert.deepEqual(await reload({ [file]: `${old}\n${added}\n` }), []);
    assert.deepEqual(secrets(), [old, added]);
    assert.deepEqual(await reload({ [file]: newSecret() + newSecret() }), []);
  });
