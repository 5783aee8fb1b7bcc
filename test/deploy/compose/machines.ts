/**
 * The machines of the Compose guide. Each is a network namespace in one sandbox, with a home folder
 * and a rootless Docker engine.
 */
import { join } from "node:path";
import { eventually } from "../../support/wait.ts";
import { unpackDebianPackage } from "../node/debian-package.ts";
import type { Images } from "../node/index.ts";
import { systemPath } from "../node/programs.ts";
import { checkout, type Sandbox, sandboxFolder, startSandbox } from "../node/sandbox.ts";
import { containerTimeoutMs, output, quote, type Shell, type SpawnOptions } from "../node/shell.ts";

export const addresses = {
  workstation: "10.9.0.1",
  paris: "10.1.0.1",
  tokyo: "10.2.0.1",
  osaka: "10.3.0.1",
};
export type MachineName = keyof typeof addresses;
export type Machines = Readonly<Record<MachineName, Shell>> & { stop(): Promise<void> };

export const machineNames = Object.keys(addresses) as MachineName[];

/** The variables with which the guide names the image. An upgrade sets VERSION to `next`. */
const release = { REGISTRY: "registry.example.com", VERSION: "current" };

/** The VMs' homes are beside the workstation's, so local commands can stand in for these. */
const remoteCommands = `
  ssh() { (cd "$HOME/../$1" && shift && sh -c "$*"); }
  scp() { local to="\${!#}"; cp "\${@:1:$#-1}" "$HOME/../\${to/://}"; }`;

export async function startMachines(images: Images): Promise<Machines> {
  const cwd = join(sandboxFolder("compose"), "scratch");
  const env = { PATH: `${unpackDebianPackage("docker.io")}:/run/programs:${systemPath}` };
  const options = {
    name: "compose",
    ifRunning: "fail",
    network: "own",
    emptied: ["scratch"],
    cwd,
    env,
  } as const;
  const sandbox = await startSandbox(options);
  const stop = async () => {
    await sandbox.stop();
    await (await startSandbox(options)).stop();
  };
  try {
    await output(sandbox, "mount --make-rshared /; echo 1 > /proc/sys/net/ipv4/ip_forward");
    const machines = Object.fromEntries(
      machineNames.map((name) => [name, shellOn(sandbox, name, join(cwd, name))]),
    ) as Record<MachineName, Shell>;
    for (const name of machineNames) await output(sandbox, machineScript(name));
    await Promise.all(machineNames.map((name) => startEngine(machines[name], name, images)));
    return { ...machines, stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

/** The sandbox's own network namespace routes between the machines. */
function machineScript(name: MachineName): string {
  const router = addresses[name].replace(/1$/, "254");
  return `ip netns add ${name}
    ip link add ${name} type veth peer name eth0 netns ${name}
    ip address add ${router}/24 dev ${name}; ip link set ${name} up
    ${inNetwork(name)} sh -ec 'ip link set lo up; ip address add ${addresses[name]}/24 dev eth0; ip link set eth0 up; ip route add default via ${router}'
    mkdir -p ${name}/.docker/cli-plugins; ln -s /run/programs/docker-compose ${name}/.docker/cli-plugins`;
}

/** `ip netns exec` would also mount a new /sys, without the cgroups that the engine looks for. */
function inNetwork(name: MachineName): string {
  return `nsenter --net=/run/netns/${name}`;
}

function shellOn(sandbox: Sandbox, name: MachineName, home: string): Shell {
  const env = {
    HOME: home,
    DOCKER_HOST: `unix:///run/${name}/docker.sock`,
    NAME: name,
    ADDRESS: addresses[name],
    ...release,
  };
  const start =
    name === "workstation"
      ? `${remoteCommands}\ncd ${quote(checkout)}`
      : "cd ~/epoxy/compose 2> /dev/null || cd";
  const wrap = (script: string) =>
    `exec ${inNetwork(name)} bash --norc -ec ${quote(`${start}\n${script}`)}`;
  const withEnv = <T extends SpawnOptions>(options?: T) => ({
    ...options,
    env: { ...env, ...options?.env },
  });
  return {
    run: (script, options) => sandbox.run(wrap(script), withEnv(options)),
    spawn: (script, options) => sandbox.spawn(wrap(script), withEnv(options)),
  };
}

/**
 * The stand-ins get the references that the compose files and the guide use, so that the engine
 * pulls nothing.
 */
async function startEngine(shell: Shell, name: MachineName, images: Images): Promise<void> {
  // By default, the engine would write its key into /etc/docker.
  const script = `export XDG_RUNTIME_DIR=/run/${name}; mkdir $XDG_RUNTIME_DIR
    echo '{ "deprecated-key-path": "/run/${name}/key.json" }' > ~/daemon.json
    exec dockerd --rootless --config-file ~/daemon.json --host $DOCKER_HOST --data-root ~/docker --exec-root $XDG_RUNTIME_DIR/docker \\
      --pidfile $XDG_RUNTIME_DIR/docker.pid > ~/dockerd.log 2>&1`;
  const engine = shell.spawn(script, { stdio: "ignore" });
  const responds = async () => (await shell.run("docker version")).code === 0;
  await eventually(
    `the engine of ${name} responds`,
    containerTimeoutMs,
    async () => engine.exitCode !== null || responds(),
    500,
  );
  if (engine.exitCode !== null)
    throw new Error(`the engine of ${name} exited:\n${await output(shell, "tail ~/dockerd.log")}`);

  const { epoxy, epoxyNext, valkey, temporal } = images.archives;
  for (const archive of [epoxy, epoxyNext, valkey, temporal])
    await output(shell, `docker load --input ${quote(archive)}`);
  const referenceOf = (repository: string) =>
    `$(grep -om1 '${repository}:[0-9.]*' ${quote(`${checkout}/deploy/compose/production.yaml`)})`;
  const tags = [
    [images.epoxy, "epoxy:laptop"],
    [images.epoxy, `${release.REGISTRY}/epoxy:${release.VERSION}`],
    [images.epoxyNext, `${release.REGISTRY}/epoxy:next`],
    [images.valkey, referenceOf("valkey/valkey")],
    [images.temporal, referenceOf("temporalio/temporal")],
  ];
  await output(shell, tags.map(([from, to]) => `docker tag ${from} ${to}`).join("\n"));
}
