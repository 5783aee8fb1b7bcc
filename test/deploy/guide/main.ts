/**
 * A part of the release step `guides`: runs the systemd guides in containers, as an operator would.
 * A fence says where its block runs: `on paris and tokyo`, `on every machine` or
 * `on a workstation`. `while tokyo is off` cuts that machine's power for the block, and
 * `while tokyo is lost` for the rest of the guides. `at 10.6.0.1` first moves the machine to that
 * address. Needs root on Debian, with debootstrap and systemd-container.
 */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { reportCounts } from "../../../scripts/counts.mjs";
import { readVersion } from "../../../scripts/release/version.mjs";
import { temporalVersion } from "../../../scripts/setup/programs.mjs";
import { findTemporal, noTelemetry } from "../../../scripts/tools.mjs";
import { type Block, blocksOf, repository } from "../../support/doc-blocks.ts";
import { npmPack } from "../../support/npm-pack.ts";
import { command, createMachine, homeOf, layLine, type Machine } from "./machine.ts";
import { assertServes, installWithSeparateUnits } from "./older-installation.ts";

const PAGES = ["install", "members", "recovery"].map((page) => `docs/operating/${page}.md`);
const ADDRESSES = new Map(
  Object.entries({
    paris: "10.1.0.1",
    tokyo: "10.2.0.1",
    osaka: "10.3.0.1",
    berlin: "10.4.0.1",
    sydney: "10.5.0.1",
    lima: "10.7.0.1",
  }),
);
const EVERYWHERE = "every machine";
const WORKSTATION = "a workstation";
const TEMPORAL = "temporal";
const EXTERNAL_TEMPORAL = "10.9.0.1";
const UNTIL_HEALTHY = "until epoxy status --check; do sleep 2; done";

const temporalCli = realpathSync(findTemporal() ?? assert.fail("the Temporal CLI is missing"));
const folder = mkdtempSync(join(tmpdir(), "epoxy-guide-"));
const line = layLine(folder);
const machines = new Map<string, Machine>();
const lost = new Set<string>();
const blocks = PAGES.flatMap(blocksOf).filter(({ where }) => where !== null);
const npmCache = join(folder, "npm");
/**
 * The guides install one version and upgrade to another. Each is this checkout under that number.
 */
const installed = "0.0.1";
const upgraded = readVersion(repository);
const packages = [...[installed, upgraded].map(pack), packTemporal()];

// Only the older installation uses this Temporal. The guide's machines run their own.
line.join(TEMPORAL, EXTERNAL_TEMPORAL);
const startTemporal = ["server", "start-dev", "--ip", "0.0.0.0", "--db-filename", "temporal.db"];
const temporal = spawn(
  "ip",
  ["netns", "exec", `epoxy-guide-${TEMPORAL}`, temporalCli, ...startTemporal],
  { cwd: folder, env: { ...process.env, ...noTelemetry }, stdio: "ignore" },
);
try {
  for (const block of blocks) await carryOut(block);
  await checkRestored();
  checkOwnTemporal();
  for (const machine of machines.values()) await machine.cutPower();
  await checkOlderInstallation();
  console.log(`guide  ${blocks.length} blocks of ${PAGES.join(", ")} did what they say`);
  reportCounts({ blocks: blocks.length });
} catch (error) {
  for (const machine of [...machines.values()].filter((each) => each.isOn()))
    console.error(
      `The log of ${machine.name}:\n${machine.run("journalctl --unit 'epoxy*' --lines 30 --output cat || true")}`,
    );
  throw error;
} finally {
  for (const machine of machines.values()) await machine.cutPower();
  temporal.kill();
  for (const name of machines.keys()) command("umount", "--lazy", join(folder, name, "root"));
  line.remove();
  rmSync(folder, { recursive: true, force: true });
}

/**
 * The package as `npm pack` makes it, under this version, and what `npm ci` needs for it: the
 * machines reach no registry.
 */
function pack(version: string): string {
  const tree = join(folder, "package");
  if (!existsSync(tree)) {
    command("tar", "--extract", "--file", npmPack(repository, folder), "--directory", folder);
    mkdirSync(npmCache);
    cpSync(tree, join(folder, "installed"), { recursive: true });
    const prefix = ["--prefix", join(folder, "installed"), "--cache", npmCache];
    command("npm", "ci", "--omit=dev", "--ignore-scripts", "--no-audit", "--no-fund", ...prefix);
    rmSync(join(folder, "installed"), { recursive: true });
  }
  for (const file of ["package.json", "package-lock.json"]) {
    const text = readFileSync(join(tree, file), "utf8");
    writeFileSync(
      join(tree, file),
      text.replaceAll(/("name": "epoxy",\s+"version": )"[^"]+"/g, `$1"${version}"`),
    );
  }
  const file = join(folder, `epoxy-${version}.tgz`);
  command("tar", "--create", "--gzip", "--file", file, "--directory", folder, "package");
  return file;
}

/** Stands in for the archive of Temporal's release, under the name that the guide gives it. */
function packTemporal(): string {
  const file = join(folder, `temporal_cli_${temporalVersion}_linux_amd64.tar.gz`);
  cpSync(temporalCli, join(folder, "temporal-cli", "temporal"));
  const source = ["--directory", join(folder, "temporal-cli"), "temporal"];
  command("tar", "--create", "--gzip", "--file", file, ...source);
  return file;
}

async function carryOut(block: Block): Promise<void> {
  const [, names = "", address, down, how] =
    /^(.*?)(?: at (\S+))?(?: while (\w+) is (off|lost))?$/.exec(block.where ?? "") ?? [];
  if (names === EVERYWHERE) return;
  if (names === WORKSTATION) return play({ name: WORKSTATION, run: runOnWorkstation }, block);
  if (down !== undefined) await machineOf(down).cutPower();
  if (down !== undefined && how === "lost") lost.add(down);
  for (const [name, machine] of machines) {
    if (machine.isOn() || name === down || lost.has(name)) continue;
    await machine.boot();
    machine.run(UNTIL_HEALTHY);
  }
  if (address !== undefined) line.move(names, address);
  for (const name of names.split(" and "))
    play(machines.get(name) ?? (await installedMachine(name)), block);
}

/**
 * The restored cluster has the data. A lost datacenter of the old one comes back, and each cluster
 * rejects the other's clients.
 */
async function checkRestored(): Promise<void> {
  const paris = machineOf("paris");
  const sydney = machineOf("sydney");
  await sydney.boot();
  sydney.run("until epoxy health --live; do sleep 2; done");
  const statusAt = (address: string, secrets: string) =>
    paris.run(
      `curl --silent --insecure --output /dev/null --write-out '%{http_code}' --oauth2-bearer "$(cat /etc/epoxy/${secrets}/read-token)" ` +
        `https://${address}:7110/v1/kv/greeting`,
    );
  paris.run(UNTIL_HEALTHY);
  // The first cluster purged tombstones, and the backup has kept the setting.
  assert.match(paris.run("epoxy members purge-tombstones"), /already purges tombstones/);
  assert.equal(statusAt("10.1.0.1", "secrets"), "200");
  assert.equal(statusAt("10.1.0.1", "secrets.old"), "401");
  assert.equal(statusAt("10.6.0.1", "secrets"), "401");
  for (const machine of [paris, machineOf("tokyo")]) assertServes(machine, ["epoxy"], upgraded);
}

/** Other machines cannot reach a datacenter's Temporal, and the datacenter serves without it. */
function checkOwnTemporal(): void {
  const paris = machineOf("paris");
  const connects = (machine: Machine, host: string, port: number) =>
    machine.run(`(: > /dev/tcp/${host}/${port}) 2> /dev/null && echo yes || echo no`) === "yes\n";
  assert.ok(connects(machineOf("tokyo"), "10.1.0.1", 7110));
  for (const port of [7233, 8233]) {
    assert.ok(connects(paris, "127.0.0.1", port), `Temporal listens on ${port}`);
    assert.ok(!connects(machineOf("tokyo"), "10.1.0.1", port), `port ${port} is closed to tokyo`);
  }
  paris.run("systemctl stop epoxy-temporal; systemctl restart epoxy");
  paris.run("until epoxy health; do sleep 2; done; epoxy put without-temporal written");
  assert.ok(!connects(paris, "127.0.0.1", 7233), "Epoxy's unit does not start Temporal");
}

async function checkOlderInstallation(): Promise<void> {
  // The guide's step that installs the package also moves this folder.
  mkdirSync(join(homeOf(folder, "lima"), "secrets"), { recursive: true });
  const lima = await newMachine("lima");
  const blockWith = (part: string) =>
    blocks.find(({ text }) => text.includes(part)) ?? assert.fail(`no block has ${part}`);
  play(lima, blockWith("useradd"));
  installWithSeparateUnits(lima, `${EXTERNAL_TEMPORAL}:7233`);
  play(lima, blockWith("try-restart"));
  assertServes(lima, ["epoxy-server", "epoxy-worker"], upgraded);
  lima.run(`systemctl disable epoxy-server epoxy-worker
    systemctl enable --now epoxy
    ${UNTIL_HEALTHY}`);
  assertServes(lima, ["epoxy"], upgraded);
  // The installation keeps its Temporal, although it has the unit of the bundled one.
  assert.equal(
    lima.run("for state in enabled active; do systemctl is-$state epoxy-temporal || true; done"),
    "disabled\ninactive\n",
  );
}

function machineOf(name: string): Machine {
  return machines.get(name) ?? assert.fail(`no machine is called ${name}`);
}

/**
 * Runs in the checkout, with a home directory of its own. `scp` copies to the folder that is a
 * machine's /root.
 */
function runOnWorkstation(script: string): string {
  const home = join(folder, "workstation");
  mkdirSync(home, { recursive: true });
  const scp = `scp() {
    local target=\${!#}; local host=\${target#root@}; host=\${host%%:*}; local home="${homeOf(folder, "$host")}"
    mkdir -p "$home" && cp "\${@:1:$#-1}" "$home/\${target#*:}"
  }`;
  return command(
    "env",
    `--chdir=${repository}`,
    `HOME=${home}`,
    "npm_config_offline=true",
    "bash",
    "-euo",
    "pipefail",
    "-c",
    `${scp}\n${script}`,
  );
}

/** A new machine on which the blocks for every machine have run. */
async function installedMachine(name: string): Promise<Machine> {
  const machine = await newMachine(name);
  for (const block of blocks.filter(({ where }) => where === EVERYWHERE)) play(machine, block);
  return machine;
}

async function newMachine(name: string): Promise<Machine> {
  const address = ADDRESSES.get(name) ?? assert.fail(`no machine is called ${name}`);
  line.join(name, address);
  const variables = {
    VERSION: installed,
    NAME: name,
    ADDRESS: address,
    OPERATOR_PASSWORD: randomBytes(32).toString("hex"),
    npm_config_registry: command("npm", "config", "get", "registry").trim(),
    npm_config_offline: "true",
  };
  const machine = createMachine(folder, name, { files: packages, variables, npmCache });
  machines.set(name, machine);
  await machine.boot();
  return machine;
}

function play(machine: Pick<Machine, "name" | "run">, { page, line: at, text }: Block): void {
  const startedMs = performance.now();
  const printed = machine.run(text);
  console.log(
    `${page}:${at} on ${machine.name} (${((performance.now() - startedMs) / 1_000).toFixed(1)} s)\n${printed.trimEnd()}`,
  );
}
