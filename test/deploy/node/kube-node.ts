/** Starts the components of a single-node Kubernetes cluster in a sandbox. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Images } from "./images.ts";
import {
  components,
  configFiles,
  configFolder,
  nodeAddress,
  nodeName,
  serviceCidr,
} from "./kube-config.ts";
import { findPrograms } from "./programs.ts";
import { attachSandbox, type SandboxOptions, sandboxFolder, startSandbox } from "./sandbox.ts";
import { containerTimeoutMs, output, quote, type Shell } from "./shell.ts";

export type KubeNode = Shell & {
  /**
   * An empty folder that every user may write to, and the default working directory. It has the
   * same path outside the node.
   */
  readonly folder: string;
  readonly serviceCidr: string;
  /**
   * Kills every process and deletes `folder`. The components' logs stay beside it until the next
   * start.
   */
  stop(): Promise<void>;
};

/** Beside `scratch`, these hold what is too large for a tmpfs. */
const stateFolders = ["scratch", "containerd", "kubelet"];

export async function startNode(images: Images): Promise<KubeNode> {
  const options = sandboxOptions();
  const sandbox = await startSandbox({ ...options, emptied: [...stateFolders, "logs"] });
  const stop = async () => {
    await sandbox.stop();
    // The files belong to the sandbox's users, and are free of mounts only in a new sandbox.
    await (await startSandbox(options)).stop();
  };
  try {
    await prepare(sandbox, images);
    await startComponents(sandbox, images);
  } catch (error) {
    await stop();
    throw error;
  }
  return { ...sandbox, folder: options.cwd, serviceCidr, stop };
}

/** The node that another process keeps up. Its `stop` leaves it running. */
export function attachNode(): KubeNode {
  const options = sandboxOptions();
  const shell = attachSandbox(options);
  if (shell === null)
    throw new Error(
      "no node is running: start one with `node --import tsx test/deploy/node/main.ts up`",
    );
  return { ...shell, folder: options.cwd, serviceCidr, stop: async () => undefined };
}

/** Imports the images, in place of earlier ones with the same references. */
export async function loadImages(shell: Shell, { archives }: Images): Promise<void> {
  for (const archive of Object.values(archives))
    await output(shell, `ctr --namespace k8s.io images import ${quote(archive)}`);
}

function sandboxOptions(): SandboxOptions {
  const cwd = join(sandboxFolder("node"), "scratch");
  return {
    name: "node",
    ifRunning: "fail",
    network: "own",
    emptied: stateFolders,
    cwd,
    env: { KUBECONFIG: `${configFolder}/kubeconfig` },
  };
}

async function prepare(shell: Shell, images: Images): Promise<void> {
  // kube-proxy rewrites a Service's address only after the kernel has found a route to it, hence
  // the default route.
  const script = `chmod 1777 .
    for name in containerd kubelet; do mkdir /var/lib/$name; mount --bind ../$name /var/lib/$name; done
    mount --make-rshared /
    hostname ${nodeName}
    echo 1 > /proc/sys/net/ipv4/ip_forward
    ip link add uplink type veth peer name nowhere
    ip address add ${nodeAddress}/32 dev uplink
    ip link set uplink up; ip link set nowhere up
    ip route add default dev uplink
    mkdir -p ${configFolder}/cni`;
  await output(shell, script);
  for (const [name, input] of Object.entries(
    configFiles(images.pause, (await findPrograms()).cni),
  )) {
    await output(shell, `umask 077; cat > ${name}`, { input, cwd: configFolder });
  }
}

async function startComponents(shell: Shell, images: Images): Promise<void> {
  const logOf = (name: string) => join(sandboxFolder("node"), "logs", `${name}.log`);
  const exited: string[] = [];
  const start = (commands: Record<string, string>) => {
    for (const [name, command] of Object.entries(commands)) {
      const script = `exec ${command.replaceAll(/\s+/g, " ")} > ${quote(logOf(name))} 2>&1`;
      shell
        .spawn(script, { cwd: configFolder, stdio: "ignore" })
        .once("exit", () => exited.push(name));
    }
  };
  const until = async (script: string) => {
    const deadlineMs = performance.now() + containerTimeoutMs;
    for (;;) {
      const { code, stderr } = await shell.run(script);
      const [name] = exited;
      if (name !== undefined)
        throw new Error(
          `${name} exited. ${logOf(name)} ends with:\n${readFileSync(logOf(name), "utf8").slice(-2000)}`,
        );
      if (code === 0) return;
      if (performance.now() > deadlineMs)
        throw new Error(`the node did not start (see ${logOf("*")}): ${script}\n${stderr}`);
      await sleep(1000);
    }
  };
  start(components.servers);
  await until("ctr version");
  await loadImages(shell, images);
  await until("kubectl get --raw /readyz");
  start(components.clients);
  await until(`kubectl wait --for=condition=Ready node/${nodeName} --timeout=10s`);
  await until(
    `kubectl get serviceaccount/default configmap/kube-root-ca.crt; iptables --table nat --list-rules | grep default/kubernetes`,
  );
  await until(
    `taints=$(kubectl get node/${nodeName} --output 'jsonpath={.spec.taints}'); [ -z "$taints" ]`,
  );
}
