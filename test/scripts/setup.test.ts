/**
 * Where the set-up takes its programs from. Shell scripts stand in for the package managers, which
 * need the network: the release step `install` runs a real one.
 */
import assert from "node:assert/strict";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import * as fs from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { PassThrough } from "node:stream";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { installPrograms } from "../../scripts/setup/install-programs.mjs";
import { patroni, postgres, redis, temporal } from "../../scripts/setup/programs.mjs";
import { createProgress } from "../../scripts/setup/progress.mjs";
import { storesOfDev, storesOfProgram } from "../../scripts/setup/stores.mjs";
import {
  cacheFolder,
  findPostgres,
  findRedis,
  findTemporal,
  isReachable,
  isRedisSupported,
  isRoot,
  onPath,
  outputOf,
  postgresCacheFolder,
  postgresCandidates,
} from "../../scripts/tools.mjs";
import { eventually, hangTimeoutMs, until } from "../support/wait.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));
const valkeyVersion = "echo 'Valkey server v=9.1.0'";
const temporalVersion = "echo 'temporal version 0.0.0-DEV (Server 1.31.0, UI 2.49.1)'";

function writeProgram(path, body) {
  fs.mkdirSync(dirname(path), { recursive: true });
  fs.writeFileSync(path, `#!/bin/sh\n${body}\n`, { mode: 0o755 });
  return path;
}

/** Gives this process an empty home, and a PATH with only basic tools. */
function newMachine(t) {
  const folder = fs.mkdtempSync(join(tmpdir(), "epoxy-setup-"));
  const [bin, home, cache, log, made] = ["bin", "home", "a cache", "log", "made"].map((name) =>
    join(folder, name),
  );
  for (const each of [bin, home]) fs.mkdirSync(each);
  for (const name of ["cp", "env", "gzip", "mkdir", "sleep", "tar"])
    fs.symlinkSync(onPath(name), join(bin, name));
  for (const name of redis.files) writeProgram(join(made, name), valkeyVersion);
  writeProgram(join(made, "temporal"), temporalVersion);
  fs.writeFileSync(log, "");
  const before = { ...process.env };
  Object.assign(process.env, {
    PATH: bin,
    HOME: home,
    XDG_CACHE_HOME: cache,
    TEMPORAL_CLI: "",
    TEMPORAL_ADDRESS: "",
    EPOXY_POSTGRES_BIN: "",
  });
  t.after(() => {
    for (const name of Object.keys(process.env)) delete process.env[name];
    Object.assign(process.env, before);
    fs.rmSync(folder, { recursive: true, force: true });
  });
  const add = (name, body) =>
    writeProgram(join(bin, name), `echo "${name} $*" >> "${log}"\n${body}`);
  // Otherwise the set-up would find a real Go outside PATH.
  writeProgram(join(bin, "go"), "echo go version go1.20");
  const calls = () => fs.readFileSync(log, "utf8").split("\n").slice(0, -1);
  const install = async (archives = [null, null]) => {
    const progress = createProgress({ write: (text) => fs.appendFileSync(log, text) });
    const programs = [redis, temporal].map((program, i) => ({ ...program, archive: archives[i] }));
    return installPrograms({ progress, signal: new AbortController().signal }, programs);
  };
  return {
    folder,
    bin,
    home,
    made,
    cached: (name) => join(cache, "epoxy", "bin", name),
    add,
    calls,
    install,
  };
}

const condaInstall = (made) =>
  `while [ "$1" != --prefix ]; do shift; done; mkdir -p "$2"; cp -r "${made}" "$2/bin"`;
const pathsOf = (searches) => searches.map(({ path }) => path);

/** Serves the programs as one archive, with the publisher's checksum beside it. */
async function serveArchive(t, machine) {
  const archive = execFileSync("tar", ["-czf", "-", "-C", machine.folder, "made"]);
  const sha256 = createHash("sha256").update(archive).digest("hex");
  const published = { sha256 };
  const server = createServer(({ url }, response) =>
    response.end(url.endsWith(".sha256") ? `${published.sha256}  a.tar.gz\n` : archive),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return {
    url: `http://127.0.0.1:${server.address().port}/a.tar.gz`,
    folder: "made",
    sha256,
    published,
  };
}

test("the version of Redis and of Valkey is read", () => {
  assert.equal(
    isRedisSupported("Redis server v=7.0.15 sha=00000000:0 malloc=jemalloc-5.3.0 bits=64"),
    true,
  );
  assert.equal(isRedisSupported("Valkey server v=10.1.0 sha=00000000:0"), true);
  assert.equal(isRedisSupported("Redis server v=6.2.6"), false);
  assert.equal(isRedisSupported("command not found"), false);
});

test("a program is found on PATH only if it can be run", (t) => {
  const { bin } = newMachine(t);
  const program = writeProgram(join(bin, "some-program"), "echo here");
  assert.equal(onPath("some-program", `:${bin}`), program);
  assert.equal(outputOf(program), "here");
  fs.chmodSync(program, 0o644);
  assert.equal(onPath("some-program", bin), null);
  assert.equal(outputOf(join(bin, "no-program")), null);
});

test("the cache follows an absolute XDG_CACHE_HOME", (t) => {
  const { folder, home } = newMachine(t);
  assert.equal(cacheFolder(), join(folder, "a cache", "epoxy"));
  process.env.XDG_CACHE_HOME = "relative";
  assert.equal(cacheFolder(), join(home, ".cache", "epoxy"));
});

test("PATH comes before the cache, and then nothing is installed or printed", async (t) => {
  const machine = newMachine(t);
  machine.add("micromamba", "exit 1");
  const onThePath = writeProgram(join(machine.bin, "redis-server"), "echo 'Redis server v=7.0.15'");
  writeProgram(machine.cached("valkey-server"), valkeyVersion);
  writeProgram(machine.cached("temporal"), temporalVersion);
  assert.deepEqual(pathsOf(await machine.install()), [onThePath, machine.cached("temporal")]);
  assert.deepEqual(machine.calls(), []);
});

test("a cached Patroni counts only if its Python has py-consul", (t) => {
  const { folder, cached } = newMachine(t);
  fs.chmodSync(folder, 0o755);
  const program = writeProgram(cached("patroni"), "echo patroni 4.1.5");
  if (postgresCacheFolder() !== cacheFolder())
    return t.skip("the user nobody cannot reach the temporary folder");
  writeProgram(cached("python"), "exit 1");
  assert.deepEqual(patroni.candidates(), []);
  writeProgram(cached("python"), "exit 0");
  assert.deepEqual(patroni.candidates(), [program]);
});

for (const client of ["curl", "fetch"]) {
  test(`the download comes before conda-forge, with ${client}`, {
    skip: client === "curl" && onPath("curl") === null && "curl is missing",
  }, async (t) => {
    const curl = onPath("curl");
    const machine = newMachine(t);
    if (client === "curl") fs.symlinkSync(curl, join(machine.bin, "curl"));
    process.env.no_proxy = "127.0.0.1";
    machine.add("micromamba", "exit 1");
    const archive = await serveArchive(t, machine);
    const searches = await machine.install([{ ...archive, sha256: null }, archive]);
    assert.deepEqual(pathsOf(searches), ["valkey-server", "temporal"].map(machine.cached));
    assert.deepEqual(machine.calls(), ["Setting up Epoxy. The first time takes about a minute."]);
    assert.deepEqual([fs.readdirSync(cacheFolder()), fs.readdirSync(machine.home)], [["bin"], []]);
  });
}

test("a download with a wrong checksum is not run", async (t) => {
  const machine = newMachine(t);
  for (const name of [...redis.files, "temporal"])
    writeProgram(join(machine.made, name), `mkdir "${machine.home}/ran"`);
  const archive = await serveArchive(t, machine);
  archive.published.sha256 = "0".repeat(64);
  const searches = await machine.install(
    [null, "1".repeat(64)].map((sha256) => ({ ...archive, sha256 })),
  );
  assert.deepEqual(pathsOf(searches), [null, null]);
  for (const { failures } of searches)
    assert.match(
      [...failures][0],
      /^download: .* has the SHA-256 \w+, but the release has [01]{64}$/,
    );
  assert.deepEqual(fs.readdirSync(machine.home), []);
});

for (const manager of ["micromamba", "mamba", "conda", "pixi"]) {
  test(`${manager} installs both programs in one call, and they replace those on PATH that are too old`, async (t) => {
    const machine = newMachine(t);
    const pixi = `mkdir -p "$PIXI_HOME/envs/epoxy"; cp -r "${machine.made}" "$PIXI_HOME/envs/epoxy/bin"`;
    machine.add(manager, manager === "pixi" ? pixi : condaInstall(machine.made));
    machine.add("apt-get", "exit 1");
    writeProgram(join(machine.bin, "redis-server"), "echo 'Redis server v=6.0.16'");
    writeProgram(join(machine.bin, "temporal"), "echo 'temporal version 0.13.0 (server 1.24.1)'");
    const expected = ["valkey-server", "temporal"].map(machine.cached);
    assert.deepEqual(pathsOf(await machine.install()), expected);
    assert.deepEqual([findRedis(), findTemporal()], expected);
    const [, ...calls] = machine.calls();
    assert.equal(calls.length, 1);
    assert.match(calls[0], /conda-forge .*valkey-server=\S+ temporalio-cli=\S+$/);
  });
}

test("the system's package manager and Go come last, and are announced first", {
  skip: process.platform !== "linux" && "needs Linux",
}, async (t) => {
  const machine = newMachine(t);
  machine.add("micromamba", "echo no network; exit 1");
  writeProgram(join(machine.bin, "sudo"), 'shift; [ "$1" = true ] || exec "$@"');
  machine.add(
    "apt-get",
    `[ "$1" = update ] || cp "${machine.made}/valkey-server" "${machine.bin}/redis-server"`,
  );
  machine.add(
    "go",
    `if [ "$1" = version ]; then echo go version go1.26.0; else cp "${machine.made}/temporal" "$GOBIN"; fi`,
  );
  assert.deepEqual(pathsOf(await machine.install()), [
    join(machine.bin, "redis-server"),
    machine.cached("temporal"),
  ]);
  assert.deepEqual(
    machine.calls().map((line) => line.split(" ", 2).join(" ")),
    [
      "Setting up",
      ...Array(3).fill("micromamba install"),
      ...["Installing system-wide:", "apt-get update", "apt-get install"],
      ...["go version", "Building the", "go install"],
    ],
  );
  assert.deepEqual(fs.readdirSync(cacheFolder()), ["bin"]);
});

test("a Mac is told to install Homebrew, and then gets Redis from it", async (t) => {
  const machine = newMachine(t);
  const { platform } = process;
  Object.defineProperty(process, "platform", { value: "darwin" });
  t.after(() => Object.defineProperty(process, "platform", { value: platform }));
  const failures = [...(await machine.install())[0].failures].join("\n");
  assert.match(failures, /^Homebrew: .*https:\/\/brew\.sh.*brew install valkey$/m);
  assert.doesNotMatch(failures, /apt-get/);

  machine.add("brew", `cp "${machine.made}/$2"* "${machine.bin}"`);
  assert.deepEqual(
    pathsOf(await machine.install()),
    ["valkey-server", "temporal"].map((name) => join(machine.bin, name)),
  );
});

test("a Temporal CLI that TEMPORAL_CLI names is not replaced", async (t) => {
  const machine = newMachine(t);
  machine.add("micromamba", condaInstall(machine.made));
  process.env.TEMPORAL_CLI = "/no/temporal";
  const [, search] = await machine.install();
  assert.match([...search.failures].join(), /^TEMPORAL_CLI names \/no\/temporal/);
  assert.equal(fs.existsSync(machine.cached("temporal")), false);
});

function writePostgres(folder, major, names = postgres.files) {
  for (const name of names)
    writeProgram(join(folder, name), `echo '${name} (PostgreSQL) ${major}.2'`);
  return folder;
}

/** Installs PostgreSQL as on a machine that has none, and into a cache of this test. */
async function installPostgres(machine) {
  const cache = join(machine.folder, "shared");
  const candidates = () =>
    [join(cache, "bin", "postgres"), join(machine.bin, "postgres")].filter((path) =>
      fs.existsSync(path),
    );
  const job = {
    progress: createProgress({ write: () => true }),
    signal: new AbortController().signal,
  };
  const [search] = await installPrograms(job, [{ ...postgres, candidates, cache: () => cache }]);
  return search;
}

test("PostgreSQL is found beside the target of a link on PATH, and only with all its programs", (t) => {
  const { folder, bin } = newMachine(t);
  const installed = fs.realpathSync(writePostgres(join(folder, "pg 16", "bin"), 16));
  fs.symlinkSync(join(installed, "postgres"), join(bin, "postgres"));
  assert.equal(postgresCandidates()[0], installed);
  fs.rmSync(join(installed, "initdb"));
  assert.equal(postgresCandidates().includes(installed), false);
});

test("EPOXY_POSTGRES_BIN names the only PostgreSQL, which must be new enough and match the data", (t) => {
  const { folder } = newMachine(t);
  fs.chmodSync(folder, 0o755);
  if (!isReachable(folder)) return t.skip("the user nobody cannot reach TMPDIR");
  process.env.EPOXY_POSTGRES_BIN = writePostgres(folder, 16);
  assert.deepEqual([findPostgres(), findPostgres(16), findPostgres(17)], [folder, folder, null]);
  writePostgres(folder, 14);
  assert.equal(findPostgres(), null);
});

test("root neither uses nor installs a PostgreSQL where the user nobody cannot reach it", {
  skip: !isRoot() && "needs root",
}, (t) => {
  const { folder } = newMachine(t);
  process.env.EPOXY_POSTGRES_BIN = writePostgres(join(folder, "pg"), 16);
  assert.deepEqual(
    [findPostgres(), postgres.candidates(), postgresCacheFolder()],
    [null, [], "/var/cache/epoxy"],
  );
  assert.equal(fs.statSync(folder).mode & 0o777, 0o700);
});

test("PostgreSQL comes from conda-forge with all its programs, before apt-get", async (t) => {
  const chmod = onPath("chmod");
  const machine = newMachine(t);
  fs.symlinkSync(chmod, join(machine.bin, "chmod"));
  machine.add("micromamba", condaInstall(writePostgres(machine.made, 18)));
  machine.add("apt-get", "exit 1");
  writePostgres(machine.bin, 14);
  const { path } = await installPostgres(machine);
  assert.deepEqual(fs.readdirSync(dirname(path)).sort(), [...postgres.files].sort());
  assert.match(machine.calls().join("\n"), /^micromamba install .*conda-forge postgresql=\d+$/);
});

for (const major of [14, 16]) {
  const name =
    major === 14
      ? "does not install a PostgreSQL that is too old"
      : "installs PostgreSQL without a system cluster";
  test(`apt-get ${name}`, { skip: process.platform !== "linux" && "needs Linux" }, async (t) => {
    const machine = newMachine(t);
    writeProgram(join(machine.bin, "sudo"), 'shift; [ "$1" = true ] || exec "$@"');
    machine.add("apt-cache", `echo '  Depends: postgresql-${major}'`);
    machine.add(
      "apt-get",
      `[ "$1" = update ] || cp "${writePostgres(machine.made, major)}/postgres" "${machine.bin}"`,
    );
    machine.add("install", `cp "$4" "${machine.home}/setting"`);
    machine.add("rm", "");
    const { path, failures } = await installPostgres(machine);
    const changes = machine.calls().slice(2);
    if (major === 14)
      return assert.deepEqual(
        [path, changes, [...failures].at(-1)],
        [null, [], "apt-get: it has only version 14"],
      );
    assert.equal(path, join(machine.bin, "postgres"));
    assert.match(
      changes.join("\n"),
      /^install .* (\S+createcluster\.d\S+)\napt-get install .* postgresql-16\nrm -f \1$/,
    );
    assert.equal(
      fs.readFileSync(join(machine.home, "setting"), "utf8"),
      "create_main_cluster = false\n",
    );
  });
}

test("the stores to set up are those of the folder, else those of --store, else Redis", (t) => {
  const { home } = newMachine(t);
  assert.deepEqual(storesOfDev(["--port", "8100", "--json"]), ["redis"]);
  assert.deepEqual(storesOfDev(["--tls", "--store", "postgres", "--data", home]), ["postgres"]);
  assert.deepEqual(storesOfDev(["--store=redis,postgres"]), ["redis", "postgres"]);
  fs.writeFileSync(join(home, "dev.json"), JSON.stringify({ format: 2, stores: ["postgres"] }));
  assert.deepEqual(storesOfDev(["--data", home]), ["postgres"]);
  assert.deepEqual(
    [storesOfProgram(["--seeds", "3"]), storesOfProgram(["--store", "mixed"])],
    [["redis"], ["redis", "postgres"]],
  );
});

/**
 * A checkout without node_modules. Its downloads fail. Its path has a space, and a symbolic link
 * as TMPDIR has on macOS.
 */
function newCheckout(machine) {
  const checkout = join(machine.folder, "checkout");
  fs.mkdirSync(join(machine.folder, "my checkout"));
  fs.symlinkSync("my checkout", checkout);
  for (const path of [
    "scripts",
    "cli/epoxy.mjs",
    "package.json",
    "package-lock.json",
    "tsconfig.build.json",
  ]) {
    fs.cpSync(join(root, path), join(checkout, path), { recursive: true });
  }
  machine.add("curl", "echo 'curl: (6) Could not resolve host'; exit 6");
  return checkout;
}

test("one message names all that is missing, and how to install it", (t) => {
  const machine = newMachine(t);
  machine.add("npm", "echo 'npm error code ENOTFOUND'; exit 1");
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [join(newCheckout(machine), "scripts/start.mjs")],
    { encoding: "utf8" },
  );
  assert.deepEqual([status, stdout], [1, ""]);
  const [, packages, noRedis, noTemporal] = stderr.split("\n\n");
  assert.match(packages, /npm packages are missing.*registry.*ENOTFOUND/s);
  assert.match(
    noRedis,
    /^Missing: Redis.*https:.*none of micromamba, mamba, conda, pixi is on PATH/s,
  );
  assert.match(
    noTemporal,
    /^Missing: the Temporal CLI.*https:.*Could not resolve host.*Go 1.25 or newer is not installed/s,
  );
});

test("a lock file that npm refuses fails the set-up, and nothing is installed without it", (t) => {
  const machine = newMachine(t);
  process.env.PATH += `:${machine.made}`;
  machine.add("npm", `[ "$1" != ci ] || { echo 'npm error code EUSAGE'; exit 1; }`);
  const { status, stderr } = spawnSync(
    process.execPath,
    [join(newCheckout(machine), "scripts/setup.mjs"), "--no-build"],
    {
      encoding: "utf8",
    },
  );
  assert.deepEqual([status, machine.calls().length], [1, 1]);
  assert.match(stderr, /update package-lock\.json.*EUSAGE/s);
});

test("`npm start` misses PostgreSQL only with --store postgres, and then does not look for Redis", (t) => {
  const machine = newMachine(t);
  machine.add("npm", "exit 1");
  process.env.EPOXY_POSTGRES_BIN = machine.home;
  const start = join(newCheckout(machine), "scripts/start.mjs");
  const errorsOf = (...args) =>
    spawnSync(process.execPath, [start, ...args], { encoding: "utf8" }).stderr;
  assert.doesNotMatch(errorsOf(), /PostgreSQL/);
  const errors = errorsOf("--store", "postgres");
  assert.match(errors, /Missing: PostgreSQL \(15 or newer\).*https:.*EPOXY_POSTGRES_BIN names /s);
  assert.doesNotMatch(errors, /Redis/);
});

test("`epoxy` before the set-up says what to run", (t) => {
  const { status, stderr } = spawnSync(
    process.execPath,
    [join(newCheckout(newMachine(t)), "cli/epoxy.mjs"), "dev"],
    { encoding: "utf8" },
  );
  assert.equal(status, 1);
  assert.match(stderr, /Run `npm start`/);
});

test("packages and programs are installed at the same time, and a signal leaves no partial installation", async (t) => {
  const machine = newMachine(t);
  for (const name of ["npm", "micromamba"]) machine.add(name, "exec sleep 600");
  const child = spawn(process.execPath, [join(newCheckout(machine), "scripts/start.mjs")], {
    stdio: "ignore",
  });
  t.after(() => child.kill());
  await eventually("both run", hangTimeoutMs, () =>
    ["npm", "micromamba"].every((name) => machine.calls().some((line) => line.startsWith(name))),
  );
  child.kill("SIGTERM");
  assert.deepEqual(await once(child, "exit"), [143, null]);
  assert.deepEqual(fs.readdirSync(cacheFolder(), { recursive: true }), ["bin"]);
});

test("two set-ups of one checkout install the packages once, also after a set-up that was killed", async (t) => {
  const machine = newMachine(t);
  const checkout = newCheckout(machine);
  process.env.PATH += `:${machine.made}`;
  const go = join(machine.folder, "go-on");
  machine.add(
    "npm",
    `until [ -e "${go}" ]; do sleep 0.1; done; mkdir node_modules; cp package-lock.json node_modules/.package-lock.json`,
  );
  fs.symlinkSync(`${spawnSync("env").pid}`, join(checkout, ".setup.lock"));
  const start = () => {
    const child = spawn(process.execPath, [join(checkout, "scripts/setup.mjs"), "--no-build"], {
      stdio: ["ignore", "ignore", "pipe"],
    });
    t.after(() => child.kill());
    return { printed: once(child.stderr, "data"), ended: once(child, "exit") };
  };
  const first = start();
  await eventually("npm runs", hangTimeoutMs, () => machine.calls().length > 0);
  const second = start();
  await second.printed;
  fs.writeFileSync(go, "");
  assert.deepEqual((await Promise.all([first.ended, second.ended])).flat(), [0, null, 0, null]);
  assert.equal(machine.calls().length, 1);
  assert.equal(fs.readdirSync(checkout).includes(".setup.lock"), false);
});

const needsTerminal = {
  skip:
    (process.platform !== "linux" && "needs Linux") ||
    (!outputOf("script", "--version")?.includes("util-linux") && "script of util-linux is missing"),
};

/**
 * Runs the set-up in a pseudo-terminal. Only the system's package manager has Redis and Temporal,
 * and npm runs beside it until `finishNpm`.
 */
function setUpAtTerminal(t, { manager = "apt-get", env = {}, redirection = "" } = {}) {
  const script = onPath("script");
  const machine = newMachine(t);
  const { made, bin, home } = machine;
  writeProgram(join(bin, "sudo"), 'shift; [ "$1" = true ] || exec "$@"');
  machine.add("npm", `until [ -e "${home}/done" ]; do sleep 0.05; done`);
  if (manager === "brew") machine.add("brew", `cp "${made}/$2"* "${bin}"`);
  else {
    machine.add("apt-get", `[ "$1" = update ] || cp "${made}/valkey-server" "${bin}"`);
    writeProgram(join(bin, "temporal"), temporalVersion);
  }
  const platform = manager === "brew" ? "darwin" : "linux";
  const preload = join(home, "platform.cjs");
  fs.writeFileSync(preload, `Object.defineProperty(process, "platform", { value: "${platform}" })`);
  const program = join(newCheckout(machine), "scripts/setup.mjs");
  const line = `exec "${process.execPath}" -r "${preload}" "${program}" --no-build ${redirection}`;
  const child = spawn(script, ["-qec", line, "/dev/null"], {
    env: { ...process.env, SHELL: "/bin/sh", TERM: "xterm", CI: "", ...env },
  });
  t.after(() => child.kill("SIGKILL"));
  const ended = once(child, "close");
  let screen = "";
  child.stdout.on("data", (chunk) => (screen += chunk));
  const finishNpm = () => fs.writeFileSync(join(home, "done"), "");
  return {
    screen: () => screen,
    installs: () => machine.calls().filter((call) => call.startsWith(manager)),
    isAsked: (what) => until(`it asks for ${what}`, () => screen.endsWith(`${what}? [y/N] `)),
    type: (keys) => child.stdin.write(keys),
    async exitCode() {
      finishNpm();
      return (await ended)[0];
    },
  };
}

test("at a terminal, apt-get runs only after a yes", needsTerminal, async (t) => {
  const terminal = setUpAtTerminal(t);
  await terminal.isAsked("apt-get install redis-server");
  assert.deepEqual(terminal.installs(), []);
  terminal.type("y\n");
  assert.equal(await terminal.exitCode(), 0, terminal.screen());
  assert.match(terminal.installs().join(), /^apt-get update,apt-get install .* redis-server$/);
});

for (const [name, keys, code] of [
  ["a no", "n\n", 1],
  ["Enter alone", "\n", 1],
  ["Ctrl-D", "\x04", 1],
  ["Ctrl-C", "\x03", 130],
]) {
  test(`after ${name}, nothing is installed system-wide`, needsTerminal, async (t) => {
    const terminal = setUpAtTerminal(t, { manager: "brew" });
    await terminal.isAsked("brew install valkey");
    terminal.type(keys);
    if (keys.endsWith("\n")) {
      await terminal.isAsked("brew install temporal");
      terminal.type(keys);
    }
    assert.equal(await terminal.exitCode(), code, terminal.screen());
    assert.deepEqual(terminal.installs(), []);
    if (code === 1) assert.match(terminal.screen(), /Missing: Redis.*brew: you declined/s);
  });
}

test("each installation has its own question", needsTerminal, async (t) => {
  const terminal = setUpAtTerminal(t, { manager: "brew" });
  await terminal.isAsked("brew install valkey");
  terminal.type("no\n");
  await terminal.isAsked("brew install temporal");
  terminal.type("Yes\n");
  assert.equal(await terminal.exitCode(), 1);
  assert.deepEqual(terminal.installs(), ["brew install temporal"]);
});

for (const options of [
  { env: { CI: "true" } },
  { redirection: "< /dev/null" },
  { redirection: "2> /dev/null" },
]) {
  test(`an unattended run is not asked: ${JSON.stringify(options)}`, needsTerminal, async (t) => {
    const terminal = setUpAtTerminal(t, options);
    await until("apt-get installs", () => terminal.installs().length === 2);
    assert.equal(await terminal.exitCode(), 0);
    assert.doesNotMatch(terminal.screen(), /y\/N/);
  });
}

test("the progress of other steps does not overwrite a question", async (t) => {
  newMachine(t);
  Object.assign(process.env, { TERM: "xterm", CI: "" });
  const input = Object.assign(new PassThrough(), { isTTY: true });
  t.mock.getter(process, "stdin", () => input);
  const written = [];
  const progress = createProgress({ isTTY: true, write: (text) => written.push(text) });
  await progress.during("Redis", async () => {
    const answer = progress.confirm("Install?", new AbortController().signal);
    await progress.during("build", async () => undefined);
    assert.equal(written.at(-1), "Install? [y/N] ");
    input.write("y\n");
    assert.equal(await answer, true);
  });
  progress.end();
});

test("the package managers run without their telemetry", async (t) => {
  const machine = newMachine(t);
  machine.add("conda", "env | grep -E '^(CONDA|HOMEBREW)_.*ANA'; exit 1");
  fs.symlinkSync(onPath("grep", "/usr/bin:/bin"), join(machine.bin, "grep"));
  const [{ failures }] = await machine.install();
  for (const variable of [
    "CONDA_ANACONDA_ANON_USAGE=no",
    "CONDA_PLUGINS_ANACONDA_TELEMETRY=false",
    "HOMEBREW_NO_ANALYTICS=1",
  ])
    assert.ok([...failures].join().includes(variable), variable);
});

test("on a terminal the progress is one line, which is erased at the end", async (t) => {
  newMachine(t);
  process.env.TERM = "xterm";
  const written = [];
  const progress = createProgress({
    isTTY: true,
    columns: 50,
    write: (text) => written.push(text),
  });
  await progress.during("npm packages", () =>
    progress.during("a step with a very long name", async () => undefined),
  );
  progress.end();
  assert.match(written[1], /Setting up \(\d+ s\): npm packages, a step/);
  assert.ok(
    written.every(
      (text) => text.startsWith("\r\x1b[K") && !text.includes("\n") && text.length < 4 + 50,
    ),
  );
  assert.equal(written.at(-1), "\r\x1b[K");
});
