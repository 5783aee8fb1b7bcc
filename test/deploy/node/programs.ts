/**
 * Finds the programs of the node and of the images, and installs those that conda-forge has into
 * Epoxy's cache.
 */
import { existsSync, realpathSync } from "node:fs";
import { dirname, join } from "node:path";
import {
  condaManagers,
  findCondaManager,
  installFromConda,
} from "../../../scripts/setup/conda.mjs";
import { redis, temporal } from "../../../scripts/setup/programs.mjs";
import { createProgress } from "../../../scripts/setup/progress.mjs";
import { cacheBin, findTemporal, isRoot, onPath } from "../../../scripts/tools.mjs";

export const systemPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/** A program of each Debian package. */
const system = {
  buildah: "buildah",
  containerd: "containerd",
  runc: "runc",
  iptables: "iptables",
  conntrack: "conntrack",
  ip: "iproute2",
  nsenter: "util-linux",
  ...(isRoot() ? {} : { newuidmap: "uidmap" }),
};
const cniFolders = ["/usr/lib/cni", "/usr/libexec/cni", "/opt/cni/bin"];

const kubernetesPackages = [
  ...["server", "node", "client"].map((part) => `kubernetes-${part}=1.34`),
  "kubernetes-helm=4",
  "etcd",
  "docker-compose=5",
];
const kubernetes = [
  "etcd",
  "kube-apiserver",
  "kube-controller-manager",
  "kube-scheduler",
  "kube-proxy",
  "kubelet",
  "kubectl",
  "helm",
  "docker-compose",
] as const;
const valkey = ["valkey-server", "valkey-cli"] as const;

type Name = (typeof kubernetes)[number] | (typeof valkey)[number] | "temporal";
/** The real path of each program, and the folder of the CNI plugins. */
export type Programs = {
  readonly paths: Readonly<Record<Name | "node", string>>;
  readonly cni: string;
};

let found: Promise<Programs> | undefined;

/** @throws Error that names everything that the user must install */
export function findPrograms(): Promise<Programs> {
  found ??= findOrInstall();
  return found;
}

async function findOrInstall(): Promise<Programs> {
  if (process.platform !== "linux")
    throw new Error(
      `the deployment tests need Linux namespaces, and this system is ${process.platform}`,
    );
  const cni = cniFolders.find((folder) => existsSync(join(folder, "ptp")));
  const packages = Object.entries(system).flatMap(([name, from]) =>
    onPath(name, systemPath) === null ? from : [],
  );
  if (cni === undefined) packages.push("containernetworking-plugins");
  const names = [...kubernetes, ...valkey, "temporal"] as const;
  const missing = names.filter((name) => locate(name) === null);
  const manager = findCondaManager();

  const remedies =
    packages.length === 0
      ? []
      : [`install these system packages (Debian's names): ${packages.join(" ")}`];
  if (missing.length > 0 && manager === null) {
    remedies.push(
      `put ${missing.join(", ")} on PATH, or one of ${condaManagers.join(", ")}, which installs them from conda-forge`,
    );
  }
  if (cni === undefined || remedies.length > 0)
    throw new Error(`the deployment tests lack programs:\n- ${remedies.join("\n- ")}`);

  if (manager !== null && missing.length > 0) await install(manager, missing);
  const paths = Object.fromEntries(
    names.map((name) => [name, realpathSync(locate(name) ?? join(cacheBin(), name))]),
  );
  return {
    paths: { ...(paths as Record<Name, string>), node: realpathSync(process.execPath) },
    cni,
  };
}

/**
 * The programs of a control plane without a node, which needs no namespaces and no system package.
 *
 * @throws Error if they are missing, and cannot be installed
 */
export async function findControlPlane() {
  const names = ["etcd", "kube-apiserver", "kubectl"] as const;
  const missing = names.filter((name) => locate(name) === null);
  if (missing.length > 0) {
    const manager = findCondaManager();
    if (manager === null)
      throw new Error(`put ${missing.join(", ")} on PATH, or one of ${condaManagers.join(", ")}`);
    await install(manager, missing);
  }
  return Object.fromEntries(names.map((name) => [name, locate(name) as string]));
}

/** The cache comes first, because it has the versions that the tests were written for. */
function locate(name: Name): string | null {
  if (name === "temporal") return findTemporal();
  const kubelet = onPath("kubelet", cacheBin());
  return (
    onPath(name, kubelet === null ? "" : dirname(realpathSync(kubelet))) ??
    onPath(name, cacheBin()) ??
    onPath(name)
  );
}

async function install(manager: string, missing: readonly Name[]): Promise<void> {
  const lacks = (names: readonly Name[]) => names.some((name) => missing.includes(name));
  // Only the kubelet is linked into the cache's folder of programs. `locate` finds the others
  // beside it.
  const cluster = kubernetesPackages.map((conda, index) => ({
    ...redis,
    conda,
    files: index === 0 ? ["kubelet"] : [],
  }));
  const programs = [
    ...(lacks(kubernetes) ? cluster : []),
    ...(lacks(valkey) ? [redis] : []),
    ...(lacks(["temporal"]) ? [temporal] : []),
  ];
  console.error(`Installing ${missing.join(", ")} from conda-forge.`);
  await installFromConda(
    { progress: createProgress(process.stderr), signal: new AbortController().signal },
    manager,
    programs,
  );
}
