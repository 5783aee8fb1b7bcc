/**
 * A set of Linux namespaces whose root is an unprivileged user of the host. Its PID 1 only waits
 * for the end of its standard input. When this process ends, also by SIGKILL, that input ends, and
 * the kernel kills every process in the PID namespace.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { cacheFolder, isRoot } from "../../../scripts/tools.mjs";
import { idForRoot, mapIds, namespaceOwner } from "./id-map.ts";
import { coverScript, privateAncestors } from "./mounts.ts";
import { findPrograms, systemPath } from "./programs.ts";
import { quote, type Shell, shellIn } from "./shell.ts";

export const checkout = realpathSync(fileURLToPath(new URL("../../..", import.meta.url)));

export type Sandbox = Shell & { stop(): Promise<void> };

export type SandboxOptions = {
  /** Its folder in the cache. Only one sandbox of a name runs at a time. */
  readonly name: string;
  readonly ifRunning: "wait" | "fail";
  /** "own" has only a loopback interface. */
  readonly network: "own" | "host";
  /**
   * Subfolders of its folder that are emptied first. Their files may belong to users that only
   * exist in the sandbox.
   */
  readonly emptied: readonly string[];
  /** The default working directory. */
  readonly cwd: string;
  readonly env: Readonly<Record<string, string>>;
};

const lockedExitCode = 75;
/** Links to the programs that were found, which precede the system's on PATH. */
const programsFolder = "/run/programs";

/** The folder of a sandbox. It has the same path inside and outside. */
export function sandboxFolder(name: string): string {
  const folder = join(cacheFolder(), "deploy", name);
  mkdirSync(folder, { recursive: true });
  for (const each of [dirname(folder), folder]) chmodSync(each, 0o755);
  chownSync(folder, namespaceOwner().uid, namespaceOwner().gid);
  return realpathSync(folder);
}

export async function startSandbox(options: SandboxOptions): Promise<Sandbox> {
  const folder = sandboxFolder(options.name);
  const [program = "", ...args] = await commandOf(options, folder);
  // Detached, so that Ctrl-C reaches only this process, which may then stop the sandbox in order.
  const child = spawn(program, args, { cwd: "/", env: { PATH: systemPath }, detached: true });
  const closed = once(child, "close");
  let stderr = "";
  child.stderr.setEncoding("utf8").on("data", (chunk: string) => {
    stderr += chunk;
  });
  child.stdin.on("error", () => undefined);
  const stop = async () => {
    child.stdin.end();
    await closed;
  };
  try {
    for await (const line of createInterface({ input: child.stdout })) {
      if (line === "unshared") {
        mapIds(child.pid as number);
        child.stdin.write("\n");
      } else if (line === "ready") {
        const pid = Number.parseInt(
          readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, "utf8"),
          10,
        );
        rmSync(join(folder, "pid"), { force: true });
        writeFileSync(join(folder, "pid"), `${pid}`);
        child.stdout.resume();
        return { ...shellOf(pid, options), stop };
      }
    }
  } catch (error) {
    await stop();
    throw error;
  }
  const [code] = await closed;
  if (code === lockedExitCode)
    throw new Error(
      `another process runs the sandbox in ${folder}: stop it, or wait until it has finished`,
    );
  throw new Error(
    `the namespaces for ${folder} could not be set up. The system must allow unprivileged user namespaces.\n${stderr}`,
  );
}

/** A shell in a sandbox that another process started, or null if none runs. */
export function attachSandbox(options: SandboxOptions): Shell | null {
  const folder = sandboxFolder(options.name);
  if (!existsSync(join(folder, "pid"))) return null;
  const pid = Number(readFileSync(join(folder, "pid"), "utf8"));
  try {
    // The id may since have been given to another process.
    return readFileSync(`/proc/${pid}/cmdline`, "utf8").endsWith(`\0${folder}\0`)
      ? shellOf(pid, options)
      : null;
  } catch {
    return null;
  }
}

function shellOf(pid: number, { network, cwd, env }: SandboxOptions): Shell {
  const base = {
    PATH: `${programsFolder}:${systemPath}`,
    HOME: "/run/home",
    USER: "root",
    LANG: "C.UTF-8",
  };
  return shellIn({
    pid,
    namespaces: ["--user", ...namespacesOf(network)],
    cwd,
    env: { ...base, ...env },
  });
}

function namespacesOf(network: SandboxOptions["network"]): string[] {
  return [
    "--mount",
    "--pid",
    "--uts",
    "--ipc",
    "--cgroup",
    ...(network === "own" ? ["--net"] : []),
  ];
}

/**
 * A chain of programs that each replace themselves with the next, so that all have the child's
 * process id.
 */
async function commandOf(
  { ifRunning, network, emptied }: SandboxOptions,
  folder: string,
): Promise<string[]> {
  const { paths } = await findPrograms();
  // A program's libraries are in its prefix, above its own folder.
  const prefixes = Object.values(paths).map((path) =>
    dirname(path).endsWith("/bin") ? dirname(dirname(path)) : dirname(path),
  );
  const resolver =
    network === "host" && existsSync("/etc/resolv.conf")
      ? [dirname(realpathSync("/etc/resolv.conf"))]
      : [];
  const kept = [...new Set([checkout, dirname(folder), ...prefixes, ...resolver])].sort();
  const covered = ["/run", "/tmp", "/var/tmp", "/var/lib", "/var/log"].filter((path) =>
    statSync(path, { throwIfNoEntry: false }),
  );
  const subfolders = emptied.map((name) => quote(join(folder, name)));
  const init = [
    ...subfolders.map((path) => `rm -rf --one-file-system ${path}; mkdir ${path}`),
    coverScript(covered, kept),
    `mkdir /run/home ${programsFolder}`,
    ...Object.entries(paths).map(
      ([name, path]) => `ln -s ${quote(path)} ${programsFolder}/${name}`,
    ),
    network === "own" ? "ip link set lo up" : "",
    "echo ready; read -r _ || true",
  ].join("\n");

  const then = (script: string) => [
    "bash",
    "--norc",
    "-ec",
    `umask 022\n${script}\nexec "$@"`,
    "bash",
  ];
  const dropRoot = [
    ...["unshare", "--mount", ...then(coverScript(privateAncestors(kept), kept))],
    ...["setpriv", `--reuid=${idForRoot}`, `--regid=${idForRoot}`, "--clear-groups"],
  ];
  return [
    ...[
      "flock",
      "--no-fork",
      `--conflict-exit-code=${lockedExitCode}`,
      ...(ifRunning === "fail" ? ["--nonblock"] : []),
      folder,
    ],
    ...(isRoot() ? dropRoot : []),
    ...["unshare", "--user", ...then("echo unshared; read -r _")],
    ...[
      "unshare",
      ...namespacesOf(network),
      "--fork",
      "--kill-child",
      "--mount-proc",
      "bash",
      "--norc",
      "-ec",
      init,
      folder,
    ],
  ];
}
