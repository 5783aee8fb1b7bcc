/**
 * A user's new project outside the checkout, with the packed packages and with tools such as Jest.
 * Each folder of tools/ pins and locks one tool, so that none is a dependency of the product.
 */
import { execFile, execFileSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, delimiter, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { installPinned } from "../../scripts/pinned-tools.mjs";
import { noTelemetry } from "../../scripts/tools.mjs";
import { npmPack } from "../support/npm-pack.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));

type PackageName = "epoxy" | "epoxy-client" | "epoxy-testing";
export type Project = ReturnType<typeof createProject>;

/**
 * The caller ends with `remove()`.
 *
 * @param options.tools names of folders in tools/
 * @param options.manifest further fields of the project's package.json
 */
export function createProject({
  packages = ["epoxy", "epoxy-client"],
  tools = [],
  manifest = {},
}: {
  packages?: readonly PackageName[];
  tools?: readonly string[];
  manifest?: object;
} = {}) {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), "epoxy-project-")));
  const modules = join(folder, "node_modules");
  const remove = () => rmSync(folder, { recursive: true, force: true });

  /** Writes files, given by their paths in the project. */
  function write(files: Readonly<Record<string, string>>): void {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(folder, path)), { recursive: true });
      writeFileSync(join(folder, path), text);
    }
  }

  /** The tools' programs and this process's Node come first on PATH. */
  const env: NodeJS.ProcessEnv = {
    ...process.env,
    ...noTelemetry,
    NO_COLOR: "1",
    DENO_DIR: join(modules, ".cache", "deno"),
    BUN_RUNTIME_TRANSPILER_CACHE_PATH: "0",
  };
  // With this variable, a child's `node --test` would take itself for a part of our own run.
  delete env["NODE_TEST_CONTEXT"];
  try {
    write({ "package.json": JSON.stringify({ name: "fresh", private: true, ...manifest }) });
    for (const name of packages) installPackage(name, modules);
    const installed = tools.map(installTool);
    for (const tool of installed) linkDependencies(tool, join(tool, "node_modules"), modules);
    const programs = installed.map((tool) => join(tool, "node_modules", ".bin"));
    env["PATH"] = [dirname(process.execPath), ...programs, env["PATH"]].join(delimiter);
  } catch (error) {
    remove();
    throw error;
  }

  /**
   * Runs a program, such as `jest` or `node`, in the project. It is asynchronous, so that this
   * process can serve its requests.
   *
   * @throws Error with the program's output, if it fails
   */
  function run(program: string, args: readonly string[] = [], variables: NodeJS.ProcessEnv = {}) {
    return new Promise<{ stdout: string; stderr: string }>((resolve, reject) => {
      const options = { cwd: folder, env: { ...env, ...variables } };
      execFile(program, args, options, (error, stdout, stderr) => {
        if (error === null) resolve({ stdout, stderr });
        else reject(new Error(`${error.message}\n${stdout}`));
      }).stdin?.end();
    });
  }

  return { folder, env, write, run, remove };
}

/** Unpacks the package's archive, and links its declared dependencies alone from the checkout. */
function installPackage(name: PackageName, modules: string): void {
  const target = join(modules, name);
  mkdirSync(target, { recursive: true });
  const archive = join(dirname(modules), `${name}.tgz`);
  writeFileSync(archive, archiveOf(name));
  execFileSync("tar", ["-xzf", archive, "-C", target, "--strip-components=1"]);
  rmSync(archive);
  linkDependencies(target, join(root, "node_modules"), modules);
}

/** Packing takes seconds, so a process does it once. */
const archives: { [Name in PackageName]?: Buffer } = {};

export function archiveOf(name: PackageName): Buffer {
  archives[name] ??= pack(name);
  return archives[name];
}

function pack(name: PackageName): Buffer {
  const scratch = mkdtempSync(join(tmpdir(), "epoxy-pack-"));
  try {
    const sourceIn = {
      epoxy: () => root,
      "epoxy-client": copyClientSources,
      "epoxy-testing": copyTestingSources,
    }[name];
    return readFileSync(npmPack(sourceIn(scratch), scratch));
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

/**
 * Packing the client rebuilds its dist/, which a concurrent test may be packing too, so we pack a
 * copy.
 *
 * @returns the folder of the copied package
 */
function copyClientSources(target: string): string {
  const sources = ["epoxy-client", "lib", "protocol", "scripts"];
  for (const name of [...sources, "LICENSE", "package.json", "tsconfig.json"]) {
    cpSync(join(root, name), join(target, name), {
      recursive: true,
      filter: (path) => !["dist", "node_modules"].includes(basename(path)),
    });
  }
  symlinkSync(join(root, "node_modules"), join(target, "node_modules"));
  return join(target, "epoxy-client");
}

/** The same for the test server's package, whose build only reads the other folders. */
function copyTestingSources(target: string): string {
  const copy = join(target, "epoxy-testing");
  cpSync(join(root, "epoxy-testing"), copy, {
    recursive: true,
    filter: (path) => basename(path) !== "dist",
  });
  for (const name of ["cli", "dist", "node_modules", "scripts", "LICENSE"])
    symlinkSync(join(root, name), join(target, name));
  return copy;
}

function linkDependencies(owner: string, from: string, modules: string): void {
  const { dependencies = {} } = JSON.parse(readFileSync(join(owner, "package.json"), "utf8"));
  for (const name of Object.keys(dependencies)) {
    if (existsSync(join(modules, name))) continue;
    mkdirSync(dirname(join(modules, name)), { recursive: true });
    symlinkSync(join(from, name), join(modules, name));
  }
}

/** @returns the folder that has the node_modules of a tool in tools/ */
export function installTool(name: string): string {
  return installPinned(name, join(root, "test", "runtimes", "tools", name));
}
