/**
 * What a release is tested with besides `.ci/run`. Together the steps should take about six hours
 * on two cores.
 */
import { spawnSync } from "node:child_process";
import { findCondaManager } from "../../scripts/setup/conda.mjs";
import { postgresMajor } from "../../scripts/setup/programs.mjs";
import {
  findConsulClient,
  findPatroni,
  findPostgres,
  isRoot,
  onPath,
  postgresMajorMin,
} from "../../scripts/tools.mjs";
import { releases } from "../deploy/install/releases.ts";
import { systemPath } from "../deploy/node/programs.ts";
import { suites } from "../faults/torture/catalog.ts";
import { lacksCompiler } from "../faults/torture/disk/synced.ts";
import { hasCitus } from "../support/citus.ts";
import { repository } from "../support/doc-blocks.ts";

export type Step = {
  readonly name: string;
  readonly what: string;
  /** What a pass does not show. */
  readonly limit: string;
  /**
   * Each runs whole, and makes one record. It is split at spaces, without a shell. `FROM` stands
   * for its first seed, and `SEEDS` for their number.
   */
  readonly commands: readonly string[];
  /** For each command; default 1. */
  readonly seeds?: number;
  /** It runs in one process without real timeouts, so two such commands may run at once. */
  readonly isInMemory?: boolean;
  readonly maySkip?: boolean;
  /** What this machine lacks for it, or null. */
  readonly lacks?: () => string | null;
};
export type Command = { readonly command: string; readonly seeds?: readonly [number, number] };

/** By default each release has seeds of its own, such as those from 400000 for 0.4.0. */
export function commandsOf(
  { commands, seeds = 1 }: Step,
  volume: { release: string; from?: number; times?: number },
): Command[] {
  const [major, minor, patch] = volume.release.split(".").map((part) => Number.parseInt(part, 10));
  const { from = 10_000_000 * major + 100_000 * minor + 1_000 * patch, times = 1 } = volume;
  return commands.map((command, nth) => {
    if (!command.includes("FROM")) return { command };
    const count = command.includes("SEEDS")
      ? seeds * times
      : Number(/--seeds (\d+)/.exec(command)?.[1] ?? 1);
    const first = from + nth * seeds * times;
    return {
      command: command.replace("FROM", `${first}`).replace("SEEDS", `${count}`),
      seeds: [first, first + count - 1],
    };
  });
}

const programs =
  (...names: string[]) =>
  () =>
    names.filter((name) => onPath(name) === null && onPath(name, systemPath) === null).join(", ") ||
    null;
const containers = programs("buildah", "containerd", "runc", "iptables", "conntrack", "ip");
const postgres = () => (findPostgres() === null ? "PostgreSQL" : null);
const conda = () => (findCondaManager() === null ? "micromamba" : null);
const succeeds = (...words: string[]) => spawnSync("git", words, { cwd: repository }).status === 0;
const history = () =>
  releases.every((commit) => succeeds("cat-file", "-e", `${commit}^{commit}`))
    ? null
    : "the git history";

/** `npm audit` exits with 1 both for a finding and for a registry that does not serve audits. */
function advisories(): string | null {
  const { stdout } = spawnSync("npm", ["audit", "--json"], { cwd: repository, encoding: "utf8" });
  return stdout.includes('"auditReportVersion"') ? null : "a registry that serves audits";
}

const previous = releases.at(-1);
const TSX = "node --import tsx";
const onProcesses = (stores: string, servers: number) =>
  `npm run faults -- stack --processes --stores ${stores} --servers ${servers} --seeds SEEDS --from FROM`;

/** Each command has its own report, so that of a failure is kept. */
const torture = (cases: readonly string[], options = "", report = cases[0]) =>
  `npm run faults -- torture ${cases.map((name) => `--case ${name}`).join(" ")} --seed FROM --out .epoxy/torture/${report} ${options}`.trim();
const casesOf = (...names: string[]) =>
  suites
    .filter(({ suite }) => names.includes(suite))
    .flatMap(({ cases }) => cases.map(({ name }) => name));
const allCases = suites.flatMap(({ cases }) => cases);

/** Those that a change most often breaks come first. */
export const steps: readonly Step[] = [
  {
    name: "simulator",
    what: "Simulated clusters under random faults, also mixed with the previous release",
    limit: "A voter that is lost just before an epoch that needs it is restarted.",
    commands: [
      ...Array(2).fill("npm run sim -- --seeds SEEDS --from FROM"),
      `npm run sim -- --seeds 40 --from FROM --baseline ${previous}`,
    ],
    seeds: 250,
    isInMemory: true,
    lacks: history,
  },
  {
    name: "client",
    what: "The client's promises, simulated",
    limit: "With membership changes, a wrong clock is corrected when the faults end.",
    commands: Array(2).fill("npm run faults -- stack --seeds SEEDS --from FROM"),
    seeds: 60,
    isInMemory: true,
  },
  {
    name: "slowdown",
    what: "The matrix of one bad region",
    limit: "One seed. Most [bounds](#the-protocol) are measured.",
    commands: ["npm run faults -- slowdown --seeds SEEDS --from FROM"],
    isInMemory: true,
  },
  {
    name: "explorer",
    what: "Orders of events in small clusters",
    limit: "Large bounds get a minute each.",
    commands: ["env SEED=FROM npm run explore"],
    isInMemory: true,
  },
  {
    name: "nightly",
    what: "The nightly tier of the test files",
    limit: "The comparison with etcd is skipped without etcd.",
    commands: ["env CI=true npm test -- --nightly"],
    maySkip: true,
    lacks: () => postgres() ?? (findPatroni() === null ? "the test tools" : null),
  },
  {
    name: "upgrade",
    what: "A rolling upgrade from the previous release and back, without a failed request. The stores, workflows, backup and export of each older release, after all its processes were killed under load",
    limit:
      "The unfinished membership change waits for a datacenter that has not started. Learners and locks only in the rolling upgrade, whose programs slow down while a datacenter joins.",
    commands: [
      // The words are the store, the servers of each datacenter, and the learners.
      ...["redis 1 2", "postgres 1 2", "redis 2", "postgres 2"].map(
        (words) => `upgrade.ts ${previous} ${words}`,
      ),
      ...releases.slice(0, -1).map((commit) => `upgrade-stopped.ts ${commit}`),
      // The first two builds lack PostgreSQL.
      ...releases.slice(2, -1).map((commit) => `upgrade-stopped.ts ${commit} postgres`),
    ].map((words) => `${TSX} test/deploy/install/${words}`),
    lacks: () => history() ?? postgres() ?? programs("python3", "go")(),
  },
  {
    name: "old-clients",
    what: "The previous release's clients in TypeScript, Python and Go: keys, TTLs, plain and ordered locks, and watches",
    limit: "No faults. Caches only in TypeScript.",
    commands: [`${TSX} test/deploy/install/old-clients.ts`],
    lacks: () => history() ?? programs("python3", "go")(),
  },
  {
    name: "older-temporal",
    what: "A `--data` folder of 0.4.0 and Temporal CLI 1.5.1 opens with the current Temporal",
    limit: "One key, and one datacenter that joins.",
    commands: [`${TSX} test/release/older-temporal.ts`],
    lacks: () => history() ?? programs("go")(),
  },
  {
    name: "install",
    what: "`npm start` and `npm test` on fresh clones with Node 20 and 26, `npm test` with Node 22, and installation with npm 10 to 12",
    limit: "Linux only.",
    commands: [`${TSX} --test test/deploy/install/main.ts`, "npm run test:node -- 22"],
    maySkip: true,
    lacks: conda,
  },
  {
    name: "runtimes",
    what: "The packed client in Node 20 to 26, Bun, Deno, workerd, Next.js, Jest, Vitest and TypeScript 5",
    limit: "Pinned versions on one machine, and no hosting platform.",
    commands: [`${TSX} test/runtimes/main.ts`],
  },
  {
    name: "publish",
    what: "Building, publishing and installing the release",
    limit:
      "Loopback registries, without trusted publishing. The base image and the arm64 image are stand-ins.",
    commands: [`${TSX} --test test/deploy/publish/main.ts`],
    lacks: programs("buildah", "skopeo"),
  },
  {
    name: "audit",
    what: "`npm audit` of the packages that ship, including those in the console",
    limit: "Only advisories known on that day. The base image is not audited.",
    commands: ["node scripts/audit.mjs"],
    lacks: advisories,
  },
  {
    name: "processes",
    what: "The client's promises on Redis, PostgreSQL and both",
    limit: "A seed repeats the faults, not their timing.",
    commands: [
      onProcesses("redis,redis,redis", 1),
      onProcesses("postgres,postgres,postgres", 1),
      onProcesses("redis,postgres,redis", 2),
    ],
    seeds: 3,
    lacks: () => postgres() ?? lacksCompiler(),
  },
  {
    name: "languages",
    what: "The TypeScript, Python and Go clients on shared keys and locks, with bounds on their pauses",
    limit: "Faults at one datacenter, on Redis, without WAN delay.",
    commands: ["npm run faults -- clients --seed FROM"],
    lacks: () => history() ?? programs("python3", "go")(),
  },
  {
    name: "outage",
    what: "A region misses ten times its store's capacity, and returns",
    limit: "64 MiB in five minutes, which PostgreSQL may exceed.",
    commands: ["npm run bench -- outage"],
    lacks: postgres,
  },
  {
    name: "torture",
    what: "Crashes, power loss, partitions, corruption, wrong clocks and membership changes",
    limit:
      "One short run of each case. Power loss is emulated. With seven datacenters on two cores, a change of voters [can exceed its bound](measured.md#membership-changes).",
    commands: [
      torture(casesOf("outages", "partial")),
      torture(casesOf("crashes", "pauses", "corruption", "stores", "settings"), "--seconds 15"),
      torture(casesOf("links", "clock", "forgeries", "input", "limits", "builds"), "--seconds 15"),
      torture([
        "mixed",
        "mixed-of-five",
        ...casesOf("overload", "busy-restarts", "low-bandwidth", "workflows", "reconfiguration"),
      ]),
      torture(
        casesOf("drivers", "joining", "leases", "temporal"),
        "--param stopSeconds=5 --param keys=200000 --param handovers=10",
      ),
    ],
    lacks: () => postgres() ?? allCases.map(({ needs }) => needs?.()).find(Boolean) ?? null,
  },
  {
    name: "mixed-builds",
    what: "Partial faults beside servers of the previous release",
    limit: "Redis only.",
    commands: [torture(casesOf("partial"), `--baseline ${previous}`, "baseline")],
    lacks: history,
  },
  {
    name: "postgres",
    what: `The store's tests on PostgreSQL ${postgresMajorMin} and ${postgresMajor}`,
    limit: "Those of Citus are skipped.",
    commands: [postgresMajorMin, postgresMajor].map(
      (major) => `node scripts/test-postgres.mjs ${major}`,
    ),
    maySkip: true,
    lacks: conda,
  },
  {
    name: "citus",
    what: "The store's tests and faults on Citus",
    limit: "Two data nodes, and two fault runs.",
    commands: [
      "npm run test:slow -- postgres/citus",
      onProcesses("postgres,citus,redis", 1),
      // These files skip their Citus cases in every other step.
      "npm test -- postgres/guide.test.ts postgres/standby-wait.test.ts server/store-contents.slow.test.ts server/store-usage.slow.test.ts",
    ],
    seeds: 2,
    lacks: () => (hasCitus() ? lacksCompiler() : "Citus"),
  },
  {
    name: "guides",
    what: "The systemd, Kubernetes and Compose guides",
    limit: "Linux namespaces on one machine.",
    commands: [
      `${TSX} test/deploy/guide/main.ts`,
      `${TSX} test/deploy/kubernetes/main.ts`,
      `${TSX} test/deploy/compose/main.ts`,
    ],
    lacks: () =>
      isRoot() ? (programs("debootstrap", "systemd-nspawn")() ?? containers()) : "root",
  },
  {
    name: "generators",
    what: "Clients generated from OpenAPI",
    limit: "Python, Go, Java and Rust.",
    commands: [`${TSX} --test test/generators/main.ts`],
  },
  {
    name: "failover",
    what: "Patroni and Vault fail over between gateways",
    limit: "No WAN delay. Patroni's replicas use memory stores.",
    commands: [`${TSX} test/consul/tools/patroni.ts`, `${TSX} test/consul/tools/vault.ts`],
    lacks: () =>
      findPatroni() === null
        ? "Patroni"
        : (postgres() ?? (findConsulClient("vault") === null ? conda() : null)),
  },
  {
    name: "fuzz",
    what: "Forged peer messages and malformed requests",
    limit: "Not guided by coverage. CPU time is checked, but not latency.",
    commands: ["npm run faults -- fuzz --seed FROM"],
  },
  {
    name: "cost",
    what: "Cost grows no faster than input",
    limit: "A long block is no failure.",
    commands: ["npm run faults -- cost"],
  },
  {
    name: "mutants",
    what: "Tests catch every planted bug",
    limit: "Each bug names its test.",
    commands: ["npm run mutants -- --seconds 0"],
  },
];
