/**
 * docs/operating/members.md, "If all addresses have changed". Servers and workers run in this
 * process, so that restarts are cheap.
 */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { runServer } from "../../server/run-server.ts";
import { runWorker } from "../../server/run-worker.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import { runCli } from "../cli/api-stub.ts";
import { configFolder } from "../support/certificates.ts";
import { blocksOf } from "../support/doc-blocks.ts";
import { freePorts } from "../support/ports.ts";
import { startRedis } from "../support/redis.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";
import { startTemporal } from "../workflows/support/temporal.ts";

const NAMES = ["paris", "tokyo", "osaka"];

test("a cluster whose addresses have all changed names them, and comes back with peerOverrides", async (t) => {
  const { folder, config, configure } = configFolder(t, {}, {});
  const [temporal, ...stores] = await Promise.all([
    startTemporal(),
    ...NAMES.map(() => startRedis()),
  ]);
  t.after(() => Promise.all([temporal.teardown(), ...stores.map((store) => store.stop())]));
  // Each start adds a listener for SIGHUP.
  process.setMaxListeners(0);
  const addresses = (await freePorts(12)).map((port) => `127.0.0.1:${port}`);
  // Each has three addresses for clients, and then three for peers.
  const old = addresses.slice(0, 6);
  const moved = addresses.slice(6);
  const peerUrlOf = (at, name) => `http://${at[3 + NAMES.indexOf(name)]}`;

  async function whileRunning(at, roles, body): Promise<void> {
    const stop = new AbortController();
    const lifecycle = () => ({ stopping: stop.signal, delay: async () => {} });
    const running = NAMES.flatMap((name, i) => {
      const flags = {
        name,
        config,
        store: stores[i].url,
        temporal: temporal.address,
        apiListen: at[i],
        peerListen: at[3 + i],
      };
      const load = () => loadSettings({ flags, environment: { EPOXY_LOG_LEVEL: "silent" } });
      return roles.map((run) => run(load(), load, lifecycle));
    });
    const epoxy = async (...args) => {
      const { code, stdout, stderr } = await runCli([...args, "--api", `http://${at[0]}`]);
      assert.equal(code, 0, stdout + stderr);
      return stdout;
    };
    await body(epoxy).finally(() => {
      stop.abort();
      return Promise.all(running);
    });
  }
  const untilReadiness = (address, text) =>
    eventually(`${address} reports ${text}`, hangTimeoutMs, async () =>
      (await (await fetch(`http://${address}/readyz`)).text()).includes(text),
    );
  const untilReady = (at) =>
    Promise.all(at.slice(0, 3).map((address) => untilReadiness(address, '"ready":true')));

  await whileRunning(old, [runServer, runWorker], async (epoxy) => {
    await epoxy("init", ...NAMES.map((name) => `${name}=${peerUrlOf(old, name)}`), "--wait");
    await untilReady(old);
    await epoxy("put", "k", "before");
  });
  await whileRunning(moved, [runServer], () =>
    untilReadiness(moved[0], `tokyo (recorded at ${peerUrlOf(old, "tokyo")})`),
  );

  const example = blocksOf("docs/operating/members.md").find(({ text }) =>
    text.includes("peerOverrides"),
  ).text;
  configure(
    JSON.parse(example.replace(/(\w+)=[^"]+/g, (_, name) => `${name}=${peerUrlOf(moved, name)}`)),
  );
  await whileRunning(moved, [runServer, runWorker], async (epoxy) => {
    await untilReady(moved);
    const file = join(folder, "members.json");
    const members = await epoxy("members", "--json");
    writeFileSync(
      file,
      members.replace(/127\.0\.0\.1:\d+/g, (address) => moved[old.indexOf(address)] ?? address),
    );
    await epoxy("members", "set", file, "--wait");
    await eventually("the cluster is healthy", hangTimeoutMs, () =>
      epoxy("status", "--check").then(() => true),
    );
  });

  configure({});
  await whileRunning(moved, [runServer], async (epoxy) => {
    await untilReady(moved);
    assert.match(await epoxy("get", "k"), /^before/);
    await epoxy("put", "k", "after");
  });
});
