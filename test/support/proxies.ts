/**
 * nginx, Apache and HAProxy as ordinary processes on the loopback, each with the configuration that
 * the test gives it.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir, userInfo } from "node:os";
import { join } from "node:path";
import { findProxies } from "../../scripts/tools.mjs";
import { until } from "./wait.ts";

const { nginx, apache, haproxy } = findProxies();
const missing = (program: string | null, name: string) =>
  program === null && `${name} is missing: npm run setup -- --test-tools installs it`;

/** For `skip`: false where the program is there, else why the test cannot run. */
export const noNginx: string | false = missing(nginx, "nginx");
export const noApache: string | false = missing(apache, "Apache");
export const noHaproxy: string | false = missing(haproxy, "HAProxy");

type Test = { after(end: () => unknown): void };

/** @param servers the contents of `http { }` */
export async function startNginx(t: Test, port: number, servers: string): Promise<void> {
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
    .map((name) => `${name}_temp_path ${name};`)
    .join(" ");
  const file = `daemon off; master_process off; pid nginx.pid; error_log error.log;
events { }
http { access_log off; ${temporary}
${servers}
}`;
  await start(t, {
    program: nginx as string,
    words: (folder) => ["-p", folder, "-c", "proxy.conf"],
    file,
    port,
  });
}

/** @param lines the configuration of the one server */
export async function startApache(t: Test, port: number, lines: string): Promise<void> {
  const modules = [
    "/usr/lib/apache2/modules",
    "/usr/lib64/httpd/modules",
    "/usr/libexec/apache2",
  ].find((folder) => existsSync(folder));
  const load = ["mpm_event", "unixd", "authz_core", "proxy", "proxy_http"].flatMap((name) => {
    const path = join(modules ?? "", `mod_${name}.so`);
    return existsSync(path) ? [`LoadModule ${name}_module ${path}`] : [];
  });
  const file = [
    ...load,
    "ServerName localhost",
    "User #65534",
    "Group #65534",
    "PidFile apache.pid",
    "ErrorLog error.log",
  ];
  const words = (folder: string) => [
    "-X",
    "-d",
    folder,
    "-f",
    "proxy.conf",
    "-C",
    `DefaultRuntimeDir ${folder}`,
  ];
  await start(t, {
    program: apache as string,
    words,
    file: [...file, `Listen 127.0.0.1:${port}`, lines, ""].join("\n"),
    port,
  });
}

/** A function that returns the log. Its `reload` does what `systemctl reload haproxy` does. */
type Haproxy = (() => string) & { reload(): Promise<void> };

export async function startHaproxy(
  t: Test,
  port: number,
  file: string,
  variables: NodeJS.ProcessEnv,
): Promise<Haproxy> {
  const { child, log } = await start(t, {
    program: haproxy as string,
    // -W is the master-worker mode of the packages' unit. Without -n, it sizes its tables by the
    // limit on open files, which can be huge in a container.
    words: (folder) => ["-W", "-db", "-n", "200", "-f", join(folder, "proxy.conf")],
    file,
    port,
    env: { ...variables, PROXY_USER: userInfo().username },
  });
  const count = (message: string) => log().split(message).length - 1;
  const untilLoaded = () =>
    until("HAProxy has loaded", () => count("Loading success") > count("Reloading HAProxy"));
  async function reload() {
    await untilLoaded();
    const before = count("Reloading HAProxy");
    // The master of 2.6 executes itself once more after a load, and ignores the signal meanwhile.
    const isReloading = () => count("Reloading HAProxy") > before || !child.kill("SIGUSR2");
    await until("HAProxy reloads", isReloading, undefined, 500);
    await untilLoaded();
  }
  return Object.assign(log, { reload });
}

type Start = {
  readonly program: string;
  readonly words: (folder: string) => string[];
  /** The configuration. */
  readonly file: string;
  readonly port: number;
  readonly env?: NodeJS.ProcessEnv;
};

async function start(t: Test, { program, words, file, port, env }: Start) {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-proxy-"));
  writeFileSync(join(folder, "proxy.conf"), file);
  const child = spawn(program, words(folder), { env, stdio: ["ignore", "ignore", "pipe"] });
  const ended = once(child, "close");
  let said = "";
  child.stderr.on("data", (chunk) => {
    said += chunk;
  });
  t.after(async () => {
    child.kill("SIGKILL");
    await ended;
    rmSync(folder, { recursive: true, force: true });
  });
  await until(`${program} listens`, async () => {
    const log = join(folder, "error.log");
    if (hasEnded(child))
      throw new Error(
        `${program} has ended: ${said}${existsSync(log) ? readFileSync(log, "utf8") : ""}`,
      );
    return isOpen(port);
  });
  return { child, log: () => said };
}

function hasEnded({ exitCode, signalCode }: ChildProcess): boolean {
  return exitCode !== null || signalCode !== null;
}

async function isOpen(port: number): Promise<boolean> {
  const socket = connect(port, "127.0.0.1");
  return new Promise((resolve) => {
    socket.once("connect", () => resolve(true));
    socket.once("error", () => resolve(false));
  }).finally(() => socket.destroy()) as Promise<boolean>;
}
