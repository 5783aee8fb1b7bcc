// Finds the other programs that Epoxy runs. It uses only Node's own modules, because it runs before
// any package is installed.
import { spawnSync } from "node:child_process";
import { accessSync, constants, existsSync, readdirSync, realpathSync, statSync } from "node:fs";
import { homedir } from "node:os";
import { delimiter, dirname, isAbsolute, join, resolve } from "node:path";

export const redisMajorMin = 7;
export const postgresMajorMin = 15;
/**
 * The oldest version 1.N of Temporal's server. Older ones have updates turned off, which are needed
 * to add a datacenter.
 */
export const temporalMinorMin = 27;

/**
 * Turns off the telemetry and the update checks that are on by default in the programs that Epoxy,
 * its set-up and its tests start.
 */
export const noTelemetry = {
  TEMPORAL_VERSION_CHECK_DISABLED: "1",
  HOMEBREW_NO_ANALYTICS: "1",
  // The two plugins of Anaconda's and Miniconda's conda.
  CONDA_ANACONDA_ANON_USAGE: "no",
  CONDA_PLUGINS_ANACONDA_TELEMETRY: "false",
  PIP_DISABLE_PIP_VERSION_CHECK: "1",
  npm_config_update_notifier: "false",
  // Consul.
  CHECKPOINT_DISABLE: "1",
  // Bun's crash reports.
  DO_NOT_TRACK: "1",
  NEXT_TELEMETRY_DISABLED: "1",
  DENO_NO_UPDATE_CHECK: "1",
};

/**
 * Chromium contacts Google even with Puppeteer's `--disable-background-networking`. With these
 * flags it resolves no name but those of loopback, and no proxy resolves one for it.
 */
export const chromiumOffline = [
  "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.*",
  "--no-proxy-server",
];

/** @param {NodeJS.ProcessEnv} env */
export function isCi(env) {
  return !["", "0", "false"].includes(env["CI"] ?? "");
}

/** Epoxy's folder in the user's cache. The XDG specification says to ignore a relative path. */
export function cacheFolder() {
  const named = process.env["XDG_CACHE_HOME"] ?? "";
  return join(isAbsolute(named) ? named : join(homedir(), ".cache"), "epoxy");
}

/** The folder of the programs that the set-up installs. */
export function cacheBin() {
  return join(cacheFolder(), "bin");
}

/**
 * The full path of a program on PATH, or null.
 *
 * @param {string} name
 */
export function onPath(name, path = process.env["PATH"] ?? "") {
  for (const folder of path.split(delimiter)) {
    if (folder !== "" && isExecutable(join(folder, name))) return join(folder, name);
  }
  return null;
}

/**
 * Every distinct copy of a program on PATH. Existing data may need one that another version
 * shadows.
 *
 * @param {string} name
 */
function allOnPath(name) {
  const paths = (process.env["PATH"] ?? "")
    .split(delimiter)
    .flatMap((folder) => onPath(name, folder) ?? []);
  const targets = paths.map((path) => realpathSync(path));
  return paths.filter((path, index) => targets.indexOf(realpathSync(path)) === index);
}

/**
 * Every Redis on PATH and in the cache, in the order of preference. Valkey is compatible and never
 * too old, so it comes first.
 */
export function redisCandidates() {
  return [
    ...allOnPath("valkey-server"),
    ...allOnPath("redis-server"),
    onPath("valkey-server", cacheBin()),
  ].filter((path) => path !== null);
}

/**
 * The Temporal CLI in TEMPORAL_CLI if that is set, and otherwise those on PATH and in the cache.
 */
export function temporalCandidates() {
  const named = process.env["TEMPORAL_CLI"] ?? "";
  if (named !== "") return isExecutable(named) ? [named] : [];
  return [...allOnPath("temporal"), onPath("temporal", cacheBin())].filter((path) => path !== null);
}

/**
 * @param {string} version the output of `--version`, such as `Redis server v=7.0.15 sha=…` or
 *   `Valkey server v=8.0.1 …`
 */
export function isRedisSupported(version) {
  return Number(/\bv=(\d+)\./.exec(version)?.[1] ?? 0) >= redisMajorMin;
}

/**
 * Checks the version of the embedded server, because some builds of the CLI report their own
 * version as 0.0.0-DEV.
 *
 * @param {string} version the output of `--version`
 */
export function isTemporalSupported(version) {
  return Number(/server 1\.(\d+)/i.exec(version)?.[1] ?? temporalMinorMin) >= temporalMinorMin;
}

/** The path of redis-server or valkey-server, or null. */
export function findRedis() {
  return preferSupported(redisCandidates(), isRedisSupported);
}

/** The path of the Temporal CLI, or null. */
export function findTemporal() {
  return preferSupported(temporalCandidates(), isTemporalSupported);
}

/**
 * Skips a program on PATH that is too old, if the set-up installed another one. The last candidate
 * is not run, which saves a process in the usual case.
 *
 * @param {readonly string[]} candidates
 * @param {(version: string) => boolean} isSupported
 */
function preferSupported(candidates, isSupported) {
  const preferred = candidates.slice(0, -1).find((path) => {
    const version = outputOf(path, "--version");
    return version !== null && isSupported(version);
  });
  return preferred ?? candidates.at(-1) ?? null;
}

/** The programs that must be in one folder, so that they have the same version. */
export const postgresPrograms = ["postgres", "initdb", "pg_ctl", "pg_basebackup"];

/**
 * Where packages install PostgreSQL outside PATH: a parent folder, and the names of its versioned
 * subfolders.
 */
const postgresFolders = [
  { parent: "/usr/lib/postgresql", name: /^\d+$/ }, // Debian, Ubuntu
  { parent: "/usr", name: /^pgsql-\d+$/ }, // Red Hat
  { parent: "/opt/homebrew/opt", name: /^postgresql(@\d+)?$/ },
  { parent: "/usr/local/opt", name: /^postgresql(@\d+)?$/ },
];

/** PostgreSQL refuses to run as root, so root runs it as this user. */
export const nobody = { uid: 65_534, gid: 65_534 };
const sharedCache = "/var/cache/epoxy";

export function isRoot() {
  return process.getuid?.() === 0;
}

/**
 * Whether the user that runs PostgreSQL can enter a folder by its path. The user nobody usually
 * cannot enter /root.
 *
 * @param {string} folder
 */
export function isReachable(folder) {
  return (
    !isRoot() ||
    spawnSync("/bin/sh", ["-c", 'cd "$0"', folder], { ...nobody, cwd: "/", stdio: "ignore" })
      .status === 0
  );
}

/**
 * Where the set-up installs PostgreSQL: in the user's cache, unless that is root's and the user
 * nobody cannot reach it.
 */
export function postgresCacheFolder() {
  let existing = cacheFolder();
  while (!existsSync(existing)) existing = dirname(existing);
  return isReachable(existing) ? cacheFolder() : sharedCache;
}

/**
 * The folder in EPOXY_POSTGRES_BIN if that is set. Otherwise those of PATH, the cache and the
 * system's packages, newest first.
 */
export function postgresCandidates() {
  const named = process.env["EPOXY_POSTGRES_BIN"] ?? "";
  // `postgres` is often a symbolic link, and the other programs are beside its target.
  const linked = [
    ...allOnPath("postgres"),
    onPath("postgres", join(postgresCacheFolder(), "bin")),
  ].flatMap((path) => (path === null ? [] : dirname(realpathSync(path))));
  const packaged = postgresFolders.flatMap(({ parent, name }) =>
    namesIn(parent)
      .filter((each) => name.test(each))
      .sort((a, b) => b.localeCompare(a, "en", { numeric: true }))
      .map((each) => join(parent, each, "bin")),
  );
  const folders = named === "" ? [...new Set([...linked, ...packaged])] : [resolve(named)];
  return folders.filter((folder) =>
    postgresPrograms.every((name) => isExecutable(join(folder, name))),
  );
}

/**
 * @param {string} version the output of `--version`, such as
 *   `postgres (PostgreSQL) 15.8 (Debian 15.8-0+deb12u1)`
 */
export function postgresMajorOf(version) {
  return Number(/\(PostgreSQL\) (\d+)/.exec(version)?.[1] ?? 0);
}

/**
 * The folder of `postgres`, `initdb`, `pg_ctl` and `pg_basebackup` of a supported version that can
 * be run, or null.
 *
 * @param {number} [major] only this major version, because a data directory opens with no other
 */
export function findPostgres(major) {
  const found = postgresCandidates().find((folder) => {
    const actual = postgresMajorOf(outputOf(join(folder, "postgres"), "--version") ?? "");
    return (
      (major === undefined ? actual >= postgresMajorMin : actual === major) && isReachable(folder)
    );
  });
  return found ?? null;
}

/** Every Helm on PATH and in the cache, in the order of preference. */
export function helmCandidates() {
  return [onPath("helm"), onPath("helm", cacheBin())].filter((path) => path !== null);
}

/**
 * @param {string} version the output of `helm version`, such as
 *   `version.BuildInfo{Version:"v3.19.0", …}`
 */
export function isHelmSupported(version) {
  return Number(/Version:"v?(\d+)\./.exec(version)?.[1] ?? 0) >= 3;
}

/** The path of Helm 3 or newer, or null. */
export function findHelm() {
  return helmCandidates().find((path) => isHelmSupported(outputOf(path, "version") ?? "")) ?? null;
}

export const pythonWanted = "Python 3.11 or newer with the module venv";

/** Debian's `venv` lacks `ensurepip`, and so cannot create an environment, without python3-venv. */
export function hasPython() {
  const check = "import sys, ensurepip; assert sys.version_info >= (3, 11)";
  return outputOf("python3", "-c", check) !== null;
}

export function findActionlint() {
  return onPath("actionlint") ?? onPath("actionlint", cacheBin());
}

export function findShellCheck() {
  return onPath("shellcheck") ?? onPath("shellcheck", cacheBin());
}

/** Every standalone Docker Compose on PATH and in the cache, in the order of preference. */
export function composeCandidates() {
  return [onPath("docker-compose"), onPath("docker-compose", cacheBin())].filter(
    (path) => path !== null,
  );
}

/**
 * Checks the name, because some builds report their version as "dev". Version 1 calls itself
 * `docker-compose`.
 *
 * @param {string} version the output of `--version`, such as `Docker Compose version v2.40.0`
 */
export function isComposeSupported(version) {
  return version.startsWith("Docker Compose version");
}

/** The path of Docker Compose 2 or newer, or null. */
export function findCompose() {
  return (
    composeCandidates().find((path) => isComposeSupported(outputOf(path, "--version") ?? "")) ??
    null
  );
}

/** The path of PgBouncer, or null. */
export function findPgBouncer() {
  return onPath("pgbouncer") ?? onPath("pgbouncer", "/usr/sbin:/usr/local/sbin");
}

/**
 * The Patroni that the set-up has installed, or null. One on PATH may lack the Raft support that
 * the tests use.
 */
export function findPatroni() {
  return onPath("patroni", join(postgresCacheFolder(), "bin"));
}

/** The Python of Patroni's virtual environment, or null if that lacks py-consul. */
export function findPyConsul() {
  const patroni = findPatroni();
  const python = patroni === null ? null : join(dirname(realpathSync(patroni)), "python");
  return python !== null && outputOf(python, "-I", "-c", "import consul") !== null ? python : null;
}

/**
 * A client of Consul's API that the set-up has installed, or null. PATH is ignored, because the
 * tests rely on the pinned versions.
 *
 * @param {"consul" | "tofu" | "traefik" | "vault"} name
 */
export function findConsulClient(name) {
  return onPath(name, cacheBin());
}

/** @param {string} folder */
function namesIn(folder) {
  try {
    return readdirSync(folder);
  } catch {
    return [];
  }
}

/**
 * The browser in CHROMIUM, or one with a usual name on PATH. It must run: some systems only have a
 * stub. null: there is none.
 */
export function findChromium() {
  const named = process.env["CHROMIUM"];
  const found = named
    ? [named]
    : ["chromium", "chromium-browser", "google-chrome"].map((name) => onPath(name));
  return (
    found.find((program) => program !== null && outputOf(program, "--version") !== null) ?? null
  );
}

/** The proxies for tests of the API. They are often installed in folders that are not on PATH. */
export function findProxies() {
  /** @param {string[]} names */
  const find = (...names) =>
    names
      .flatMap((name) => onPath(name) ?? onPath(name, "/usr/sbin:/usr/local/sbin") ?? [])
      .at(0) ?? null;
  return { nginx: find("nginx"), apache: find("apache2", "httpd"), haproxy: find("haproxy") };
}

/**
 * The output of a program. null: it cannot be run, or fails.
 *
 * @param {string} program
 * @param {string[]} args
 */
export function outputOf(program, ...args) {
  const { error, status, stdout } = spawnSync(program, args, { encoding: "utf8", timeout: 60_000 });
  return error === undefined && status === 0 ? stdout.trim() : null;
}

/** @param {string} file */
function isExecutable(file) {
  try {
    accessSync(file, constants.X_OK);
    return statSync(file).isFile();
  } catch {
    return false;
  }
}

/**
 * The same versions as "engines" in package.json, where npm only warns. From these on, `require`
 * can load ES modules.
 */
export const nodeWanted = "20.19, 22.12 or newer";

export function isNodeTooOld() {
  const [major = 0, minor = 0] = process.versions.node.split(".").map(Number);
  return major < 20 || (major === 20 && minor < 19) || major === 21 || (major === 22 && minor < 12);
}
