/**
 * `epoxy start` with real processes and a real Redis. It needs no Temporal, because a worker does
 * not connect before it has joined.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { launcher } from "../../cli/package-root.ts";
import { configFolder } from "../support/certificates.ts";
import { isRunning } from "../support/cluster.ts";
import { fullPipe } from "../support/full-pipe.ts";
import { freePorts } from "../support/ports.ts";
import { startRedis } from "../support/redis.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";
import { runCli } from "./api-stub.ts";

type LogLine = {
  readonly role: string;
  readonly msg: string;
  readonly child?: string;
  readonly childPid?: number;
  readonly error?: string;
  readonly output?: string;
};

async function setUp(t: TestContext, more: object = {}) {
  const [apiListen, peerListen, metricsListen, temporal] = (await freePorts(4)).map(
    (port) => `127.0.0.1:${port}`,
  );
  const folder = configFolder(t, {});
  const socket = join(folder.folder, "redis.sock");
  const settings = {
    name: "paris",
    store: `unix:${socket}`,
    apiListen,
    peerListen,
    metricsListen,
    temporal,
    ...more,
  };
  folder.configure(settings);
  const startStore = async () => {
    const redis = await startRedis({ args: ["--unixsocket", socket] });
    t.after(() => redis.stop());
  };
  const statusOf = (listen: string | undefined, path: string) =>
    fetch(`http://${listen}${path}`).then(
      ({ status }) => status,
      () => 0,
    );
  return {
    startStore,
    settings,
    ...folder,
    server: (path: string) => statusOf(apiListen, path),
    worker: (path: string) => statusOf(metricsListen, path),
  };
}

function start(t: TestContext, ...flags: string[]) {
  // The children inherit this option of Node.js, and print plain text as a crash would.
  const printsText =
    '--import=data:text/javascript,process.connected && console.error("plain text")';
  const child = spawn(process.execPath, [printsText, launcher, "start", ...flags], {
    stdio: ["ignore", "pipe", "pipe"],
  });
  t.after(() => void child.kill("SIGKILL"));
  const lines: string[] = [];
  createInterface({ input: child.stderr }).on("line", (line) => lines.push(line));
  const log = () => lines.map((line) => JSON.parse(line) as LogLine);
  return {
    lines,
    stdout: text(child.stdout),
    log,
    signal: (signal: NodeJS.Signals) => child.kill(signal),
    exitCode: once(child, "close").then(([code]) => code as number | null),
    pidsOf: (role: string) =>
      log().flatMap((line) =>
        line.child === role && line.msg.endsWith("is starting") ? (line.childPid ?? []) : [],
      ),
  };
}

test("epoxy start supervises the server and the worker from startup to shutdown", async (t) => {
  const { startStore, config, server, worker } = await setUp(t);
  const service = start(
    t,
    "--config",
    config,
    "--shutdown-delay-ms",
    "3600000",
    "--audit-log",
    "stdout",
  );
  const health = async (...flags: string[]) =>
    (await runCli(["health", "--config", config, "--timeout", "60", ...flags])).code;
  const untilUp = () =>
    eventually(
      "both serve",
      hangTimeoutMs,
      async () =>
        (await server("/readyz?exclude=joining")) === 200 && (await worker("/healthz")) === 200,
    );

  await t.test(
    "SIGHUP does not kill a child that is loading, and a store that is down leads to a retry",
    async () => {
      await eventually(
        "the children are spawned",
        hangTimeoutMs,
        () => service.pidsOf("worker").length > 0,
      );
      service.signal("SIGHUP");
      const exits = () => service.log().filter(({ msg }) => msg.includes("will be restarted"));
      await eventually(
        "both have failed",
        hangTimeoutMs,
        () => new Set(exits().map(({ child }) => child)).size === 2,
      );
      for (const { error = "" } of exits())
        assert.match(error, /^Redis at unix:.* cannot be reached/);
      assert.equal(await health("--live"), 1);
      await startStore();
      await untilUp();
      await eventually("the server has reported its start", hangTimeoutMs, () =>
        service.log().some(({ msg }) => msg === "epoxy server is up"),
      );
      assert.deepEqual([await health("--live"), await health()], [0, 1]);
      await eventually(
        "it is healthy as a joining datacenter",
        hangTimeoutMs,
        async () => (await health("--allow-joining")) === 0,
      );
    },
  );

  await t.test("a killed worker is replaced, and the server keeps running", async () => {
    const servers = service.pidsOf("server");
    const workers = service.pidsOf("worker");
    process.kill(workers.at(-1) as number, "SIGKILL");
    await eventually(
      "it is restarted",
      hangTimeoutMs,
      () => service.pidsOf("worker").length > workers.length,
    );
    await untilUp();
    assert.deepEqual(service.pidsOf("server"), servers);
  });

  await t.test(
    "SIGTERM starts the shutdown delay, and a second SIGTERM stops both children",
    async () => {
      await server("/v1/backup");
      service.signal("SIGTERM");
      await eventually("it drains", hangTimeoutMs, () =>
        service.log().some(({ msg }) => msg.includes("shutdown delay")),
      );
      // As a service manager does that signals every process. That must not count as a second
      // signal.
      process.kill(service.pidsOf("server").at(-1) as number, "SIGTERM");
      assert.deepEqual(
        [await health("--allow-joining"), await health("--live"), await worker("/healthz")],
        [1, 0, 200],
      );
      service.signal("SIGTERM");
      assert.equal(await service.exitCode, 0, service.lines.join("\n"));
      assert.deepEqual(
        [...service.pidsOf("server"), ...service.pidsOf("worker")].filter(isRunning),
        [],
      );
      assert.ok(
        service.log().some(({ child, output }) => child === "worker" && output === "plain text"),
      );
      assert.deepEqual(
        new Set(service.log().map(({ role }) => role)),
        new Set(["supervisor", "server", "worker"]),
      );
    },
  );

  await t.test("stdout has the audit log and nothing else", async () => {
    const { datacenter, operation } = JSON.parse(await service.stdout);
    assert.deepEqual([datacenter, operation], ["paris", "GET /v1/backup"]);
  });
});

test("SIGHUP reloads both children, and they do not outlive a killed supervisor", async (t) => {
  const { startStore, config, configure, settings, server, worker } = await setUp(t);
  await startStore();
  const service = start(t, "--config", config);
  await eventually(
    "both serve",
    hangTimeoutMs,
    async () => (await server("/healthz")) === 200 && (await worker("/healthz")) === 200,
  );
  // A change of the file causes this warning once, and each SIGHUP repeats it.
  const warnings = (role: string) =>
    service.log().filter((line) => line.role === role && line.msg.includes("only after a restart"))
      .length;
  configure({ ...settings, logLevel: "debug" });
  await eventually(
    "both have seen the change",
    hangTimeoutMs,
    () => warnings("server") === 1 && warnings("worker") === 1,
  );
  service.signal("SIGHUP");
  await eventually(
    "both have reloaded",
    hangTimeoutMs,
    () => warnings("server") === 2 && warnings("worker") === 2,
  );
  service.signal("SIGKILL");
  const children = [...service.pidsOf("server"), ...service.pidsOf("worker")];
  await eventually("the children have exited", hangTimeoutMs, () => !children.some(isRunning));
});

for (const command of ["start", "server"])
  test(`epoxy ${command} takes its config and secrets from pipes and descriptors, and still reloads other files`, async (t) => {
    const { startStore, config, folder, write, settings } = await setUp(t);
    await startStore();
    write({ "write-token": "the-token-at-startup", "peer-secret": "s".repeat(32) });
    const script = `exec 7< <(echo the-token-on-descriptor-7) 8<"$FOLDER/peer-secret"
      EPOXY_ADMIN_TOKEN_FILE=<(echo the-token-from-a-pipe) exec "$0" "$@" --config <(cat "$CONFIG")`;
    const files = {
      EPOXY_READ_TOKEN_FILE: "/dev/fd/7",
      EPOXY_PEER_SECRET_FILE: "/dev/fd/8",
      EPOXY_WRITE_TOKEN_FILE: join(folder, "write-token"),
    };
    const env = { ...process.env, ...files, FOLDER: folder, CONFIG: config };
    const child = spawn("bash", ["-c", script, process.execPath, launcher, command], {
      env,
      stdio: ["ignore", "ignore", "pipe"],
    });
    t.after(() => void child.kill("SIGKILL"));
    let log = "";
    child.stderr.on("data", (chunk) => (log += chunk));
    const untilAccepted = async (token: string) => {
      for (const listen of command === "start"
        ? [settings.apiListen, settings.metricsListen]
        : [settings.apiListen]) {
        const request = () =>
          fetch(`http://${listen}/metrics`, {
            headers: { authorization: `Bearer ${token}` },
          }).catch(() => null);
        await eventually(
          `${listen} accepts ${token}`,
          hangTimeoutMs,
          async () => child.exitCode !== null || (await request())?.status === 200,
        );
        assert.equal(child.exitCode, null, log);
      }
    };
    await untilAccepted("the-token-at-startup");
    write({ "write-token": "the-token-after-it" });
    for (const token of [
      "the-token-after-it",
      "the-token-from-a-pipe",
      "the-token-on-descriptor-7",
    ])
      await untilAccepted(token);
    if (command === "server") return;
    const pids = () =>
      [...log.matchAll(/"child":"server","childPid":(\d+)/g)].map(([, pid]) => Number(pid));
    const count = pids().length;
    process.kill(pids().at(-1) as number, "SIGKILL");
    await eventually("the server is restarted", hangTimeoutMs, () => pids().length > count);
    await untilAccepted("the-token-from-a-pipe");
  });

for (const command of ["start", "server", "worker", "consul-gateway"])
  test(`epoxy ${command} serves, and stops on SIGTERM, while nobody reads its output`, async (t) => {
    const { startStore, config, settings, server, worker } = await setUp(t, { auditLog: "stdout" });
    const isGateway = command === "consul-gateway";
    if (!isGateway) await startStore();
    const flags = isGateway
      ? [
          `--listen=${settings.apiListen}`,
          `--api=http://${settings.peerListen}`,
          "--audit-log=stdout",
        ]
      : ["--config", config];
    const pipe = fullPipe(t);
    const child = spawn(process.execPath, [launcher, command, ...flags], {
      stdio: ["ignore", pipe, pipe],
    });
    t.after(() => void child.kill("SIGKILL"));
    const statusOf = command === "worker" ? worker : server;
    await eventually("it serves", hangTimeoutMs, async () => (await statusOf("/healthz")) !== 0);
    child.kill("SIGTERM");
    await eventually("it has exited", hangTimeoutMs, () => child.exitCode !== null);
    assert.equal(child.exitCode, 0);
  });

test("wrong settings are listed, and nothing is started", async (t) => {
  const service = start(t, "--shutdown-delay-ms", "soon", "--api-listen", "nowhere");
  assert.equal(await service.exitCode, 2);
  assert.match(
    service.lines.join("\n"),
    /^epoxy: 2 settings are wrong:\n {2}- api-listen .*\n {2}- shutdown-delay-ms must be .*"soon"$/,
  );
});

test("a port in use and a wrong identity end the service with the cause, at every log level", async (t) => {
  const { startStore, config, settings } = await setUp(t, { logLevel: "silent" });
  await startStore();
  const taken = createServer().listen(Number(settings.peerListen?.split(":")[1]), "127.0.0.1");
  t.after(() => taken.close());
  await once(taken, "listening");
  // The bootstrap comes before the ports are opened, so it gives the store an identity.
  for (const [flags, cause] of [
    [["--bootstrap"], /^the server cannot start: cannot listen for peers on .*EADDRINUSE/],
    [
      ["--cluster", "other"],
      /cannot start: this Redis holds replica 1 of cluster "default", not of "other"/,
    ],
  ] as const) {
    const service = start(t, "--config", config, ...flags);
    assert.equal(await service.exitCode, 1);
    assert.match(service.log().at(-1)?.msg ?? "", cause);
  }
});

// After an upgrade in place, the running supervisor restarts its children from the new files.
test("a child starts under the supervisor of an earlier release, which passes it no files", async (t) => {
  const child = spawn(
    process.execPath,
    [launcher, "start", "--child", "server", "--config=/no/such/file"],
    {
      stdio: ["ignore", "ignore", "ignore", "ipc"],
    },
  );
  t.after(() => child.kill("SIGKILL"));
  const [{ cause }] = await once(child, "message", { signal: AbortSignal.timeout(hangTimeoutMs) });
  assert.match(cause, /\/no\/such\/file/);
});
