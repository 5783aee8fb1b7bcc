/** docs/operating/members.md, "If all addresses have changed". It forms another cluster in the Temporal of the shared one. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { runCli } from "../../cli/api-stub.ts";
import { configFolder } from "../../support/certificates.ts";
import { startNodes } from "../../support/datacenter.ts";
import { blocksOf } from "../../support/doc-blocks.ts";
import { startRedis } from "../../support/redis.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";
import { cluster } from "./cluster.ts";

const NAMES = ["paris", "tokyo", "osaka"];

test("a cluster whose addresses have all changed names them, and comes back with peerOverrides", async (t) => {
  const { folder, config, configure } = configFolder(t, {}, {});
  const stores = await Promise.all(NAMES.map(() => startRedis()));
  t.after(() => Promise.all(stores.map((store) => store.stop())));
  const startAtNewAddress = async (name, i) => {
    const started = await startNodes(cluster, name, ["--store", stores[i].url, "--cluster", "renumbered", "--config", config]);
    t.after(() => started.end());
    return started;
  };
  let nodes = await Promise.all(NAMES.map(startAtNewAddress));
  const epoxy = async (...args) => {
    const { code, stdout, stderr } = await runCli([...args, "--api", nodes[0].apiUrl]);
    assert.equal(code, 0, stdout + stderr);
    return stdout;
  };
  const untilAll = (what, check) => Promise.all(nodes.map((node) => eventually(`${node.name} ${what}`, hangTimeoutMs, () => check(node))));
  const restartWith = async (settings) => {
    configure(settings);
    await Promise.all(nodes.map((node) => node.restart(async () => {})));
    await untilAll("is ready", (node) => node.api.isReady());
  };
  await epoxy("init", ...nodes.map(({ name, peerUrl }) => `${name}=${peerUrl}`), "--wait");
  await epoxy("put", "k", "before");

  const old = nodes;
  await Promise.all(old.map((node) => node.end()));
  nodes = await Promise.all(NAMES.map(startAtNewAddress));
  await eventually("the old address is named", hangTimeoutMs, async () => {
    const reasons = await (await fetch(`${nodes[0].apiUrl}/readyz`)).text();
    return reasons.includes(`tokyo (recorded at ${old[1].peerUrl})`) && reasons.includes("--peer-overrides");
  });

  const nodeOf = (name) => nodes[NAMES.indexOf(name)];
  const example = blocksOf("docs/operating/members.md").find(({ text }) => text.includes("peerOverrides")).text;
  await restartWith(JSON.parse(example.replace(/(\w+)=[^"]+/g, (_, name) => `${name}=${nodeOf(name).peerUrl}`)));
  const file = join(folder, "members.json");
  const moved = new Map(old.flatMap((node) => ["peerUrl", "apiUrl"].map((url) => [node[url], nodeOf(node.name)[url]])));
  writeFileSync(
    file,
    (await epoxy("members", "--json")).replace(/http:[^"]+/g, (url) => moved.get(url) ?? url),
  );
  await epoxy("members", "set", file, "--wait");
  await eventually("the cluster is healthy", hangTimeoutMs, () => epoxy("status", "--check").then(() => true));
  await untilAll("needs no overrides", (node) => node.log().includes("has recorded every address"));

  await restartWith({});
  assert.match(await epoxy("get", "k"), /^before/);
  await epoxy("put", "k", "after");
});
