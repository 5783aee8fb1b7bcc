/**
 * I26, progress under load: soon after the last fault, requests finish in a bounded number of round
 * trips while more keep coming.
 */
import type { Key } from "../../protocol/types.ts";
import { type Process, running, type SimDatacenter } from "../datacenter.ts";
import type { Operation } from "../history.ts";
import type { OpenLoop } from "../open-loop.ts";
import { short } from "../trace.ts";
import { pause, violate, type World, within } from "../world.ts";
import type { Mirror } from "./ledger.ts";

/** The time that the cluster gets after the last fault and the last change of members. */
const GRACE_MS = 5_000;
/**
 * Most requests need up to four. One that is held back (PROPOSAL 53c) waits for two chains, each of
 * a base and a slow path.
 */
const ROUND_TRIPS_MAX = 12;
/**
 * The requests of this many round trips are checked. The load goes on until all of them have
 * finished.
 */
const CHECKED_ROUND_TRIPS = 5;
const TICK_MS = 100;
const READ_EVERY_TICKS = 5;
const COLD_KEY = "cold" as Key;

type Dependencies = {
  readonly world: World;
  readonly load: OpenLoop;
  readonly voters: () => readonly SimDatacenter[];
  readonly mirrors: ReadonlyMap<number, Mirror>;
  /**
   * Whether what outlasts the faults is over: suspensions of machines, changes of members and
   * snapshot transfers.
   */
  readonly isSettled: () => boolean;
};

/** Called when the faults end. Stops the load once it is done. */
export async function verifyProgress({
  world,
  load,
  voters,
  mirrors,
  isSettled,
}: Dependencies): Promise<void> {
  load.resetClocks();
  while (world.violation === null && !isSettled()) await pause(world, TICK_MS);
  await awaitBackoff(
    world,
    voters().flatMap(({ number }) => mirrors.get(number) ?? []),
  );
  const roundTripMs = load.roundTripMs();
  const boundMs = ROUND_TRIPS_MAX * roundTripMs;
  const fromMs = world.schedule.nowMs() + GRACE_MS;
  const untilMs = fromMs + CHECKED_ROUND_TRIPS * roundTripMs;
  let pending = 0;

  async function checkRequest(
    { number }: SimDatacenter,
    request: Promise<Operation | null>,
  ): Promise<void> {
    const startMs = world.schedule.nowMs();
    if (startMs >= untilMs) return;
    pending++;
    const response = (await within(world, boundMs, request))?.response;
    pending--;
    if (response?.kind === "done" || response?.kind === "read")
      return world.coverage.count(
        "round trips",
        `${Math.max(1, Math.ceil((world.schedule.nowMs() - startMs) / roundTripMs))}`,
      );
    const got =
      response === undefined
        ? `no response in ${ROUND_TRIPS_MAX} round trips of ${roundTripMs.toFixed(0)} ms`
        : short(response);
    violate(world, "I26", `after the faults, a request to datacenter ${number} got ${got}`);
  }

  /**
   * The barrier of a bounded read waits for the writes to all keys, so a hot key can delay it.
   * Earlier reads only start the barriers.
   */
  async function checkRead({ name, replica }: Process): Promise<void> {
    const isChecked = world.schedule.nowMs() >= fromMs;
    const state = await replica.readIfFresh(COLD_KEY, 2 * boundMs, boundMs).catch(() => null);
    if (state === null && isChecked)
      violate(
        world,
        "I26",
        `after the faults, a bounded read of another key at ${name} is not local`,
      );
  }

  world.schedule.after(GRACE_MS, () =>
    load.observe((datacenter, request) => void checkRequest(datacenter, request)),
  );
  for (
    let tick = 0;
    world.violation === null && (world.schedule.nowMs() < untilMs || pending > 0);
    tick++
  ) {
    if (tick % READ_EVERY_TICKS === 0)
      for (const server of voters().flatMap((datacenter) => running(datacenter)))
        void checkRead(server);
    await pause(world, TICK_MS);
  }
  load.stop();
}

/**
 * Recoveries that the faults interrupted repeatedly are in exponential backoff (PROPOSAL 65), which
 * can outlast the grace period.
 */
async function awaitBackoff(world: World, mirrors: readonly Mirror[]): Promise<void> {
  const records = mirrors.flatMap(({ instances }) => [...instances.values()]);
  let retried = records.filter(({ phase, ballot }) => phase !== "committed" && ballot.counter > 1);
  // Jitter adds up to a half.
  const untilMs = world.schedule.nowMs() + 1.5 * world.limits.recoverBackoffMsMax;
  while (world.violation === null && world.schedule.nowMs() < untilMs) {
    retried = retried.filter(
      ({ id }) => !mirrors.some(({ instances }) => instances.get(id)?.phase === "committed"),
    );
    if (retried.length === 0) return;
    await pause(world, TICK_MS);
  }
}
