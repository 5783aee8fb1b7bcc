/** How Temporal's address is found, and what a query to it costs the key-value side of a server. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { constants, createServer } from "node:http2";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { Connection } from "@temporalio/client";
import { Secret } from "../../server/access/secret.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import type { Environment } from "../../server/settings/sources.ts";
import { createTemporal } from "../../server/temporal/client.ts";
import {
  connectionSettings,
  describeTemporalError,
  isNoResponse,
  probeNamespace,
} from "../../server/temporal/connection.ts";
import { missingSearchAttributes } from "../../server/temporal/search-attributes.ts";
import { hangTimeoutMs } from "../support/wait.ts";

/**
 * In a process of its own: the test runner has async context itself. Nothing listens there; the
 * call need not come to anything.
 */
const probeScript = `
import { executionAsyncId } from "node:async_hooks";
const { createTemporal } = await import(process.argv[1]);
const settings = { cluster: "test", address: "127.0.0.1:1", namespace: null };
const temporal = createTemporal({ settings, self: () => 1, clusterId: () => "c1", ownTerm: async () => 0, log: console });
const tracked = async () => {
  await null;
  return executionAsyncId() !== 0;
};
const before = await Promise.resolve().then(tracked);
temporal.workflows.beginLearning({}).catch(() => {});
await new Promise((resolve) => setTimeout(resolve, 100));
console.log(JSON.stringify([before, await Promise.resolve().then(tracked)]));
process.exit(0);
`;

test("a query to Temporal leaves promise tracking off, which would slow every promise", () => {
  const temporal = new URL("../../server/temporal/client.ts", import.meta.url).href;
  const out = execFileSync(
    process.execPath,
    ["--import", "tsx", "--input-type=module", "--eval", probeScript, temporal],
    {
      encoding: "utf8",
    },
  );
  assert.deepEqual(JSON.parse(out), [false, false]);
});

test("Epoxy's settings override Temporal's config profile, which overrides the defaults", (t) => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-temporal-"));
  const env = process.env as { TEMPORAL_CONFIG_FILE?: string };
  const before = env.TEMPORAL_CONFIG_FILE;
  t.after(() => {
    if (before === undefined) delete env.TEMPORAL_CONFIG_FILE;
    else env.TEMPORAL_CONFIG_FILE = before;
    rmSync(folder, { recursive: true, force: true });
  });
  const where = (environment: Environment = {}) => {
    const { connection, namespace } = connectionSettings(
      loadSettings({ flags: {}, environment }).temporal,
    );
    return [connection.address, namespace];
  };
  env.TEMPORAL_CONFIG_FILE = join(folder, "temporal.toml");
  writeFileSync(env.TEMPORAL_CONFIG_FILE, "[profile]\n");
  assert.deepEqual(where(), ["127.0.0.1:7233", "default"]);
  writeFileSync(
    env.TEMPORAL_CONFIG_FILE,
    '[profile.default]\naddress = "temporal.example:7233"\nnamespace = "epoxy"\n',
  );
  assert.deepEqual(where(), ["temporal.example:7233", "epoxy"]);
  assert.deepEqual(where({ EPOXY_TEMPORAL: "10.0.0.9:7233" }), ["10.0.0.9:7233", "epoxy"]);
  // Reads and writes need none of it: a server goes on without, and says so.
  writeFileSync(env.TEMPORAL_CONFIG_FILE, "");
  assert.throws(() => where(), /Temporal's own settings .* cannot be read/);
  const errors: string[] = [];
  const log = {
    debug() {},
    info() {},
    warn() {},
    error: (fields: object, message: string) => void errors.push(JSON.stringify(fields) + message),
  };
  const settings = { cluster: "test", address: null, namespace: null };
  createTemporal({
    settings,
    self: () => null,
    clusterId: () => "",
    ownTerm: async () => null,
    log,
  });
  assert.match(errors.join(), /correct Temporal's settings and restart/);
  // The line with the error and those around it may hold the API key.
  writeFileSync(
    env.TEMPORAL_CONFIG_FILE,
    '[profile.default]\napi_key = "hidden"\nnamespace = hidden\n',
  );
  assert.throws(() => where(), {
    message: new RegExp(`: ${env.TEMPORAL_CONFIG_FILE} is not TOML at line 3, column 13$`),
  });
  createTemporal({
    settings,
    self: () => null,
    clusterId: () => "",
    ownTerm: async () => null,
    log,
  });
  assert.match(errors.at(-1) ?? "", /temporal\.toml is not TOML at line 3/);
  assert.doesNotMatch(errors.join(), /hidden/);
});

test("a request that needs Temporal says which one is unreachable, and why: the client may be another datacenter", async (t) => {
  const settings = { cluster: "test", address: "127.0.0.1:1", namespace: null };
  const log = { debug() {}, info() {}, warn() {}, error() {} };
  const temporal = createTemporal({
    settings,
    self: () => 1 as never,
    clusterId: () => "c1",
    ownTerm: async () => 0,
    log,
    timeoutMs: 1,
  });
  t.after(() => temporal.close());
  const { workflows } = temporal;
  const message = /Temporal at 127\.0\.0\.1:1 cannot be reached: .*ECONNREFUSED/;
  await assert.rejects(workflows.beginLearning({ learnId: "a", sources: [] }), {
    code: "notReady",
    message,
  });
  await assert.rejects(workflows.abortLearning({ learnId: "a" }), { code: "notReady", message });
  await assert.rejects(temporal.ensureWorkflows({ self: 1 as never, members: null }), {
    code: "notReady",
    message,
  });
  await assert.rejects(workflows.coordinatorUpdate("removeReplica", { id: 2 }), {
    code: "coordinatorUnreachable",
    message,
  });
});

test("a Temporal that denies listing the search attributes is not mistaken for one without them", async (t) => {
  // The response of a Temporal behind an authorizer, which no dev server has.
  const denies = createServer().on("stream", (stream) =>
    stream.respond(
      {
        ":status": 200,
        "content-type": "application/grpc",
        "grpc-status": "7",
        "grpc-message": "denied",
      },
      { endStream: true },
    ),
  );
  await once(denies.listen(0, "127.0.0.1"), "listening");
  const connection = Connection.lazy({
    address: `127.0.0.1:${(denies.address() as AddressInfo).port}`,
  });
  t.after(() => Promise.all([connection.close(), denies.close()]));
  assert.equal(await missingSearchAttributes(connection, "default"), null);
});

test("a call that Temporal times out may still have taken effect", async (t) => {
  const late = createServer().on("stream", (stream) => stream.close(constants.NGHTTP2_CANCEL));
  await once(late.listen(0, "127.0.0.1"), "listening");
  const connection = Connection.lazy({
    address: `127.0.0.1:${(late.address() as AddressInfo).port}`,
  });
  t.after(() => Promise.all([connection.close(), late.close()]));
  const error = await connection.workflowService
    .updateWorkflowExecution({})
    .catch((thrown: unknown) => thrown);
  assert.ok(isNoResponse(error), String(error));
  assert.equal(describeTemporalError(error, "here"), "Temporal at here does not respond");
});

test("an API key or header that gRPC cannot send is named, but not quoted", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-temporal-"));
  const secret = "hidden\u200b";
  const before = process.env;
  process.env = { TEMPORAL_CONFIG_FILE: join(folder, "temporal.toml") };
  t.after(() => {
    process.env = before;
    rmSync(folder, { recursive: true });
  });
  for (const [name, profile, first, reloaded] of [
    ["API key", "", secret, secret],
    ["API key", "", "valid", secret],
    ["API key", `api_key = "${secret}"`, null, null],
    ["authorization", `grpc_meta = { authorization = "${secret}" }`, null, null],
  ]) {
    writeFileSync(process.env.TEMPORAL_CONFIG_FILE, `[profile.default]\n${profile}\n`);
    let key = first;
    const settings = connectionSettings({
      address: "127.0.0.1:1",
      namespace: null,
      apiKey: { now: () => key && new Secret(key) },
    });
    const connection = Connection.lazy({ ...settings.connection, interceptors: [] });
    key = reloaded;
    const error = await probeNamespace(connection, "default", hangTimeoutMs).finally(() =>
      connection.close(),
    );
    const why = `the ${name} for Temporal has a character that is not printable ASCII: copy it again`;
    assert.equal(error, `Temporal at 127.0.0.1:1 cannot be used: ${why}`);
  }
});

test("the description of an error lacks gRPC's timestamp, so that its repetitions are equal", () => {
  const error = new Error(
    "Last error: read ECONNRESET (2026-01-02T03:04:05.678Z). Resolution note: ",
  );
  assert.equal(
    describeTemporalError(error, "temporal:7233"),
    "Temporal at temporal:7233 cannot be used: Last error: read ECONNRESET",
  );
});
