/** The schedule of each part: the cold runs, the warm-up and the rounds. */
import type { Region } from "../../cli/dev/wan.ts";
import { CommandError } from "../../cli/exit.ts";
import { formatNumber } from "../paired/report.ts";
import { inTurn } from "../paired/rounds.ts";
import type { Candidate } from "./candidate.ts";
import type { EmulatedDisk } from "./emulated-disk.ts";
import type { Length } from "./load.ts";
import { type Fault, keyClasses, keyTitles, lossTimingOf, peersOf, worstMs } from "./loss.ts";
import {
  electionTimeoutMs,
  leadersOfRound,
  limitMs,
  type RegionPart,
  regionsOf,
} from "./network.ts";
import { nameOf, type Results, type Run, type Usage } from "./results.ts";
import type { Settings } from "./settings.ts";
import {
  acrossRegions,
  beforeLoss,
  contended,
  countedBatches,
  onDisks,
  onMachine,
  type Part,
  syncTimesMs,
  underWrites,
  type Workload,
  withLocks,
} from "./workloads.ts";

export type Sitting = {
  readonly settings: Settings;
  readonly results: Results;
  readonly candidates: readonly Candidate[];
  /** Adds a run to the results, and saves them. */
  record(run: Run): void;
  /** Saves the results after any other change. */
  save(): void;
  progress(text: string): void;
};
type Turn = Pick<Run, "part" | "round" | "leader"> & { readonly candidate: Candidate };

/** The share of `--seconds` for which a load runs before it is measured. */
const rampShare = 0.2;
/** The batches of one count of bytes, for each second of `--seconds`. */
const countedBatchesPerSecond = 1.2;
/** The writes that warm up a restarted member, for each second of `--seconds`. */
const rewarmWritesPerSecond = 50;
/** The warm-up has no delays, so a waiter begins its watch sooner. */
const warmUpHoldMs = 50;

/** etcd's leader is the first member, to which a single client and the Node service connect. */
export async function measureMachine(sitting: Sitting): Promise<void> {
  const { candidates, settings, results } = sitting;
  const { pairs, seconds } = settings;
  const all = Object.values<Workload>(onMachine);
  const supports = ({ id }: Candidate, { etcdCounterpart }: Workload) =>
    id !== "etcd" || etcdCounterpart === undefined;
  const usage: Usage[] = [];
  results.usage = usage;
  const turnOf = (candidate: Candidate, round: Run["round"]): Turn => ({
    part: "machine",
    candidate,
    round,
    leader: null,
  });
  const { single, writes64, reads } = onMachine;
  for (const candidate of candidates) {
    await candidate.takeTurn(0, async () => {
      usage.push({
        candidate: candidate.id,
        idleCpuPercent: await candidate.idleCpuPercent(seconds),
        serverMiB: [],
      });
      for (const workload of [single, writes64, reads])
        sitting.record(await run(sitting, turnOf(candidate, "cold"), workload));
      await warmUp(sitting, "machine", candidate, [writes64]);
    });
  }
  // The speed of a virtual core drifts within minutes, so the runs of a ratio are adjacent. A store
  // also slows down as it grows, so each workload has all its rounds before the next adds its keys.
  for (const compared of all.filter(({ etcdCounterpart }) => etcdCounterpart === undefined)) {
    const group = all.filter((each) => (each.etcdCounterpart ?? each) === compared);
    for (let round = 0; round < pairs; round++) {
      for (const candidate of inTurn(candidates, round)) {
        await candidate.takeTurn(0, async () => {
          for (const workload of group.filter((each) => supports(candidate, each))) {
            if (round === 0 && workload !== writes64)
              await warmUp(sitting, "machine", candidate, [workload]);
            sitting.record(await run(sitting, turnOf(candidate, round), workload));
          }
          usage
            .find((each) => each.candidate === candidate.id)
            ?.serverMiB.push(...candidate.serverMiB());
        });
      }
    }
  }
  // Bytes hardly depend on the machine's speed, so each candidate has all its rounds in one turn.
  for (const candidate of candidates) {
    await candidate.takeTurn(0, async () => {
      await candidate.useRelay();
      await candidate.untilIdle();
      const length = { count: Math.ceil(countedBatchesPerSecond * seconds) };
      for (let round = 0; round < pairs; round++)
        sitting.record(await run(sitting, turnOf(candidate, round), countedBatches, length));
    });
  }
}

/** @param isWarm whether the clusters have had the warm-up of the part on one machine */
export async function measureRegions(
  sitting: Sitting,
  part: RegionPart,
  isWarm: boolean,
): Promise<void> {
  if (sitting.settings.only !== "tail") return regionRounds(sitting, part, isWarm);
  // After a long pause, Epoxy's workers restart and collect garbage, which shows in a p99. So each
  // cluster has all its rounds in a row.
  for (const candidate of sitting.candidates)
    await regionRounds({ ...sitting, candidates: [candidate] }, part, isWarm);
}

async function regionRounds(sitting: Sitting, part: RegionPart, isWarm: boolean): Promise<void> {
  const { candidates, settings } = sitting;
  const regions: readonly Region[] = regionsOf[part];
  const subsets = {
    reads: Object.values(underWrites),
    tail: [acrossRegions.many, acrossRegions.conflicts],
  };
  const all: Workload[] =
    settings.only === null
      ? [...Object.values(acrossRegions), ...subsets.reads]
      : subsets[settings.only];
  const workloadsOf = ({ id }: Candidate) =>
    all.filter(({ readMode }) => readMode !== "bounded" || id !== "etcd");
  for (const candidate of candidates) {
    await candidate.takeTurn(0, async () => {
      await warmUp(sitting, part, candidate, [
        ...(isWarm ? [] : [onMachine.writes64]),
        ...workloadsOf(candidate),
      ]);
      await candidate.useRelay();
    });
  }
  await takeTurns(sitting, part, regions, async (turn) => {
    for (const workload of workloadsOf(turn.candidate))
      sitting.record(await runAcross(sitting, turn, regions, workload));
  });
}

/** @param isWarm whether an earlier part has run on the clusters */
export async function measureLocks(sitting: Sitting, isWarm: boolean): Promise<void> {
  const etcdWorkloads = new Set(withLocks.flatMap(({ etcdCounterpart }) => etcdCounterpart ?? []));
  const workloadsOf = ({ id }: Candidate) => (id === "etcd" ? [...etcdWorkloads] : withLocks);
  for (const candidate of sitting.candidates) {
    await candidate.takeTurn(0, async () => {
      await warmUp(sitting, "locks", candidate, [
        ...(isWarm ? [] : [onMachine.writes64]),
        ...workloadsOf(candidate).map((workload) => ({ ...workload, holdMs: warmUpHoldMs })),
      ]);
      await candidate.useRelay();
    });
  }
  await takeTurns(sitting, "locks", regionsOf.three, async (turn) => {
    for (const workload of workloadsOf(turn.candidate))
      sitting.record(await runAcross(sitting, turn, regionsOf.three, workload));
  });
}

/** @param isWarm whether an earlier part has run on the clusters */
export async function measureContention(sitting: Sitting, isWarm: boolean): Promise<void> {
  for (const candidate of sitting.candidates) {
    await candidate.takeTurn(0, async () => {
      await warmUp(sitting, "contention", candidate, [
        ...(isWarm ? [] : [onMachine.writes64]),
        contended,
      ]);
      await candidate.useRelay();
    });
  }
  await takeTurns(sitting, "contention", regionsOf.three, async (turn) =>
    sitting.record(await runAcross(sitting, turn, regionsOf.three, contended)),
  );
}

/** @param disk the one on which the clusters were started */
export async function measureDisks(sitting: Sitting, disk: EmulatedDisk): Promise<void> {
  for (const candidate of sitting.candidates) {
    await candidate.takeTurn(0, async () => {
      await warmUp(sitting, "disks", candidate, [onMachine.writes64, ...onDisks]);
      await candidate.useRelay();
    });
  }
  await takeTurns(sitting, "disks", regionsOf.three, async (turn) => {
    for (const workload of onDisks) {
      for (const configuredMs of syncTimesMs) {
        await disk.setSyncMs(configuredMs);
        const measured = await runAcross(sitting, turn, regionsOf.three, workload);
        const syncs = await disk.setSyncMs(0);
        if (syncs.requests === 0)
          throw new CommandError(`${turn.candidate.id} made no sync on the emulated disk`);
        sitting.record({ ...measured, syncs: { ...syncs, configuredMs } });
      }
    }
  });
}

/** The rounds across regions, with the delays on. etcd's leader moves on in each round. */
async function takeTurns(
  { candidates, settings }: Sitting,
  part: Part,
  regions: readonly Region[],
  act: (turn: Turn) => Promise<void>,
): Promise<void> {
  for (let round = 0; round < settings.pairs; round++) {
    for (const candidate of inTurn(candidates, round)) {
      for (const leader of candidate.id === "etcd"
        ? leadersOfRound(regions, round, settings.pairs)
        : [null]) {
        await candidate.takeTurn(leader === null ? 0 : regions.indexOf(leader), async () => {
          await candidate.delay(regions);
          await act({ part, candidate, round, leader });
        });
      }
    }
  }
}

async function runAcross(
  sitting: Sitting,
  turn: Turn,
  regions: readonly Region[],
  workload: Workload,
): Promise<Run> {
  const measured = await run(sitting, turn, workload);
  // Local and bounded reads need no quorum.
  if (workload.readMode === undefined) checkDelayed(measured, regions);
  return measured;
}

/**
 * The lost region moves on in each round. etcd takes two turns, with its leader in that region and
 * in another.
 *
 * @param isWarm whether an earlier part has run on the clusters
 */
export async function measureLoss(
  sitting: Sitting,
  faults: readonly Fault[],
  isWarm: boolean,
): Promise<void> {
  const { candidates, settings, results } = sitting;
  const regions = regionsOf.three;
  const turns = candidates.flatMap((candidate) =>
    (candidate.id === "etcd" ? [false, true] : [false]).map((isAtFollower) => ({
      candidate,
      isAtFollower,
    })),
  );
  const rewarm = { count: Math.ceil(rewarmWritesPerSecond * settings.seconds) };
  for (const candidate of candidates) {
    await candidate.takeTurn(0, async () => {
      if (!isWarm) await warmUp(sitting, "loss", candidate, [onMachine.writes64, beforeLoss]);
      await candidate.useRelay();
    });
  }
  for (let round = 0; round < settings.pairs; round++) {
    const member = round % regions.length;
    const lost = regions[member] as Region;
    for (const { candidate, isAtFollower } of inTurn(turns, round)) {
      const leader = isAtFollower ? peersOf(member).third : member;
      const name = `${nameOf(results, candidate.id)}${isAtFollower ? " at a follower" : ""}`;
      const turn = {
        candidate: candidate.id,
        round,
        lost,
        isAtFollower,
        electionTimeoutMs: electionTimeoutMs.three,
      };
      await candidate.takeTurn(leader, async () => {
        // The previous turn ended with a restart.
        sitting.record(
          await run(
            sitting,
            { part: "loss", candidate, round: "warm-up", leader: null },
            beforeLoss,
            rewarm,
          ),
        );
        await candidate.delay(regions);
        for (const fault of faults) {
          const timing = lossTimingOf(settings.seconds, fault);
          const loss = {
            ...turn,
            fault,
            timing,
            ...(await candidate.lose(member, leader, fault, timing)),
          };
          results.losses = [...(results.losses ?? []), loss];
          sitting.save();
          const pauses = keyClasses
            .map(
              (keys) => `${formatNumber(worstMs(loss, keys, "pauseMs"))} ms for ${keyTitles[keys]}`,
            )
            .join(", ");
          sitting.progress(
            `loss, round ${round + 1}, ${name}, ${fault} in ${lost}: longest pause ${pauses}`,
          );
        }
      });
    }
  }
}

export async function warmUp(
  sitting: Sitting,
  part: Part,
  candidate: Candidate,
  workloads: readonly Workload[],
): Promise<void> {
  for (const workload of workloads) {
    const count = workload.warmUp(sitting.settings.warmUp);
    if (count > 0)
      sitting.record(
        await run(sitting, { part, candidate, round: "warm-up", leader: null }, workload, {
          count,
        }),
      );
  }
}

async function run(
  { results, progress, settings }: Sitting,
  turn: Turn,
  workload: Workload,
  length: Length = { rampSeconds: rampShare * settings.seconds, seconds: settings.seconds },
): Promise<Run> {
  const { part, candidate, round, leader } = turn;
  const measured = await candidate.run(workload, length);
  const { requests, seconds, p50Ms, p99Ms, failed, firstError } = measured;
  const phase = typeof round === "number" ? `round ${round + 1}` : round;
  const name = `${nameOf(results, candidate.id)}${leader === null ? "" : ` led from ${leader}`}`;
  const figures = `${formatNumber(requests / seconds)} a second, p50 ${formatNumber(p50Ms, 2)} ms, p99 ${formatNumber(p99Ms, 2)} ms`;
  progress(
    `${part}, ${phase}, ${name}, ${workload.title}: ${figures}${failed === 0 ? "" : `, ${failed} failed (${firstError})`}`,
  );
  return { ...turn, candidate: candidate.id, workload: workload.id, ...measured };
}

/**
 * @throws CommandError if a latency is below the network's limit, which means that peers bypass the
 *   delay
 */
function checkDelayed({ candidate, workload, endpoints }: Run, regions: readonly Region[]): void {
  const tooFast = regions.find(
    (region, index) => (endpoints[index]?.p50Ms ?? 0) < limitMs(regions, region),
  );
  if (tooFast !== undefined)
    throw new CommandError(
      `${candidate} was faster than the network allows in ${tooFast} (${workload}): its peers bypass the relay's delay`,
    );
}
