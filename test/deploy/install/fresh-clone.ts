/**
 * The README's two commands on a fresh clone, with an empty cache, as a user without root, Redis,
 * Temporal or Go. As on a Mac, TMPDIR is a symbolic link, and the clone's path has a space. Needs
 * the network.
 */
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  symlinkSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { after, before, describe, test } from "node:test";
import { reportCounts } from "../../../scripts/counts.mjs";
import { findCondaManager } from "../../../scripts/setup/conda.mjs";
import { root } from "../../../scripts/setup/run.mjs";
import { installNode, installNpm } from "../../../scripts/setup/toolchain.mjs";
import { apiAt } from "../../support/api.ts";
import { freeBase } from "../../support/cluster.ts";
import { eventually, scaled } from "../../support/wait.ts";

const nobody = 65534;
const withheld = /^(go|sudo|temporal|chromium.*|nginx|(redis|valkey)-.*)$/;
/**
 * Only against hanging. The time to the first put is printed, because it depends on the machine and
 * the network.
 */
const startMs = scaled(15 * 60_000);

const skip = findCondaManager() === null && "needs micromamba, mamba, conda or pixi on PATH";
let testsPassed = 0;

describe("a fresh clone with Node 20 and npm 10", { skip }, () => testFreshClone("20", "10"));
describe("a fresh clone with Node 26 and npm 12", { skip }, () => testFreshClone("26", "12"));

function testFreshClone(nodeVersion: string, npmVersion: string): void {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-fresh-"));
  const [clone, home, cache, bin, tmp] = ["my epoxy", "home", "cache", "bin", "tmp"].map((name) =>
    join(folder, name),
  );
  const user = process.getuid() === 0 ? { uid: nobody, gid: nobody } : {};
  const inherited = Object.entries(process.env).filter(
    ([name]) => !/^(npm_|XDG_|TEMPORAL_|EPOXY_|NODE_TEST_|CI$|USER$|LOGNAME$)/.test(name),
  );
  const env = {
    ...Object.fromEntries(inherited),
    HOME: home,
    XDG_CACHE_HOME: cache,
    PATH: bin,
    TMPDIR: join(folder, "link"),
  };

  function start(program, ...args) {
    const child = spawn(program, args, {
      cwd: clone,
      env,
      ...user,
      stdio: ["ignore", "pipe", "pipe"],
    });
    const started = {
      child,
      output: "",
      ended: once(child, "close").then(([code]) => ({ code, output: started.output })),
    };
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (chunk) => (started.output += chunk));
    return started;
  }

  before(() => {
    chmodSync(folder, 0o755);
    execFileSync("git", ["clone", "--quiet", "--no-hardlinks", root, clone]);
    for (const each of [home, cache, bin, tmp]) mkdirSync(each);
    symlinkSync(tmp, env.TMPDIR);
    const linked = new Set();
    // Copies, because the user may not reach the cache.
    const toolchain = [installNode(nodeVersion), installNpm(npmVersion)].map((from, nth) => {
      cpSync(dirname(from), join(folder, `toolchain-${nth}`), {
        recursive: true,
        verbatimSymlinks: true,
      });
      return join(folder, `toolchain-${nth}`, ".bin");
    });
    for (const from of [...toolchain, ...process.env.PATH.split(delimiter)].filter(
      (each) => existsSync(each) && !each.includes("node_modules"),
    )) {
      for (const name of readdirSync(from).filter(
        (each) => !withheld.test(each) && !linked.has(each),
      )) {
        linked.add(name);
        symlinkSync(join(from, name), join(bin, name));
      }
    }
    if (user.uid !== undefined)
      execFileSync("chown", ["-R", `${nobody}:${nobody}`, clone, home, cache, tmp]);
  });
  after(() => rmSync(folder, { recursive: true, force: true }));

  test("PATH has these versions", async () => {
    const { output } = await start("sh", "-c", "node --version; npm --version").ended;
    assert.match(output, new RegExp(`^v${nodeVersion}\\..*\\n${npmVersion}\\.`));
  });

  test("`epoxy` before the set-up says what to run", async () => {
    const { code, output } = await start("node", "cli/epoxy.mjs", "dev").ended;
    assert.equal(code, 1, output);
    assert.match(output, /Run `npm start`/);
  });

  test("`npm start` sets up in the cache and serves a put, and then `epoxy` works", async (t) => {
    const port = await freeBase();
    const sinceMs = performance.now();
    const npm = start("npm", "start", "--", "--port", `${port}`);
    t.after(() => npm.child.kill());
    const url = `http://127.0.0.1:${port + 10}`;
    await eventually(
      "the console's URL is printed",
      startMs,
      () => npm.output.includes(url) || npm.child.exitCode !== null,
      250,
    );
    assert.equal(npm.child.exitCode, null, npm.output);
    assert.equal((await apiAt(url).put("greeting", "hello")).status, 200);
    t.diagnostic(
      `the first put was served after ${Math.round((performance.now() - sinceMs) / 1000)} s`,
    );

    assert.doesNotMatch(npm.output, /system-wide|with Go/);
    assert.deepEqual(readdirSync(join(cache, "epoxy", "bin")).sort(), [
      "temporal",
      "valkey-cli",
      "valkey-server",
    ]);
    assert.deepEqual(readdirSync(home), [".npm"]);
    const read = await start(
      "node",
      "cli/epoxy.mjs",
      "--api",
      `http://127.0.0.1:${port + 20}`,
      "get",
      "greeting",
    ).ended;
    assert.deepEqual([read.code, read.output.split("\n").at(-1)], [0, "hello"], read.output);

    npm.child.kill("SIGINT");
    await npm.ended;
    const left = readdirSync(tmp).filter((name) => name.startsWith("epoxy"));
    assert.deepEqual(left, []);
  });

  test("`npm test` passes", async (t) => {
    const sinceMs = performance.now();
    const { code, output } = await start("npm", "test").ended;
    assert.equal(code, 0, output.slice(-20_000));
    const summary = output.trim().split("\n").at(-1);
    t.diagnostic(`${summary}, in ${Math.round((performance.now() - sinceMs) / 1000)} s`);
    testsPassed += Number.parseInt(summary, 10);
    reportCounts({ tests: testsPassed });
  });
}
