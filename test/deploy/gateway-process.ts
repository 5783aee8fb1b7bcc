/**
 * Runs the Consul gateway with the arguments and variables of a deployment, in front of a cluster
 * with tokens and TLS.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { Agent, fetch } from "undici";
import { portIsTaken } from "../../cli/dev/processes.ts";
import { launcher } from "../../cli/package-root.ts";
import { live } from "../../server/access/live.ts";
import { Secret } from "../../server/access/secret.ts";
import { runCli } from "../cli/api-stub.ts";
import { temporaryFolder } from "../support/dev-process.ts";
import { killAtExit } from "../support/leftovers.ts";
import { freePort } from "../support/ports.ts";
import { servedCluster } from "../support/served-cluster.ts";
import { until } from "../support/wait.ts";

type Deployed = {
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly isMutual: boolean;
  /** The arguments of an `epoxy` command that must succeed. */
  readonly healthCheck?: readonly string[];
};

/** Only the addresses and the folder of the secrets are replaced. */
export async function assertGatewayServes(t: TestContext, deployed: Deployed): Promise<void> {
  const out = join(temporaryFolder(t), "secrets");
  assert.equal((await runCli(["secrets", "generate", "--out", out, "paris=127.0.0.1"])).code, 0);
  const read = (name: string) => readFileSync(join(out, "paris", name), "utf8").trim();
  const ca = read("ca.crt");
  const cert = read("tls.crt");
  const key = read("tls.key");
  const tokens = (["write", "read"] as const).map((scope) => ({
    scope,
    token: new Secret(read(`${scope}-token`)),
  }));
  const { places } = await servedCluster(
    t,
    { tokens },
    undefined,
    live({ cert, key: new Secret(key), ca: deployed.isMutual ? ca : null }),
  );
  const port = await freePort();
  const local = JSON.stringify(deployed)
    .replaceAll(/\/etc\/epoxy\/secrets?/g, join(out, "paris"))
    .replaceAll(/[\d.]+:8501/g, `127.0.0.1:${port}`)
    .replaceAll(/https:\/\/[\w.]+:7110/g, places[0].apiUrl);
  const { args, env, healthCheck } = JSON.parse(local) as Deployed;

  const child = spawn(process.execPath, [launcher, ...args], {
    env,
    stdio: ["ignore", "ignore", "pipe"],
  });
  killAtExit(child);
  t.after(() => child.kill("SIGKILL"));
  let log = "";
  child.stderr.on("data", (chunk) => (log += chunk));
  await until("the gateway listens", async () => child.exitCode !== null || portIsTaken(port));
  assert.equal(child.exitCode, null, log);

  async function statusOf(
    path: string,
    token: string | null,
    { hasCertificate = deployed.isMutual, method = "GET" } = {},
  ) {
    const dispatcher = new Agent({ connect: hasCertificate ? { ca, cert, key } : { ca } });
    const headers = token === null ? {} : { authorization: `Bearer ${read(token)}` };
    const response = await fetch(`https://127.0.0.1:${port}${path}`, {
      dispatcher,
      method,
      headers,
    });
    await response.text().finally(() => dispatcher.close());
    return response.status;
  }
  assert.equal(await statusOf("/healthz", null, { hasCertificate: false }), 200);
  assert.equal(await statusOf("/v1/kv/greeting", "write-token", { method: "PUT" }), 200, log);
  assert.equal(await statusOf("/v1/kv/greeting", null), 403);
  assert.equal(
    await statusOf("/v1/kv/greeting", "read-token", { hasCertificate: false }),
    deployed.isMutual ? 401 : 200,
  );
  assert.equal(await statusOf("/metrics", "read-token"), 200);
  if (healthCheck !== undefined) {
    const { code, stdout } = await runCli(healthCheck, { env });
    assert.equal(code, 0, stdout);
  }
  child.kill("SIGTERM");
  assert.deepEqual(await once(child, "exit"), [0, null], log);
}
