/** The steps of the Compose test, in order. Each needs the state that the previous ones left. */
import assert from "node:assert/strict";
import { noTelemetry } from "../../../scripts/tools.mjs";
import { eventually } from "../../support/wait.ts";
import { containerTimeoutMs, output, type Shell } from "../node/shell.ts";
import { type Guide, vms } from "./guide.ts";
import { addresses, type Machines } from "./machines.ts";

type Context = { readonly machines: Machines; readonly guide: Guide };
type Steps = Readonly<Record<string, (context: Context) => Promise<void>>>;

const laptop = { COMPOSE_FILE: "deploy/compose/laptop.yaml" };
const epoxy = "docker compose exec epoxy epoxy";
const PURGING = /already purges tombstones/;

export const imageSteps: Steps = {
  async "the image has one platform's binaries, CA certificates, and nothing else of the checkout"({
    machines,
  }) {
    const inImage = (script: string) =>
      output(machines.workstation, `docker run --rm --entrypoint sh epoxy:laptop -ec '${script}'`);
    assert.equal(await inImage("id -u"), "10001");
    assert.equal(await inImage('find /opt/epoxy -name "*.rs" -o -name @esbuild'), "");
    const binaries = (await inImage('find /opt/epoxy -name "*.node"')).split("\n");
    const platform =
      process.arch === "arm64"
        ? /linux-arm64-gnu|aarch64-unknown-linux-gnu/
        : /linux-x64-gnu|x86_64-unknown-linux-gnu/;
    for (const binary of binaries) assert.match(binary, platform);
    assert.ok(Number(await inImage("grep -c BEGIN /etc/ssl/certs/ca-certificates.crt")) > 50);
    const top = ["LICENSE", "cli", "deploy", "dist", "node_modules", "package.json", "scripts"];
    assert.deepEqual((await inImage("ls -A /opt/epoxy")).split("\n"), top);
  },
};

export const laptopSteps: Steps = {
  async "laptop: one command forms a cluster, which serves with a datacenter stopped"({
    guide,
    machines: { workstation },
  }) {
    assert.match(await guide.run("On a laptop", 0), /hello$/);
    await output(workstation, "curl --fail http://127.0.0.1:8233 http://127.0.0.1:7120");
    assert.match(
      await output(workstation, "docker compose exec cli epoxy members purge-tombstones", {
        env: laptop,
      }),
      PURGING,
    );
    await guide.run("On a laptop", 1, laptop);
    await until(workstation, "docker compose exec cli epoxy status --check", laptop);
    assert.equal(
      await output(workstation, "curl --fail http://127.0.0.1:7110/v1/kv/greeting"),
      "hello again",
    );
  },

  async "laptop: other machines cannot connect"({ machines }) {
    const couldNotConnect = 7;
    for (const port of [7110, 7111, 7112, 7233, 8233]) {
      assert.equal(
        (await machines.paris.run(`curl http://${addresses.workstation}:${port}`)).code,
        couldNotConnect,
      );
    }
  },

  async "laptop: down keeps the data"({ machines: { workstation } }) {
    await output(workstation, "docker compose down; docker compose up --wait", { env: laptop });
    await until(workstation, "docker compose exec cli epoxy status --check", laptop);
    assert.equal(
      await output(workstation, "docker compose exec cli epoxy get greeting", { env: laptop }),
      "hello again",
    );
    await output(workstation, "docker compose down --volumes", { env: laptop });
  },
};

export const installSteps: Steps = {
  async "VMs: the datacenters are healthy, and respond with 503, before init"({ guide, machines }) {
    for (const heading of [
      "2. Generate the secrets",
      "3. Copy the files",
      "4. Start the datacenters",
    ])
      await guide.run(heading);
    assert.equal(await statusOf(machines, "paris", "/v1/kv/greeting"), "503");
  },

  async "VMs: init forms the cluster"({ guide, machines }) {
    await guide.run("5. Form the cluster", 0);
    assert.equal(await guide.run("5. Form the cluster", 1), "hello");
    await untilHealthy(machines);
    assert.match(await output(machines.paris, `${epoxy} members purge-tombstones`), PURGING);
    assert.doesNotMatch(await output(machines.paris, `${epoxy} config check 2>&1`), /warning/i);
    await until(machines.paris, `${epoxy} doctor`);
  },

  async "VMs: the API needs a token, the peer port a certificate, and Valkey a password"({
    machines,
  }) {
    const curl =
      "curl --silent --show-error --output /dev/null --write-out '%{http_code}' --cacert ~/epoxy-secrets/ca.crt";
    assert.equal(
      await output(machines.workstation, `${curl} https://${addresses.paris}:7110/v1/kv/greeting`),
      "401",
    );
    const peer = `curl --include --cacert ~/epoxy-secrets/ca.crt https://${addresses.paris}:7111`;
    assert.match(await output(machines.workstation, peer), /^HTTP\S+ 401.*certificate/s);
    assert.match(
      await output(machines.paris, "docker compose exec valkey valkey-cli ping"),
      /NOAUTH/,
    );
  },

  async "VMs: a secret that is replaced by a rename is reloaded"({ machines }) {
    const token = "a-second-token-for-reading";
    await output(
      machines.tokyo,
      `cd secrets; cp -p read-token new; printf '\\n${token}' >> new; mv new read-token`,
    );
    const url = `https://${addresses.tokyo}:7110/v1/kv/greeting`;
    await until(
      machines.workstation,
      `curl --fail --cacert ~/epoxy-secrets/ca.crt --oauth2-bearer ${token} ${url}`,
    );
  },
};

export const operatingSteps: Steps = {
  async "VMs: a rolling upgrade replaces only Epoxy's containers"({ guide, machines }) {
    const others = () =>
      Promise.all(
        vms.map((name) =>
          output(machines[name], "docker compose ps --quiet valkey temporal | sort"),
        ),
      );
    const before = await others();
    await guide.run("Upgrade", 0, { VERSION: "next" });
    for (const name of vms)
      await output(machines[name], "docker compose exec epoxy test -f /opt/epoxy/NEXT");
    assert.deepEqual(await others(), before);
    await untilHealthy(machines);
    assert.match(await guide.run("Upgrade", 1), /checked in \w+, \w+, \w+: no differences/);
  },

  async "VMs: the coordinator's Temporal is emptied, and another one is replaced with an external one"({
    guide,
    machines,
  }) {
    assert.equal(await coordinatorOf(machines.paris), "osaka");
    machines.workstation.spawn(`cd; exec temporal server start-dev --headless --ip 0.0.0.0`, {
      env: noTelemetry,
      stdio: "ignore",
    });
    await guide.run("Temporal", 0);
    await untilHealthy(machines);
    await guide.run("Temporal", 1);
    await untilHealthy(machines);
    assert.equal(
      await output(machines.tokyo, "docker compose ps --services | sort | xargs"),
      "epoxy valkey",
    );
    // Unlike `status`, this fails until the coordinator's workflow runs again.
    for (const name of vms) await until(machines[name], `${epoxy} doctor`);
  },

  async "VMs: the coordinator's datacenter loses its volumes, waits despite EPOXY_BOOTSTRAP, and rejoins"({
    guide,
    machines,
  }) {
    await output(machines.osaka, "echo EPOXY_BOOTSTRAP=true >> .env");
    await guide.run("A disk is lost", 0);
    assert.equal(await statusOf(machines, "osaka", "/v1/kv/greeting"), "503");
    await output(machines.tokyo, `${epoxy} put meanwhile written`);
    await guide.run("A disk is lost", 1);
    await untilHealthy(machines);
    assert.equal(await output(machines.osaka, `${epoxy} get meanwhile`), "written");
  },

  async "VMs: a backup is restored into a new cluster, and the old volumes are kept"({
    guide,
    machines,
  }) {
    const { lastBackupAt } = JSON.parse(await guide.run("Back up"));
    const { takenAt } = JSON.parse(await output(machines.paris, "head -n 1 epoxy.backup"));
    assert.equal(lastBackupAt, takenAt);
    await output(machines.paris, `${epoxy} put after-the-backup lost`);
    await guide.run("Restore", 0);
    await output(machines.workstation, "mv ~/epoxy-secrets ~/epoxy-secrets.old");
    for (const heading of ["2. Generate the secrets", "3. Copy the files"])
      await guide.run(heading);
    for (const index of [1, 2]) await guide.run("Restore", index);
    assert.match(await guide.run("Restore", 3), /\nhello$/);
    await untilHealthy(machines);
    assert.equal(await output(machines.osaka, `${epoxy} get meanwhile`), "written");
    assert.equal(await statusOf(machines, "tokyo", "/v1/kv/after-the-backup"), "404");
    await output(machines.paris, "docker volume inspect epoxy-production_valkey");
  },

  async "every block of the guide was run"({ guide }) {
    assert.deepEqual(guide.left(), []);
  },
};

async function until(
  shell: Shell,
  script: string,
  env: Record<string, string> = {},
): Promise<void> {
  await eventually(
    script,
    containerTimeoutMs,
    async () => typeof (await output(shell, script, { env })) === "string",
    2000,
  );
}

async function untilHealthy(machines: Machines): Promise<void> {
  for (const name of vms) await until(machines[name], `${epoxy} status --check`);
}

async function coordinatorOf(shell: Shell): Promise<string> {
  const { replicas, coordinator } = JSON.parse(await output(shell, `${epoxy} members --json`));
  return replicas.find(({ id }: { id: number }) => id === coordinator).name;
}

/** The HTTP status of a request from the workstation. */
function statusOf(
  { workstation }: Machines,
  name: (typeof vms)[number],
  path: string,
): Promise<string> {
  const credentials = `--cacert ~/epoxy-secrets/ca.crt --oauth2-bearer "$(cat ~/epoxy-secrets/${name}/read-token)"`;
  return output(
    workstation,
    `curl --output /dev/null --write-out '%{http_code}' ${credentials} https://${addresses[name]}:7110${path}`,
  );
}
