/** What a release is tested with besides `.ci/run`. */
import { spawnSync } from "node:child_process";
import { findGo } from "../../bench/etcd/programs.ts";
import { findCondaManager } from "../../scripts/setup/conda.mjs";
import { postgresMajor } from "../../scripts/setup/programs.mjs";
import { findConsulClient, findPatroni, findPostgres, isRoot, onPath, postgresMajorMin } from "../../scripts/tools.mjs";
import { systemPath } from "../deploy/node/programs.ts";
import { suites } from "../faults/torture/catalog.ts";
import { lacksCompiler } from "../faults/torture/disk/synced.ts";
import { hasCitus } from "../support/citus.ts";

type Common = {
  readonly name: string;
  readonly what: string;
  /** The module that imports all the code that the step runs. Without it, any change to the shipped code discards the result. */
  readonly program?: string;
  /** What this machine lacks for it, or null. */
  readonly lacks?: () => string | null;
};
/** One command. `maySkip`: it counts as passed although some of its tests were skipped. */
export type Suite = Common & { readonly command: string; readonly maySkip?: boolean };
/** Many runs with consecutive seeds. They are made in batches, which add up over several calls. */
export type Campaign = Common & {
  readonly runs: number;
  readonly batch: number;
  /** @param nth how many batches came before */
  commandOf(from: number, count: number, nth: number): string;
};
export type Step = Suite | Campaign;

const programs =
  (...names: string[]) =>
  () =>
    names.filter((name) => onPath(name) === null && onPath(name, systemPath) === null).join(", ") || null;
const asRoot = (lacks: () => string | null) => () => (isRoot() ? lacks() : "root");
const postgres = () => (findPostgres() === null ? "PostgreSQL" : null);
const citus = () => (hasCitus() ? null : "Citus");
const containers = ["buildah", "containerd", "runc", "iptables", "conntrack", "ip"];

const lacksCommit = (commit: string) =>
  spawnSync("git", ["cat-file", "-e", `${commit}^{commit}`]).status === 0 ? null : "the git history";

function upgrade(release: string, commit: string, store?: string): Suite {
  return {
    name: ["upgrade", commit, store].filter(Boolean).join("-"),
    what: `A rolling upgrade from ${release} (${commit}) under load, and back, on ${store === undefined ? "Redis" : "PostgreSQL"}`,
    command: `npm run test:upgrade -- ${commit} ${store ?? ""}`.trim(),
    lacks: () => lacksCommit(commit) ?? (store === undefined ? null : postgres()),
  };
}

/** The mixes of stores take turns. One of three consecutive batches has two servers in each datacenter, each time with another mix. */
const onProcesses = (mixes: readonly string[]) => (from: number, count: number, nth: number) => {
  const options = `--stores ${mixes[nth % mixes.length]} --servers ${(nth + Math.floor(nth / 3)) % 3 === 1 ? 2 : 1}`;
  return `npm run faults -- stack --processes ${options} --seeds ${count} --from ${from}`;
};

/** A seed repeats the choice of faults. Each command has its own report, so that of a failure is kept. */
const torture = (cases: readonly string[], seed = 1, report = cases[0]) =>
  `npm run faults -- torture ${cases.map((name) => `--case ${name}`).join(" ")} --seed ${seed} --out .epoxy/torture/${report}`;
const powerLosses = ["outages", "outages-postgres", "power-loss-everysec"];
const partialFaults = ["partial", "partial-two-servers", "partial-of-five"];
const otherCases = suites
  .flatMap(({ cases }) => cases)
  .filter(({ name }) => ![...powerLosses, ...partialFaults].includes(name) && !name.startsWith("soak"));
const CASES_IN_BATCH = 3;

export const steps: readonly Step[] = [
  {
    name: "install",
    what: "A fresh clone with an empty cache, and the packages from tarballs and git",
    command: "npm run test:install",
    lacks: () => (findCondaManager() === null ? "micromamba" : null),
  },
  upgrade("0.1.0", "45021fa"),
  upgrade("a build between 0.1.0 and 0.2.0", "c018463"),
  upgrade("0.2.0", "35da3269"),
  upgrade("0.2.0", "35da3269", "postgres"),
  {
    name: "guides",
    what: "The operating guides, on containers with systemd",
    command: "npm run test:guide",
    lacks: asRoot(programs("debootstrap", "systemd-nspawn", "ip")),
  },
  { name: "chart", what: "The Helm chart and its guide, on a kubelet", command: "npm run test:deploy", lacks: programs(...containers) },
  { name: "compose", what: "The compose guide, on Docker engines", command: "npm run test:compose", lacks: programs(...containers) },
  { name: "generators", what: "Clients from four OpenAPI generators", command: "npm run test:generators" },
  {
    name: "consul-tools",
    what: "The Consul CLI, OpenTofu, Traefik and py-consul, on gateways",
    command: "npm run test:slow -- consul/tools",
  },
  {
    name: "patroni",
    what: "Patroni's failover between datacenters, on gateways",
    command: "npm run test:patroni",
    lacks: () => (findPatroni() === null ? "Patroni" : postgres()),
  },
  {
    name: "vault",
    what: "Vault's failover between datacenters, after the deletions of 300,000 expired tokens",
    command: "npm run test:vault",
    lacks: () => ((findConsulClient("vault") ?? findCondaManager()) === null ? "Vault" : null),
  },
  ...[22, 24].map((major) => ({
    name: `node-${major}`,
    what: `\`npm test\` on Node ${major}`,
    command: `npm run test:node -- ${major}`,
    maySkip: true,
  })),
  ...[postgresMajorMin, postgresMajor].map((major) => ({
    name: `postgres-${major}`,
    what: `The tests of the store on PostgreSQL ${major}`,
    command: `npm run test:postgres -- ${major}`,
    // Those of Citus.
    maySkip: true,
    lacks: () => ((findPostgres(major) ?? findCondaManager()) === null ? `PostgreSQL ${major}` : null),
  })),
  {
    name: "citus",
    what: "The store's contract and faults on Citus",
    command: "npm run test:slow -- postgres/citus",
    lacks: citus,
  },
  { name: "mutants", what: "Every planted bug is caught", command: "npm run mutants -- --seconds 0" },
  { name: "explorer", what: "Every order of events, within small bounds", command: "npm run explore", program: "test/explore/main.ts" },
  {
    name: "simulator",
    what: "Simulated clusters under random faults",
    runs: 5_000,
    batch: 250,
    program: "sim/main.ts",
    commandOf: (from, count) => `npm run sim -- --seeds ${count} --from ${from}`,
  },
  {
    name: "client",
    what: "The client's promises under faults, in the simulator",
    runs: 2_000,
    batch: 100,
    program: "test/faults/stack/sim/run.ts",
    commandOf: (from, count) => `npm run faults -- stack --seeds ${count} --from ${from}`,
  },
  {
    name: "slowdown",
    what: "One region's fault delays the others by a bounded number of round trips, in virtual time",
    command: "npm run faults -- slowdown",
  },
  {
    name: "processes",
    what: "The same on real processes, with Redis, PostgreSQL or both, a third with two servers per datacenter",
    runs: 84,
    batch: 2,
    commandOf: onProcesses(["redis,redis,redis", "postgres,postgres,postgres", "redis,postgres,redis"]),
    lacks: () => postgres() ?? lacksCompiler(),
  },
  {
    name: "processes-citus",
    what: "The same with Redis, PostgreSQL and Citus in one cluster",
    runs: 18,
    batch: 2,
    commandOf: onProcesses(["postgres,citus,redis"]),
    lacks: () => citus() ?? lacksCompiler(),
  },
  {
    name: "power-loss",
    what: "Kills and power losses of one datacenter and of all, on Redis and on PostgreSQL",
    command: torture(powerLosses),
    lacks: () => postgres() ?? lacksCompiler(),
  },
  {
    name: "partial-faults",
    what: "Cut links, one-way partitions, slow stores and frozen servers, on real processes",
    command: torture(partialFaults),
  },
  {
    name: "mixed-74b961ca",
    what: "The same in a cluster that mixes this build with 74b961ca",
    command: `${torture(partialFaults, 1, "baseline")} --baseline 74b961ca`,
    lacks: () => lacksCommit("74b961ca"),
  },
  {
    name: "soak",
    what: "An hour of load and faults on PostgreSQL, in which table sizes and commit latency level off",
    command: torture(["soak-postgres"]),
    lacks: () => postgres() ?? lacksCompiler(),
  },
  {
    name: "torture",
    what: "The other faults on real processes, such as partitions, corrupt logs and wrong clocks, one run of each",
    runs: otherCases.length,
    batch: CASES_IN_BATCH,
    commandOf: (from, count, nth) =>
      torture(
        otherCases.slice(nth * CASES_IN_BATCH, nth * CASES_IN_BATCH + count).map(({ name }) => name),
        from,
      ),
    lacks: () => otherCases.map(({ needs }) => needs?.()).find(Boolean) ?? null,
  },
  { name: "fuzz", what: "Forged peer messages and malformed requests", command: "npm run faults -- fuzz --seed 1" },
  { name: "cost", what: "No input costs more than in proportion to its size", command: "npm run faults -- cost" },
  {
    name: "checker",
    what: "The linearizability checker agrees with Porcupine",
    command: "npm run test:slow -- sim/oracle",
    lacks: () => (findGo() === null ? "Go" : null),
  },
];
