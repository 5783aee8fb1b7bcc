// Compiles the TypeScript to dist/, copies all other files, and bundles packages and workflows. Plain Node.
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, extname, join, relative } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";

const root = fileURLToPath(new URL("..", import.meta.url));
const dist = join(root, "dist");
/** The folders that run in production. tsconfig.build.json names the same ones. */
const folders = ["input", "protocol", "proposals", "activities", "workflows", "server", "client", "cli", "bench", "sim", "lab"];
/** Other files that change the result of a build. */
const inputs = [
  "package.json",
  "npm-shrinkwrap.json",
  "tsconfig.json",
  "tsconfig.build.json",
  "scripts/build.mjs",
  "scripts/bundle-packages.mjs",
  "scripts/bundle-workflows.mjs",
  "scripts/part-of-undici.mjs",
];
const copied = ["scripts/options.mjs", "scripts/tools.mjs"];
/**
 * Campaigns write here while their processes start and end. If these files counted, dist/ would be out of date, and each process would
 * start from the sources.
 */
const measured = join(root, "bench", "results");

/** Whether dist/ was built from the present sources. True if there are no sources, as in an installed package. */
export function distIsCurrent() {
  const stamp = readStamp();
  if (!existsSync(join(root, "tsconfig.build.json"))) return stamp !== null;
  return stamp === fingerprint();
}

/**
 * Builds everything in another folder, and then replaces dist/. A process that starts in the meantime finds a complete old or new build.
 */
export function build() {
  const next = join(root, "node_modules", ".cache", "epoxy", `dist-${process.pid}`);
  const made = fingerprint();
  rmSync(next, { recursive: true, force: true });
  try {
    run("tsc", join(root, "node_modules", ".bin", "tsc"), ["-p", "tsconfig.build.json", "--outDir", next]);
    copyAssets(next);
    run("the bundle of the packages", process.execPath, [join(root, "scripts", "bundle-packages.mjs"), next]);
    bundleWorkflows(next);
    writeFileSync(join(next, ".stamp"), `${made}\n`);
    rmSync(`${next}-old`, { recursive: true, force: true });
    if (existsSync(dist)) renameSync(dist, `${next}-old`);
    renameSync(next, dist);
  } finally {
    rmSync(next, { recursive: true, force: true });
    rmSync(`${next}-old`, { recursive: true, force: true });
  }
}

function readStamp() {
  try {
    return readFileSync(join(dist, ".stamp"), "utf8").trim();
  } catch {
    return null;
  }
}

/** A hash of names, sizes and times. Not of contents, because that would delay every start of `epoxy`. */
function fingerprint() {
  const hash = createHash("sha256");
  for (const file of [
    ...folders.flatMap((folder) => filesUnder(join(root, folder))),
    ...[...inputs, ...copied].map((file) => join(root, file)),
  ]) {
    const stat = statSync(file, { throwIfNoEntry: false });
    if (stat !== undefined) hash.update(`${relative(root, file)} ${stat.size} ${stat.mtimeMs}\n`);
  }
  return hash.digest("hex");
}

/** All files of a folder, except documents and measured results, which are not part of a build. */
function filesUnder(folder) {
  if (!existsSync(folder) || folder === measured) return [];
  const entries = readdirSync(folder, { withFileTypes: true }).sort((a, b) => (a.name < b.name ? -1 : 1));
  const found = entries.flatMap((entry) => (entry.isDirectory() ? filesUnder(join(folder, entry.name)) : [join(folder, entry.name)]));
  return found.filter((file) => extname(file) !== ".md");
}

/** Copies the files that tsc does not handle: Lua scripts, wire schemas, generated JavaScript, web pages. */
function copyAssets(target) {
  const assets = folders
    .flatMap((folder) => filesUnder(join(root, folder)))
    .filter((file) => file.endsWith(".d.ts") || extname(file) !== ".ts");
  for (const file of [...assets, ...copied.map((file) => join(root, file))]) {
    const to = join(target, relative(root, file));
    mkdirSync(dirname(to), { recursive: true });
    cpSync(file, to);
  }
}

/** The bundler always writes to dist/, so its result is copied from there. */
function bundleWorkflows(target) {
  const script = join(root, "scripts", "bundle-workflows.mjs");
  if (!existsSync(script)) return;
  run("the bundle of the workflows", process.execPath, [script]);
  cpSync(join(dist, "workflow-bundle.js"), join(target, "workflow-bundle.js"));
}

function run(what, program, args) {
  const { error, status, stdout, stderr } = spawnSync(program, args, { cwd: root, encoding: "utf8" });
  if (error !== undefined) throw new Error(`${what} cannot be run (${error.message}): run npm run setup`);
  if (status !== 0) throw new Error(`${what} failed\n${`${stdout}${stderr}`.trim()}`);
}

/**
 * `npm ci --omit=dev`, and `npx epoxy` in a checkout that is not set up, also run `prepare`, but install no compiler. Then an earlier build
 * is kept. Packing without a compiler is an error.
 */
function isInstallWithoutCompiler() {
  const isInstall = ["ci", "install", "exec"].includes(process.env.npm_command ?? "");
  return isInstall && !existsSync(join(root, "node_modules", ".bin", "tsc"));
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? "").href) {
  if (isInstallWithoutCompiler()) {
    console.error("build  skipped: this install has no compiler, which is a development dependency");
  } else if (distIsCurrent() && !process.argv.includes("--force")) {
    console.error("build  up to date");
  } else {
    const startedMs = Date.now();
    try {
      build();
      console.error(`build  dist/ (${((Date.now() - startedMs) / 1000).toFixed(1)} s)`);
    } catch (error) {
      console.error(`build  failed: ${error.message}`);
      process.exitCode = 1;
    }
  }
}
