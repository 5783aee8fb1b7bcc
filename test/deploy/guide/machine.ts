/**
 * The guide's machines: Debian containers, each with its own systemd and network namespace, joined
 * by a bridge.
 */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import { cacheBin, onPath } from "../../../scripts/tools.mjs";
import { eventually, scaled } from "../../support/wait.ts";
import { createCgroup } from "./cgroup.ts";

/**
 * What docs/operating/install.md requires of a machine, beside Node, and curl for the test's own
 * checks.
 */
const PACKAGES = "systemd,systemd-sysv,dbus,redis-server,curl";
const LINE = "epoxy-guide";
/** Only a guard against hangs: the guide has loops that wait without a limit. */
const COMMAND_MS = scaled(600_000);

export type Machine = {
  readonly name: string;
  isOn(): boolean;
  /** Returns the output of a shell there. Variables that it exports persist for the next one. */
  run(script: string): string;
  boot(): Promise<void>;
  /** As when the power fails. */
  cutPower(): Promise<void>;
};

export const command = (program: string, ...args: string[]): string =>
  execFileSync(program, args, {
    encoding: "utf8",
    stdio: ["ignore", "pipe", "inherit"],
    timeout: COMMAND_MS,
  });

/**
 * The folder that is root's home directory on a machine. It can be filled before the machine
 * exists.
 */
export const homeOf = (folder: string, name: string): string => join(folder, name, "home");

/** The machines' network: every address on it is reachable from all others. */
export function layLine(folder: string): {
  join(name: string, address: string): void;
  /** The machine has this address in place of its old one. */
  move(name: string, address: string): void;
  remove(): void;
} {
  const spaces = [LINE];
  command("ip", "netns", "add", LINE);
  command("ip", "-n", LINE, "link", "add", "line", "type", "bridge");
  command("ip", "-n", LINE, "link", "set", "line", "up");
  mkdirSync(folder, { recursive: true });
  const give = (space: string, address: string) =>
    command("ip", "-n", space, "address", "add", `${address}/8`, "dev", "eth0");
  return {
    join(name, address) {
      const space = `${LINE}-${name}`;
      command("ip", "netns", "add", space);
      spaces.push(space);
      command(
        "ip",
        "link",
        "add",
        "eth0",
        "netns",
        space,
        "type",
        "veth",
        "peer",
        "name",
        name,
        "netns",
        LINE,
      );
      command("ip", "-n", LINE, "link", "set", name, "master", "line", "up");
      give(space, address);
      for (const link of ["lo", "eth0"]) command("ip", "-n", space, "link", "set", link, "up");
    },
    move(name, address) {
      const space = `${LINE}-${name}`;
      command("ip", "-n", space, "address", "flush", "dev", "eth0");
      give(space, address);
    },
    remove() {
      for (const space of spaces) command("ip", "netns", "delete", space);
    },
  };
}

/** Made once, then kept beside the other tools. */
function debian(): string {
  const folder = join(dirname(cacheBin()), "debian-12");
  if (existsSync(join(folder, "complete"))) return folder;
  console.log("guide  making a Debian folder, once");
  execFileSync("debootstrap", ["--variant=minbase", `--include=${PACKAGES}`, "bookworm", folder], {
    stdio: ["ignore", "ignore", "inherit"],
  });
  writeFileSync(join(folder, "complete"), "");
  return folder;
}

/** The Node.js and npm that run this, as their own installer lays them out. */
function installNode(root: string): void {
  const local = join(root, "usr/local");
  cpSync(process.execPath, join(local, "bin/node"));
  const npm = dirname(dirname(realpathSync(onPath("npm") as string)));
  cpSync(npm, join(local, "lib/node_modules/npm"), { recursive: true, verbatimSymlinks: true });
  symlinkSync("../lib/node_modules/npm/bin/npm-cli.js", join(local, "bin/npm"));
}

/**
 * @param files that the operator copies to the machine
 * @param variables of the operator's shells there
 */
export function createMachine(
  folder: string,
  name: string,
  {
    files,
    variables,
    npmCache,
  }: {
    readonly files: readonly string[];
    readonly variables: Record<string, string>;
    readonly npmCache: string;
  },
): Machine {
  const [upper, work, root] = ["changes", "work", "root"].map((part) =>
    join(folder, name, part),
  ) as [string, string, string];
  const home = homeOf(folder, name);
  for (const part of [upper, work, root, home]) mkdirSync(part, { recursive: true });
  command(
    "mount",
    "-t",
    "overlay",
    "overlay",
    "-o",
    `lowerdir=${debian()},upperdir=${upper},workdir=${work}`,
    root,
  );
  installNode(root);
  // debootstrap writes none, and without it `localhost` does not resolve.
  writeFileSync(join(root, "etc/hosts"), `127.0.0.1 localhost ${name}\n`);
  for (const file of files) cpSync(file, join(home, basename(file)));
  const exported = Object.entries(variables).map(([key, value]) => `export ${key}='${value}'\n`);
  writeFileSync(join(home, ".exported"), exported.join(""));
  const cgroup = createCgroup(`${basename(folder)}-${name}`);
  let leader: ChildProcess | null = null;
  const systemd = () =>
    Number(
      readFileSync(`/proc/${leader?.pid}/task/${leader?.pid}/children`, "utf8")
        .trim()
        .split(" ")[0],
    );
  const inside = (script: string) =>
    command(
      "nsenter",
      "--target",
      `${systemd()}`,
      "--mount",
      "--uts",
      "--ipc",
      "--net",
      "--pid",
      "--",
      "/usr/bin/env",
      "-i",
      "HOME=/root",
      "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
      "bash",
      "-euo",
      "pipefail",
      "-c",
      script,
    ); // prettier-ignore
  return {
    name,
    isOn: () => leader !== null,
    run: (script) => inside(`cd /root; source .exported; ${script}\nexport -p > .exported`),
    async boot() {
      const options = [
        "--quiet",
        "--register=no",
        "--keep-unit",
        "--boot",
        "--link-journal=no",
        "--console=pipe",
        `--machine=${name}`,
      ];
      const place = [`--directory=${root}`, `--network-namespace-path=/run/netns/${LINE}-${name}`];
      const binds = [`--bind=${home}:/root`, `--bind=${npmCache}:/root/.npm`];
      leader = spawn(
        "sh",
        ["-c", `${cgroup.enter} && exec systemd-nspawn "$@"`, "sh", ...options, ...place, ...binds],
        {
          stdio: "ignore",
        },
      );
      await eventually(`${name} is up`, COMMAND_MS, () => {
        try {
          return /running|degraded/.test(inside("systemctl is-system-running || true"));
        } catch {
          return false;
        }
      });
    },
    async cutPower() {
      if (leader === null) return;
      if (leader.exitCode === null) {
        const exited = once(leader, "exit");
        process.kill(systemd(), "SIGKILL");
        await exited;
      }
      leader = null;
      cgroup.remove();
    },
  };
}
