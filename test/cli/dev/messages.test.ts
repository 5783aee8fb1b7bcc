import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";
import { directCommand, invocationOf } from "../../../cli/dev/invocation.ts";
import { layoutOf } from "../../../cli/dev/layout.ts";
import { lastCause, lastProblems } from "../../../cli/dev/logs.ts";
import { banner } from "../../../cli/dev/messages.ts";
import { temporalSpec } from "../../../cli/dev/processes.ts";
import type { ClusterView } from "../../../cli/dev/view.ts";
import { launcher } from "../../../cli/package-root.ts";
import { noTelemetry } from "../../../scripts/tools.mjs";
import { temporaryFolder } from "../../support/dev-process.ts";

const installed = { env: {}, script: "/usr/bin/epoxy" };

test("messages name the command that the user typed", () => {
  const npm = (event: string, name = "epoxy") => ({
    npm_command: "run",
    npm_lifecycle_event: event,
    npm_package_name: name,
  });
  const checkout = { script: launcher };
  const cases = [
    ["dev", { ...checkout, env: npm("start") }, "npm start -- --port N"],
    ["dev", { ...checkout, env: npm("dev") }, "npm run dev -- --port N"],
    ["demo", { ...checkout, env: npm("demo") }, "npm run demo -- --port N"],
    ["dev", { ...checkout, env: {} }, `${directCommand} dev --port N`],
    ["dev", installed, "epoxy dev --port N"],
    ["dev", { ...installed, env: npm("start", "shop") }, `${directCommand} dev --port N`],
  ] as const;
  for (const [command, launch, expected] of cases)
    assert.equal(invocationOf(command, launch).withOptions("--port N"), expected);
});

test("the suggested commands fit the port and TLS, and write only at voters", () => {
  const datacenters = ["active", "active", "learning"].map((status, i) => ({
    id: i + 1,
    name: `dc-${i + 1}`,
    status,
    api: `https://127.0.0.1:81${i + 1}0`,
    store: "redis://",
    redis: "redis://",
  }));
  const view = {
    datacenters,
    temporal: { ui: "" },
    console: "https://127.0.0.1:8110/",
    ca: "/my data/ca.pem",
  } as unknown as ClusterView;
  const text = banner(
    { view, port: 8_100, folder: "/my data", isTemporary: false, regions: null },
    invocationOf("dev", installed),
  );
  assert.deepEqual(text.split("\n").slice(0, 7), [
    "Console: https://127.0.0.1:8110/",
    "",
    "Try in another terminal:",
    "  NODE_EXTRA_CA_CERTS='/my data/ca.pem' epoxy --api https://127.0.0.1:8110 put greeting hello",
    "  NODE_EXTRA_CA_CERTS='/my data/ca.pem' epoxy --api https://127.0.0.1:8120 get greeting",
    "  NODE_EXTRA_CA_CERTS='/my data/ca.pem' epoxy --api https://127.0.0.1:8130,https://127.0.0.1:8110 get greeting --max-age 1s --read-from-learners",
    "",
  ]);
  assert.match(text, / epoxy dev stop dc-2 --port 8100\n/);
  assert.doesNotMatch(text, /deleted on exit/);
});

describe("the cause of a failed start", () => {
  test("is the end of Temporal's last error", () => {
    const chain = "could not build arguments: ".repeat(80);
    const cause = lastCause(
      `level=ERROR msg="first"\nlevel=ERROR msg="failed starting server: ${chain}requires cgo or $USER set"`,
    );
    assert.match(
      cause,
      /^\n {2}\| level=ERROR msg="failed starting server: .* … .*requires cgo or \$USER set"$/,
    );
    assert.ok(cause.length < 450);
  });

  test("has no stack trace, and is the last line if no error is recognized", () => {
    assert.equal(
      lastCause('{"level":30,"msg":"up"}\nTypeError: no\n    at f (a.js:1:1)\n\nNode.js v20.20.0'),
      "\n  | TypeError: no",
    );
    assert.equal(lastCause("loading\nout of luck"), "\n  | out of luck");
    assert.equal(lastCause(""), "");
  });

  test("is the last problem of each log if no process died", (t) => {
    const logs = temporaryFolder(t);
    const warning = (msg: string) =>
      JSON.stringify({ level: 40, msg, error: { message: "refused" } });
    writeFileSync(
      join(logs, "dc-1-worker.log"),
      `${warning("older")}\n${warning("no Temporal")}\n{"level":30,"msg":"waiting"}\n`,
    );
    writeFileSync(
      join(logs, "dc-1-redis.log"),
      "7:M 26 Dec 2026 03:00:00.000 * Ready to accept connections\n",
    );
    assert.equal(lastProblems(logs), "\n  | dc-1-worker: warn: no Temporal (refused)");
  });
});

test("Temporal gets a USER and a HOME if the environment has none", () => {
  const layout = layoutOf({ datacenters: 1, learners: 0, servers: 1, port: 7_100 }, "/data");
  const envOf = (env: NodeJS.ProcessEnv) =>
    temporalSpec({ temporal: "true", epoxy: "" }, layout, env).env;
  assert.deepEqual(envOf({}), { ...noTelemetry, USER: "epoxy", HOME: "/data" });
  assert.deepEqual(envOf({ USER: "ada", HOME: "/ada" }), {
    ...noTelemetry,
    USER: "ada",
    HOME: "/ada",
  });
});
