/**
 * Finds or builds the programs that the comparison runs. What it builds or installs is kept in the
 * user's cache.
 */
import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readFileSync, renameSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { CommandError, UsageError } from "../../cli/exit.ts";
import { packageRoot } from "../../cli/package-root.ts";
import { withScratchFolder } from "../../scripts/setup/cache.mjs";
import {
  cacheBin,
  cacheFolder,
  hasPython,
  noTelemetry,
  onPath,
  outputOf,
  pythonWanted,
} from "../../scripts/tools.mjs";

export type Etcd = { readonly path: string; readonly version: string };
/** A checkout with its dist/. */
export type Build = { readonly root: string; readonly commit: string };
export type Programs = {
  readonly etcd: Etcd;
  readonly goTool: string;
  /** null if no part needs it. */
  readonly etcd3: string | null;
  readonly epoxy: Build;
  readonly baseline: Build | null;
};

export const goModule = fileURLToPath(new URL("go", import.meta.url));
export const etcd3Version = "1.1.2";
const npmFlags = ["--loglevel=error", "--ignore-scripts", "--no-audit", "--no-fund"];

export function findGo(): string | null {
  return onPath("go") ?? onPath("go", "/usr/local/go/bin");
}

/**
 * The etcd 3.6 in ETCD, on PATH or in the cache. Another version on PATH is skipped.
 *
 * @throws UsageError if ETCD names anything else
 */
export function findEtcd(env: NodeJS.ProcessEnv = process.env): Etcd | null {
  const named = env["ETCD"] ?? "";
  for (const path of named === ""
    ? [onPath("etcd", env["PATH"]), onPath("etcd", cacheBin())]
    : [named]) {
    if (path === null) continue;
    const version = /^etcd Version: (\S+)/.exec(outputOf(path, "--version") ?? "")?.[1];
    if (version?.startsWith("3.6.")) return { path, version };
    const problem = `${path} is ${version === undefined ? "not a working etcd" : `etcd ${version}`}`;
    if (named !== "")
      throw new UsageError(`${problem}: set ETCD to etcd 3.6, or unset it to have that built`);
    console.error(`${problem}, and is skipped: the comparison needs etcd 3.6`);
  }
  return null;
}

/** Builds the version that go/go.mod pins. */
export async function buildEtcd(signal: AbortSignal): Promise<Etcd> {
  console.error("building etcd with Go, which takes some minutes, once");
  await goBuild("etcd", "go.etcd.io/etcd/server/v3", signal);
  const built = findEtcd();
  if (built === null)
    throw new CommandError(`the etcd that was built in ${cacheBin()} does not run`);
  return built;
}

/** The etcdctl beside this etcd, or else the version that go/go.mod pins. */
export async function findEtcdctl(etcd: Etcd, signal: AbortSignal): Promise<string> {
  return (
    onPath("etcdctl", dirname(etcd.path)) ??
    goBuild("etcdctl", "go.etcd.io/etcd/etcdctl/v3", signal)
  );
}

/** @returns the path of the program in go/. Go rebuilds it only after a change */
export function buildGoTool(signal: AbortSignal): Promise<string> {
  return goBuild("epoxy-bench-etcd", ".", signal);
}

async function goBuild(name: string, goPackage: string, signal: AbortSignal): Promise<string> {
  const go = findGo();
  if (go === null) throw new CommandError("the load generator needs Go: install it on PATH");
  const path = join(cacheBin(), name);
  await run([go, "build", "-buildvcs=false", "-o", path, goPackage], goModule, signal);
  return path;
}

/**
 * Installs etcd's client for Node.js outside the checkout, since it is no dependency of Epoxy.
 * @returns the folder of its node_modules
 */
export function installEtcd3(signal: AbortSignal): Promise<string> {
  return cached(`etcd3-${etcd3Version}`, (folder) =>
    run(["npm", "install", "--prefix", ".", ...npmFlags, `etcd3@${etcd3Version}`], folder, signal),
  );
}

/**
 * @returns a Python that has the dependencies of a build's client, and the folder of that client
 *   for PYTHONPATH
 */
export async function installPython(
  { root }: Build,
  signal: AbortSignal,
): Promise<{ program: string; sources: string }> {
  if (!hasPython()) throw new CommandError(`the row python needs ${pythonWanted}: install it`);
  const client = join(root, "clients", "python");
  const project = createHash("sha256").update(readFileSync(join(client, "pyproject.toml")));
  const pythonIn = (folder: string) => join(folder, "bin", "python");
  const environment = await cached(
    `python-${project.digest("hex").slice(0, 12)}`,
    async (folder) => {
      await run(["python3", "-m", "venv", folder], folder, signal);
      await run([pythonIn(folder), "-m", "pip", "install", client], folder, signal);
    },
  );
  return { program: pythonIn(environment), sources: join(client, "src") };
}

/** A checkout, by default this one, which scripts/bench.mjs has built. */
export function buildIn(root = packageRoot): Build {
  const commit = outputOf(
    "git",
    "-C",
    root,
    "describe",
    "--always",
    "--dirty",
    "--abbrev=7",
    "--exclude=*",
  );
  return { root, commit: commit ?? "an unknown commit" };
}

/**
 * Builds a commit with the packages of its own lock file.
 * @throws UsageError if there is no such commit
 */
async function buildCommit(name: string, signal: AbortSignal): Promise<Build> {
  const id = outputOf(
    "git",
    "-C",
    packageRoot,
    "rev-parse",
    "--verify",
    "--end-of-options",
    `${name}^{commit}`,
  );
  if (id === null)
    throw new UsageError(
      `--baseline must name a built checkout or a commit of this repository, not ${JSON.stringify(name)}`,
    );
  const root = await cached(`build-${id}`, async (folder) => {
    await run(["git", "archive", "--output", join(folder, "source.tar"), id], packageRoot, signal);
    await run(["tar", "-xf", "source.tar"], folder, signal);
    // Some commits have their lock file under a name that npm 12 ignores.
    const shrinkwrap = join(folder, "npm-shrinkwrap.json");
    if (existsSync(shrinkwrap)) renameSync(shrinkwrap, join(folder, "package-lock.json"));
    await run(["npm", "ci", "--prefix", ".", "--include=dev", ...npmFlags], folder, signal);
    await run([process.execPath, join("scripts", "build.mjs")], folder, signal);
  });
  return { root, commit: id.slice(0, 7) };
}

/** A built checkout, or else the build of the commit with that name. */
export async function baselineBuild(folderOrCommit: string, signal: AbortSignal): Promise<Build> {
  const root = resolve(folderOrCommit);
  return existsSync(launcherOf({ root })) ? buildIn(root) : buildCommit(folderOrCommit, signal);
}

/** The `epoxy` command of a build. */
export function launcherOf({ root }: Pick<Build, "root">): string {
  return join(root, "cli", "epoxy.mjs");
}

export async function baselineLauncher(
  folderOrCommit: string,
  signal: AbortSignal,
): Promise<string> {
  return launcherOf(await baselineBuild(folderOrCommit, signal));
}

/** The folder gets its name only when it is complete. */
async function cached(name: string, fill: (folder: string) => Promise<void>): Promise<string> {
  const folder = join(cacheFolder(), name);
  if (existsSync(folder)) return folder;
  console.error(`preparing ${folder}, once`);
  await withScratchFolder(async (scratch) => {
    await fill(scratch);
    renameSync(scratch, folder);
  });
  return folder;
}

function run(
  [program, ...args]: readonly [string, ...string[]],
  cwd: string,
  signal: AbortSignal,
): Promise<void> {
  return new Promise((resolve, reject) => {
    execFile(program, args, { cwd, signal, env: { ...process.env, ...noTelemetry } }, (error) =>
      error === null ? resolve() : reject(new CommandError(error.message.trim())),
    );
  });
}
