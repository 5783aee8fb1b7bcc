/**
 * `node --import tsx test/consul/tools/vault.ts [--tokens N]`, in the release step `failover`: two
 * Vault nodes with the guide's settings, on the gateways of two datacenters of a local cluster. The
 * standby takes over after the deletions of N expired tokens, by default 300000. Vault comes from
 * conda-forge.
 */

import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { type TestContext, test } from "node:test";
import { integer } from "../../../cli/context.ts";
import { startCluster } from "../../../cli/dev/cluster.ts";
import { apiUrl, consulUrl } from "../../../cli/dev/layout.ts";
import { createClient } from "../../../epoxy-client/src/client.ts";
import { reportCounts } from "../../../scripts/counts.mjs";
import { readOptions } from "../../../scripts/options.mjs";
import { installPrograms } from "../../../scripts/setup/install-programs.mjs";
import { vault } from "../../../scripts/setup/programs.mjs";
import { createProgress } from "../../../scripts/setup/progress.mjs";
import { setup } from "../../../scripts/setup.mjs";
import { freePorts } from "../../support/ports.ts";
import { eventually, scaled } from "../../support/wait.ts";
import { startGateways } from "./gateways.ts";
import { blockWith, tokenOf } from "./guide.ts";
import { createShell } from "./shell.ts";
import { writeTombstones } from "./write-tombstones.ts";

const CLUSTER_PORT = 19_700;
const LEASES = "vault/sys/expire/id/";

const options = readOptions(import.meta.url, { tokens: { type: "string", default: "300000" } });
const tokens = integer("--tokens", options.tokens, { min: 1, max: 10_000_000 });

await setup();
const progress = createProgress(process.stderr);
const [installed] = await installPrograms({ progress, signal: new AbortController().signal }, [
  vault,
]).finally(progress.end);
assert.ok(installed.path, `Vault is missing. ${vault.how} ${[...installed.failures].join("\n")}`);

async function startVault(t: TestContext, gateway: string, variables = {}) {
  const [port, clusterPort] = await freePorts(2);
  const shell = createShell(t, variables);
  const settings = blockWith("disable_registration", [gateway])
    .replace("https://10.1.0.5:8200", `http://127.0.0.1:${port}`)
    .replace("10.1.0.5:8201", `127.0.0.1:${clusterPort}`);
  assert.doesNotMatch(settings, /10\.1\./);
  const listener = `address = "127.0.0.1:${port}"\ncluster_address = "127.0.0.1:${clusterPort}"\ntls_disable = true`;
  shell.write("vault.hcl", `${settings}\ndisable_mlock = true\nlistener "tcp" {\n${listener}\n}\n`);
  const server = shell.start("exec vault server -config=vault.hcl");
  await server.prints("Vault server started");
  const call = async (path: string, token = "", body?: object) => {
    const request = {
      method: body ? "POST" : "GET",
      headers: { "x-vault-token": token },
      body: JSON.stringify(body),
    };
    const response = await fetch(`http://127.0.0.1:${port}/v1/${path}`, request);
    const text = await response.text();
    assert.ok(response.ok, `${path}: ${response.status} ${text}`);
    return JSON.parse(text || "null");
  };
  const waitFor = (what: string, holds: () => Promise<boolean>) =>
    eventually(what, scaled(300_000), holds, 500).catch(({ message }) =>
      assert.fail(`${message}\n${server.output().slice(-4_000)}`),
    );
  // Vault restores its leases in the background, and seals itself if that fails.
  const isActive = async () =>
    server.output().includes("lease restore complete") && !(await call("sys/health")).standby;
  return {
    ...server,
    call,
    waitFor,
    untilActive: () => waitFor("Vault is active, and has restored its leases", isActive),
  };
}

async function initialize(
  node: Awaited<ReturnType<typeof startVault>>,
): Promise<{ key: string; root: string }> {
  const { keys, root_token: root } = await node.call("sys/init", "", {
    secret_shares: 1,
    secret_threshold: 1,
  });
  await node.call("sys/unseal", "", { key: keys[0] });
  await node.untilActive();
  await node.call("sys/mounts/secret", root, { type: "kv" });
  return { key: keys[0], root };
}

test("Vault stores a secret with the guide's token", async (t) => {
  const node = await startVault(t, (await startGateways(t))[0], {
    CONSUL_HTTP_TOKEN: tokenOf("Vault"),
  });
  const { root } = await initialize(node);
  await node.call("secret/db", root, { password: "first" });
  assert.deepEqual((await node.call("secret/db", root)).data, { password: "first" });
  assert.doesNotMatch(node.output(), /response code: (403|501)/);
  node.kill();
});

test(`a standby in another datacenter takes over after the deletions of ${tokens} tokens`, async (t) => {
  const cluster = await startCluster({
    datacenters: 3,
    port: CLUSTER_PORT,
    consul: true,
    restart: false,
  });
  t.after(() => cluster.stop());
  const [first, second] = cluster.datacenters();
  const client = createClient({ endpoints: [apiUrl(second.place)], timeoutMs: 60_000 });
  t.after(() => client.close());
  const active = await startVault(t, new URL(consulUrl(first.place)).host);
  const { key, root } = await initialize(active);
  const standby = await startVault(t, new URL(consulUrl(second.place)).host);
  await standby.call("sys/unseal", "", { key });
  await standby.waitFor(
    "it finds the active node",
    async () => (await standby.call("sys/leader")).leader_address !== "",
  );
  await standby.call("secret/db", root, { password: "first" });

  // One real token shows which keys an expiry deletes. The others repeat these with other hashes,
  // which is far faster than Vault.
  await active.call("auth/token/create", root, { ttl: "1s" });
  let deleted: string[] = [];
  await active.waitFor("the token has expired", async () => {
    const { entries } = await (
      await fetch(`${apiUrl(first.place)}/v1/kv?prefix=vault/sys/&tombstones=true`)
    ).json();
    deleted = entries.flatMap((entry) =>
      entry.deleted && /[0-9a-f]{40}$/.test(entry.key) ? entry.key : [],
    );
    return deleted.length >= 4 && deleted.some((name) => name.startsWith(LEASES));
  });
  const { auth } = await active.call("auth/token/create", root, { ttl: "24h" });
  for (const name of deleted)
    await writeTombstones(client, tokens, (n) =>
      name.replace(/[0-9a-f]+$/, ({ length }) => hash("sha256", `${n}`).slice(0, length)),
    );

  assert.equal((await active.call("sys/leader")).is_self, true, "the first node has stayed active");
  active.kill();
  await first.kill();
  const tookMs = await standby.untilActive();
  assert.deepEqual((await standby.call("secret/db", auth.client_token)).data, {
    password: "first",
  });
  assert.equal(
    (await standby.call("sys/leases/lookup/auth/token/create/?list=true", root)).data.keys.length,
    1,
  );
  await standby.call("secret/db", root, { password: "second" });
  assert.equal((await standby.call("sys/seal-status")).sealed, false);
  t.diagnostic(
    `Behind ${tokens * deleted.length} tombstones, the standby had restored its leases after ${Math.round(tookMs / 1_000)} s.`,
  );
  reportCounts({ tombstones: tokens * deleted.length });
  standby.kill();
});
