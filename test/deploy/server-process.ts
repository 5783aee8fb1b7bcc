/** Runs a server with the variables and files of a deployment, as a cluster of one datacenter. */
import assert from "node:assert/strict";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { TestContext } from "node:test";
import { Agent, fetch } from "undici";
import { runCli } from "../cli/api-stub.ts";
import { temporaryFolder } from "../support/dev-process.ts";
import { spawnEpoxy } from "../support/epoxy-process.ts";
import { freePorts } from "../support/ports.ts";
import { startRedis } from "../support/redis.ts";
import { secretVolume } from "../support/secret-volume.ts";
import { until } from "../support/wait.ts";
import { type Manifest, render } from "./chart/helm.ts";

type Texts = Readonly<Record<string, string>>;

/** A stand-in for /etc/epoxy, with the files of `epoxy secrets generate`. */
export async function etcEpoxy(t: TestContext) {
  const folder = temporaryFolder(t);
  const out = join(folder, "generated");
  assert.equal((await runCli(["secrets", "generate", "--out", out, "paris=127.0.0.1"])).code, 0);
  for (const name of ["secret", "secrets"]) symlinkSync(join(out, "paris"), join(folder, name));
  const local = (text: string) => text.replaceAll("/etc/epoxy", folder);
  return {
    folder,
    local: (texts: Texts): Texts => JSON.parse(local(JSON.stringify(texts))),
    read: (name: string) => readFileSync(join(folder, "secrets", name), "utf8").trim(),
    write: (path: string, text: string) => writeFileSync(local(path), local(text)),
  };
}
type Etc = Awaited<ReturnType<typeof etcEpoxy>>;

/** Only /etc/epoxy, the addresses and the store are replaced. */
export async function startDeployed(t: TestContext, etc: Etc, variables: Texts) {
  const redis = await startRedis();
  const [api, peer, temporal] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const url = `https://${api}`;
  const server = spawnEpoxy(["server", "--bootstrap"], {
    env: {
      ...etc.local(variables),
      EPOXY_API_LISTEN: api,
      EPOXY_API_URL: url,
      EPOXY_PEER_LISTEN: peer,
      EPOXY_PEER_URL: `https://${peer}`,
      EPOXY_TEMPORAL: temporal,
      EPOXY_STORE: redis.url,
      EPOXY_STORE_PASSWORD_FILE: undefined,
    },
  });
  const dispatcher = new Agent({ connect: { ca: etc.read("ca.crt") } });
  t.after(async () => {
    await dispatcher.close();
    await server.stop("SIGKILL");
    await redis.stop();
  });
  let logged = "";
  for (const stream of [server.child.stdout, server.child.stderr])
    stream.on("data", (chunk) => (logged += chunk));
  const log = () => logged;

  /** The status of a write. */
  async function put(key: string, token: string): Promise<number> {
    const headers = { authorization: `Bearer ${token}` };
    const options = { dispatcher, method: "PUT", headers, body: "1" };
    const response = await fetch(`${url}/v1/kv/${key}`, options);
    await response.text();
    return response.status;
  }
  await until("the static admin token writes", async () => {
    assert.equal(server.child.exitCode, null, log());
    return (await put("ready", etc.read("admin-token")).catch(() => 0)) === 200;
  });
  return { url, put, log };
}

/** Runs the chart's server. `upgrade` updates the mounted ConfigMap, as the kubelet does. */
export async function startRelease(t: TestContext, values: object, more: Texts = {}) {
  const etc = await etcEpoxy(t);
  const partsOf = (manifests: Manifest[]) => {
    const pod = manifests.find(({ kind }) => kind === "StatefulSet").spec.template;
    const { configMap } = pod.spec.volumes.find(({ name }) => name === "identities");
    const { data } = manifests.find(({ metadata }) => metadata.name === configMap.name);
    for (const { jwksUrl } of JSON.parse(data["epoxy.json"]).tokens)
      assert.match(jwksUrl ?? "https://127.0.0.1:", /^https:\/\/127\.0\.0\.1:/);
    return { pod, files: etc.local(data) };
  };
  const { pod, files } = partsOf(await render(values));
  const { env, volumeMounts } = pod.spec.containers[0];
  const volume = secretVolume(t, files);
  const mount = etc.local(volumeMounts.find(({ name }) => name === "identities"));
  symlinkSync(dirname(volume.environment["epoxy.json"]), mount.mountPath);
  const variables = Object.fromEntries(env.map(({ name, value }) => [name, value]));
  return {
    etc,
    ...(await startDeployed(t, etc, { ...variables, ...more })),
    async upgrade(next: object): Promise<void> {
      const after = partsOf(await render(next));
      assert.deepEqual(after.pod, pod, "the pod would restart");
      volume.update(after.files);
    },
  };
}
