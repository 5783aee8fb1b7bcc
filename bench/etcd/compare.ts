/** Prepares the programs, starts the clusters, and runs the chosen parts on them. */
import { statfsSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { CommandError } from "../../cli/exit.ts";
import { describeHardware, describeLoadAverage } from "../paired/report.ts";
import { type Scope, withScope } from "../paired/run.ts";
import { type Candidate, createCandidate } from "./candidate.ts";
import { startEmulatedDisk } from "./emulated-disk.ts";
import { startEpoxy } from "./epoxy-cluster.ts";
import { startEtcd } from "./etcd-cluster.ts";
import { writeResults } from "./files.ts";
import { type Fault, faults } from "./loss.ts";
import { regionParts, regionsOf } from "./network.ts";
import {
  measureContention,
  measureDisks,
  measureLocks,
  measureLoss,
  measureMachine,
  measureRegions,
  type Sitting,
} from "./parts.ts";
import {
  type Build,
  baselineBuild,
  buildEtcd,
  buildGoTool,
  buildIn,
  etcd3Version,
  findEtcd,
  installEtcd3,
  type Programs,
} from "./programs.ts";
import { measureRoundTrips } from "./relay.ts";
import { type CandidateId, candidatesOf, nameOf, type Results } from "./results.ts";
import type { Settings } from "./settings.ts";
import { whyNoSlowDisk } from "./slow-disk.ts";
import { measureWidth } from "./width.ts";

type Base = Omit<Sitting, "candidates">;

/** Five members of etcd need 10 ports, and five datacenters of Epoxy 60. */
const portOffsets: Record<CandidateId, number> = { etcd: 0, epoxy: 10, baseline: 70 };
/** The types of tmpfs and ramfs, on which a sync costs nothing. */
const memoryFileSystems = [0x01021994, 0x858458f6];
/** The longest wait for a cluster to become idle, for each second of `--seconds`. */
const idleTimeoutMsPerSecond = 1_000;

export async function compare(settings: Settings, signal: AbortSignal): Promise<Results> {
  checkMachine();
  // In a scope, so that Ctrl-C waits until a half-built folder is removed from the cache.
  const programs = await withScope(signal, (scope) =>
    scope.acquire(prepare(settings, signal), () => undefined),
  );
  const base = beginSitting(settings, programs);
  const { results, progress } = base;
  const has = (part: Settings["parts"][number]) => settings.parts.includes(part);
  progress(
    `etcd ${programs.etcd.version} (${programs.etcd.path}); the raw figures go to ${settings.out}`,
  );

  const widest = regionParts.findLast(has) ?? "three";
  if (settings.parts.some((part) => part !== "machine" && part !== "width"))
    results.roundTrips.push(
      ...(await withScope(signal, (scope) =>
        measureRoundTrips(scope, programs.goTool, regionsOf[widest]),
      )),
    );
  if (has("machine") || has("three") || has("locks") || has("contention") || has("loss")) {
    await withScope(signal, async (scope) => {
      const injected = has("loss") ? await possibleFaults(scope, base) : [];
      const sitting = { ...base, candidates: await startCandidates(scope, base, programs, 3) };
      if (has("machine")) await measureMachine(sitting);
      if (has("three")) await measureRegions(sitting, "three", has("machine"));
      const isWarm = () => results.runs.length > 0;
      if (has("locks")) await measureLocks(sitting, isWarm());
      if (has("contention")) await measureContention(sitting, isWarm());
      if (has("loss")) await measureLoss(sitting, injected, isWarm());
    });
  }
  if (has("disks")) await withScope(signal, (scope) => compareOnDisks(scope, base, programs));
  if (has("five")) {
    await withScope(signal, async (scope) => {
      await measureRegions(
        {
          ...base,
          candidates: await startCandidates(scope, base, { ...programs, etcd3: null }, 5),
        },
        "five",
        false,
      );
    });
  }
  for (const keys of has("width") ? settings.keys : []) {
    await withScope(signal, async (scope) => {
      const candidates = await startCandidates(scope, base, { ...programs, etcd3: null }, 3);
      await measureWidth(scope, { ...base, candidates }, programs, keys);
    });
  }
  writeResults(settings.out, results);
  progress(`done; the raw figures are in ${settings.out}`);
  return results;
}

/** It has clusters of its own, so that the syncs of the other parts go straight to the disk. */
async function compareOnDisks(scope: Scope, base: Base, programs: Programs): Promise<void> {
  const disk = await startEmulatedDisk(scope, programs.goTool, programs.etcd);
  const problem = await disk.whyUnusable();
  if (problem !== null) return addIncident(base, `the part disks is skipped: ${problem}`);
  const onDisk = { ...programs, etcd: disk.etcd, etcd3: null };
  await measureDisks({ ...base, candidates: await startCandidates(scope, base, onDisk, 3) }, disk);
}

function addIncident({ results, progress }: Base, incident: string): void {
  results.incidents.push(incident);
  progress(incident);
}

async function possibleFaults(scope: Scope, base: Base): Promise<readonly Fault[]> {
  const problem = await whyNoSlowDisk(scope);
  if (problem === null) return faults;
  addIncident(base, `the slow disk is skipped: ${problem}`);
  return faults.filter((fault) => fault !== "slow disk");
}

function checkMachine(): void {
  if (process.platform !== "linux")
    throw new CommandError("the comparison runs only on Linux: it needs /proc and timerfd");
  if (memoryFileSystems.includes(statfsSync(tmpdir()).type))
    throw new CommandError(
      `${tmpdir()} is in memory, so writes would not be durable: set TMPDIR to a folder on a disk`,
    );
}

async function prepare({ baseline, parts }: Settings, signal: AbortSignal): Promise<Programs> {
  const found = findEtcd();
  return {
    epoxy: await checkBuilt(buildIn()),
    baseline: baseline === null ? null : await checkBuilt(await baselineBuild(baseline, signal)),
    goTool: await buildGoTool(signal),
    etcd: found ?? (await buildEtcd(signal)),
    etcd3: parts.includes("machine") ? await installEtcd3(signal) : null,
  };
}

/** Asks the checkout's own script, as its launcher does. */
async function checkBuilt(build: Build): Promise<Build> {
  const script = pathToFileURL(join(build.root, "scripts", "build.mjs")).href;
  const { distIsCurrent } = (await import(script)) as { distIsCurrent(): boolean };
  if (distIsCurrent()) return build;
  throw new CommandError(
    `dist/ is out of date in ${build.root}, and the sources would be measured in its place: run npm run build there`,
  );
}

function beginSitting(settings: Settings, { baseline }: Programs): Base {
  const results: Results = {
    format: 1,
    command: ["npm run bench -- etcd", ...process.argv.slice(2)].join(" "),
    startedAt: new Date().toISOString(),
    machine: `${describeHardware()}, ${describeLoadAverage()} at the start`,
    pairs: settings.pairs,
    warmUp: settings.warmUp,
    baseline: baseline?.commit ?? null,
    versions: {},
    roundTrips: [],
    runs: [],
    incidents: [],
  };
  // Fails now if the file cannot be written.
  writeResults(settings.out, results);
  const startedMs = Date.now();
  return {
    settings,
    results,
    record(run) {
      results.runs.push(run);
      writeResults(settings.out, results);
    },
    save: () => writeResults(settings.out, results),
    progress: (text) =>
      console.error(`${new Date(Date.now() - startedMs).toISOString().slice(11, 19)} ${text}`),
  };
}

async function startCandidates(
  scope: Scope,
  { settings, results, progress }: Base,
  programs: Programs,
  members: number,
): Promise<Candidate[]> {
  const { etcd, goTool, etcd3 } = programs;
  const candidates: Candidate[] = [];
  for (const id of candidatesOf(results)) {
    const name = `${nameOf(results, id)} with ${members} members`;
    const onIncident = (text: string) => {
      results.incidents.push(`${name}: ${text}`);
      progress(`${name}: ${text}`);
    };
    progress(`starting ${name}`);
    const plan = { members, port: settings.port + portOffsets[id], onIncident };
    const build = id === "etcd" ? null : programs[id];
    const cluster = await (build === null
      ? startEtcd(scope, etcd, goTool, plan)
      : startEpoxy(scope, build, settings.store, plan));
    results.versions[id] ??=
      `${cluster.version}${build === null && etcd3 !== null ? ` (etcd3 ${etcd3Version} for Node.js)` : ""}`;
    const hasService = etcd3 !== null || settings.parts.includes("locks");
    const library = hasService ? (build?.root ?? etcd3) : null;
    const idleTimeoutMs = idleTimeoutMsPerSecond * settings.seconds;
    candidates.push(
      await createCandidate(scope, { id, cluster, goTool, library, idleTimeoutMs, onIncident }),
    );
  }
  return candidates;
}
