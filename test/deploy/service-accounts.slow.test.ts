/**
 * Follows the pod's steps in docs/operating/identities.md, with real Kubernetes API servers on
 * loopback and the chart's server. No node runs, so the test writes the pod's files itself.
 */
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { promisify } from "node:util";
import { parse } from "yaml";
import { onPath } from "../../scripts/tools.mjs";
import { goClient, installPythonClient, withoutGo, withoutPython } from "../clients/toolchains.ts";
import { temporaryFolder } from "../support/dev-process.ts";
import { blocksOf, checkPrinted, repository, spansOf } from "../support/doc-blocks.ts";
import { killAtExit } from "../support/leftovers.ts";
import { freePorts } from "../support/ports.ts";
import { hangTimeoutMs, until } from "../support/wait.ts";
import { paste, withoutZsh } from "../support/zsh.ts";
import { noHelm } from "./chart/helm.ts";
import { blockWith, PAGE, workstation } from "./identities-guide.ts";
import { findControlPlane } from "./node/programs.ts";
import { startRelease } from "./server-process.ts";

const REGIONS = ["paris", "tokyo", "osaka"];
const adminToken = randomUUID();

/** @returns a function that throws, with the program's log, if the program has exited */
function start(t: TestContext, program: string, cwd: string, flags: object): () => void {
  const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
  const child = spawn(program, args, { cwd, stdio: ["ignore", "ignore", "pipe"] });
  killAtExit(child);
  t.after(() => child.kill("SIGKILL"));
  let log = "";
  child.stderr.on("data", (chunk) => (log = (log + chunk).slice(-2_000)));
  return () => assert.equal(child.exitCode, null, `${program}: ${log}`);
}

/** Each API server has its own signing key and objects. All have the same issuer name. */
async function startClusters(t: TestContext, programs: Record<string, string>, names: string[]) {
  const [client, peer, ...ports] = await freePorts(2 + names.length);
  const folder = temporaryFolder(t);
  const etcd = `http://127.0.0.1:${client}`;
  const checks = [
    start(t, programs.etcd, folder, {
      "listen-client-urls": etcd,
      "advertise-client-urls": etcd,
      "listen-peer-urls": `http://127.0.0.1:${peer}`,
      "initial-advertise-peer-urls": `http://127.0.0.1:${peer}`,
      "initial-cluster": `default=http://127.0.0.1:${peer}`,
    }),
  ];
  writeFileSync(join(folder, "tokens.csv"), `${adminToken},admin,admin,system:masters\n`);
  const clusters = names.map((name, index) => {
    const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2_048 });
    writeFileSync(join(folder, `${name}.key`), privateKey.export({ type: "pkcs1", format: "pem" }));
    checks.push(
      start(t, programs["kube-apiserver"], folder, {
        "etcd-servers": etcd,
        "etcd-prefix": `/${name}`,
        "bind-address": "127.0.0.1",
        "advertise-address": "127.0.0.1",
        // The default reconciler refuses a loopback address.
        "endpoint-reconciler-type": "none",
        "secure-port": ports[index],
        "cert-dir": name,
        "token-auth-file": "tokens.csv",
        "service-cluster-ip-range": "10.96.0.0/24",
        "service-account-issuer": "https://kubernetes.default.svc.cluster.local",
        "service-account-key-file": `${name}.key`,
        "service-account-signing-key-file": `${name}.key`,
      }),
    );
    const server = `https://127.0.0.1:${ports[index]}`;
    const ca = join(folder, name, "apiserver.crt");
    return { name, cluster: { server, "certificate-authority": ca } };
  });
  const kubeconfig = {
    clusters,
    users: [{ name: "admin", user: { token: adminToken } }],
    contexts: names.map((name) => ({ name, context: { cluster: name, user: "admin" } })),
  };
  writeFileSync(join(folder, "kubeconfig"), JSON.stringify(kubeconfig));
  return { KUBECONFIG: join(folder, "kubeconfig"), checks };
}

test("a service account's token from a real Kubernetes API server", {
  skip: noHelm || withoutZsh || (onPath("jq") === null && "jq is missing"),
}, async (t) => {
  if (process.platform !== "linux") return t.skip("needs Linux, as kube-apiserver does");
  const programs = await findControlPlane().catch((error: Error) => error);
  if (programs instanceof Error) return t.skip(`Kubernetes is missing: ${programs.message}`);
  const names = [...REGIONS, "staging"];
  const { KUBECONFIG, checks } = await startClusters(t, programs, names);
  const { cwd, env } = workstation(t, { kubectl: programs.kubectl });
  Object.assign(env, { KUBECONFIG });
  const write = (name: string, text: string) => writeFileSync(join(cwd, name), text);
  const read = (name: string) => readFileSync(join(cwd, name), "utf8");
  const run = async (program: string, args: string[], more = {}) =>
    (await promisify(execFile)(program, args, { cwd, env: { ...env, ...more } })).stdout.trim();
  const kubectl = (context: string, words: string) =>
    run("kubectl", ["--context", context, "--namespace", "shop", ...words.split(" ")]);
  for (const name of names) {
    const isReady = () => {
      for (const check of checks) check();
      return kubectl(name, "get --raw /readyz").then(Boolean, () => false);
    };
    await until(`${name} is ready`, isReady, hangTimeoutMs, 1_000);
  }

  const left = new Set(blocksOf(PAGE).flatMap(({ where, line }) => (where === null ? [] : line)));
  async function follow(part: string): Promise<string> {
    const block = blockWith(part);
    const outputs = await paste(block.text, { cwd, env });
    checkPrinted(block, outputs);
    left.delete(block.line);
    return outputs.join("");
  }
  const values = () => parse(read("epoxy.yaml"), { merge: true });
  write("epoxy.yaml", blockWith("&cart").text);
  await follow("/openid/v1/jwks");
  await follow("openid-configuration");
  const { url, put, upgrade, etc, log } = await startRelease(t, values());
  symlinkSync(join(etc.folder, "secrets"), join(cwd, "secrets"));
  Object.assign(env, { EPOXY_API: url, EPOXY_CA_FILE: "secrets/ca.crt" });
  await follow("create serviceaccount");
  const tokenOf = (context: string, words = "cart --audience epoxy") =>
    kubectl(context, `create token ${words}`);

  await t.test("writes under its prefix, from every region", async () => {
    await follow("create token");
    assert.equal(JSON.parse(await follow("@base64d")).sub, "system:serviceaccount:shop:cart");
    assert.equal(left.size, 0, "every command of the guide has run");
    for (const region of REGIONS) {
      const token = await tokenOf(region);
      assert.deepEqual([await put("carts/a", token), await put("orders/a", token)], [200, 403]);
    }
  });

  await t.test("is refused for another account, audience or cluster", async () => {
    await kubectl("paris", "create serviceaccount blog");
    await kubectl("staging", "create namespace shop");
    await kubectl("staging", "create serviceaccount cart");
    const unknownKey = spansOf(PAGE).find((span) => span.startsWith("no key"));
    for (const [token, reason] of [
      [await tokenOf("paris", "blog --audience epoxy"), "has its subject"],
      [await tokenOf("paris", "cart --audience vault"), "has its audience"],
      [await tokenOf("paris", "cart"), "has its audience"],
      [await tokenOf("staging"), unknownKey],
    ]) {
      const before = log().length;
      assert.equal(await put("carts/a", token), 401);
      await until(`the log says "${reason}"`, () => log().includes(reason, before));
      assert.ok(!log().includes(token.split(".")[2]));
    }
  });

  await t.test("of the guide's pod works in every client", async (t) => {
    write("pod.yaml", blockWith("kind: Pod").text);
    await kubectl("paris", "create --filename pod.yaml");
    const { sources } = parse(read("pod.yaml")).spec.volumes[0].projected;
    const { path, audience, expirationSeconds } = sources[0].serviceAccountToken;
    const request = `--audience ${audience} --duration ${expirationSeconds}s`;
    const bound = "--bound-object-kind Pod --bound-object-name cart";
    mkdirSync(join(cwd, "pod"));
    write(`pod/${path}`, await tokenOf("paris", `cart ${request} ${bound}`));
    write("pod/ca.crt", etc.read("ca.crt"));
    const example = (part: string) =>
      blockWith(part)
        .text.replaceAll("/var/run/epoxy", join(cwd, "pod"))
        .replaceAll(/https:\/\/api[\w.]+:7110/g, url);
    const trusting = { ...process.env, SSL_CERT_FILE: join(cwd, "pod/ca.crt") };

    await t.test("TypeScript", async () => {
      const source = join(repository, "epoxy-client/src/client.ts");
      const program = `${example("createClient").replace("epoxy-client", source)}
        await client.put("carts/ts", "1");
        await client.close();`;
      write("main.mts", program);
      await run(process.execPath, ["--import", import.meta.resolve("tsx"), "main.mts"]);
    });
    await t.test("Python", { skip: withoutPython }, async () => {
      const program = [
        "import ssl; from pathlib import Path; from epoxy_kv import Client",
        `db = Client(["${url}"], ssl_context=ssl.create_default_context(), ${example("lambda")})`,
        'db.put("carts/py", "1")',
      ];
      await run(await installPythonClient(cwd), ["-c", program.join("\n")], trusting);
    });
    await t.test("Go", { skip: withoutGo }, async () => {
      const module = "epoxy.example/epoxy";
      write(
        "go.mod",
        `module cart\ngo 1.24\nrequire ${module} v0.0.0\nreplace ${module} => ${goClient}`,
      );
      write(
        "main.go",
        `package main
        import ("context"; "os"; "strings"; "${module}")
        func main() {
          client, _ := epoxy.New(epoxy.Config{Endpoints: []string{"${url}"}, ${example("TokenFunc")}})
          if _, err := client.Put(context.Background(), "carts/go", "1"); err != nil { panic(err) }
        }`,
      );
      await run("go", ["run", "."], { ...trusting, GOPROXY: "off" });
    });
  });

  await t.test("is accepted with a new signing key once the keys are saved again", async () => {
    const old = await tokenOf("paris");
    await kubectl("paris", "config set-context paris --cluster staging");
    await follow("/openid/v1/jwks");
    await upgrade(values());
    const token = await tokenOf("paris");
    await until("the new key counts", async () => (await put("carts/a", token)) === 200);
    assert.equal(await put("carts/a", old), 401);
  });
});
