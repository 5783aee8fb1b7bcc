/**
 * A maintainer's machine in the builder's sandbox: a copy of the checkout, and an OCI registry and
 * an npm registry on loopback.
 */
import { execFileSync } from "node:child_process";
import { dirname } from "node:path";
import { installVerdaccio } from "../../../scripts/setup/toolchain.mjs";
import { onPath } from "../../../scripts/tools.mjs";
import { freeBase } from "../../support/cluster.ts";
import { eventually } from "../../support/wait.ts";
import { unpackDebianPackage } from "../node/debian-package.ts";
import { startBuilder } from "../node/images.ts";
import { systemPath } from "../node/programs.ts";
import { checkout, sandboxFolder } from "../node/sandbox.ts";
import { containerTimeoutMs, output, quote } from "../node/shell.ts";

export async function startWorkstation() {
  if (onPath("skopeo", systemPath) === null)
    throw new Error("install this system package (Debian's name): skopeo");
  const programs = [unpackDebianPackage("docker-registry"), installVerdaccio(sandboxFolder("npm"))];
  // SWC, which bundles the workflows, does not load in the sandbox, whose / belongs to another
  // user. So the copy gets a current dist/.
  execFileSync(process.execPath, ["scripts/build.mjs"], { cwd: checkout });
  const { sandbox, folder, base, volumes } = await startBuilder();
  const port = await freeBase();
  const host = `127.0.0.1:${port}`;
  const npmRegistry = `http://127.0.0.1:${port + 2}`;
  const home = `${folder}/tmp/home`;
  const env = {
    // The wheel's build downloads its backend from the index that this machine uses.
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => name.startsWith("PIP_"))),
    PATH: ["/run/programs", dirname(process.execPath), ...programs, systemPath].join(":"),
    HOME: home,
    BUILDAH_FORMAT: "oci",
    BUILDAH_LAYERS: "true",
    CONTAINERS_CONF: `${home}/containers.conf`,
    SSL_CERT_FILE: `${home}/secrets/ca.crt`,
  };
  /** Scripts start in the home directory. */
  const options = { env, cwd: home };
  const run = (script: string, input = "") => output(sandbox, script, { ...options, input });
  /** Starts a server that ends with the sandbox, and waits until `probe` succeeds. */
  async function serve(name: string, script: string, probe: string): Promise<void> {
    const server = sandbox.spawn(`exec > ${name}.log 2>&1\n${script}`, {
      ...options,
      stdio: "ignore",
    });
    const responds = async () => (await sandbox.run(probe, options)).code === 0;
    await eventually(
      `${name} responds`,
      containerTimeoutMs,
      async () => server.exitCode !== null || responds(),
      500,
    );
    if (server.exitCode !== null)
      throw new Error(`${name} exited:\n${await run(`tail ${name}.log`)}`);
  }
  async function stop(): Promise<void> {
    await sandbox.stop();
    // Each start empties the folder that has the home directory.
    await (await startBuilder()).sandbox.stop();
  }

  try {
    await output(sandbox, `mkdir -p ${quote(home)}/checkout`);
    const files = execFileSync(
      "git",
      ["ls-files", "-z", "--cached", "--others", "--exclude-standard"],
      {
        cwd: checkout,
        encoding: "utf8",
      },
    );
    await run(
      `tar -c -C ${quote(checkout)} --format=posix --ignore-failed-read --owner=0 --group=0 dist --null -T - | tar -x -C checkout`,
      files,
    );
    await run("cat > containers.conf", `[containers]\nvolumes = ${JSON.stringify(volumes)}\n`);
    await run(`sed -e 's|/usr/local/etc|/run/npm|' -e ${quote(`s|/var/cache/npm|${folder}/npm|`)} /run/npm/npmrc > .npmrc
      echo ignore-scripts=true >> .npmrc
      node ${quote(checkout)}/cli/epoxy.mjs secrets generate --out secrets registry=127.0.0.1`);

    const tls = { certificate: "secrets/registry/tls.crt", key: "secrets/registry/tls.key" };
    const oci = {
      version: "0.1",
      storage: { filesystem: { rootdirectory: `${home}/oci` } },
      http: { addr: host, tls },
    };
    await run("cat > oci.yaml", JSON.stringify(oci));
    await serve(
      "oci",
      "exec docker-registry serve oci.yaml",
      `curl --fail --cacert secrets/ca.crt https://${host}/v2/`,
    );
    // Without uplinks, it has only what the test publishes.
    const packages = { "**": { access: "$all", publish: "$authenticated" } };
    await run(
      "cat > npm.yaml",
      JSON.stringify({
        storage: "npm",
        auth: { htpasswd: { file: "htpasswd" } },
        uplinks: {},
        packages,
      }),
    );
    await serve(
      "npm",
      `exec verdaccio --config npm.yaml --listen ${npmRegistry}`,
      `curl --fail ${npmRegistry}/-/ping`,
    );
    await run(`buildah push --quiet ${base} docker://${host}/node:stand-in`);
  } catch (error) {
    await stop();
    throw error;
  }

  async function logInToNpm(): Promise<void> {
    const body = JSON.stringify({ name: "maintainer", password: "a password" });
    const request = { method: "PUT", headers: { "content-type": "application/json" }, body };
    const { token } = await (
      await fetch(`${npmRegistry}/-/user/org.couchdb.user:maintainer`, request)
    ).json();
    await run("cat >> .npmrc", `${npmRegistry.replace("http:", "")}/:_authToken=${token}\n`);
  }
  return { run, serve, stop, logInToNpm, port, host, npmRegistry, base: `${host}/node:stand-in` };
}
