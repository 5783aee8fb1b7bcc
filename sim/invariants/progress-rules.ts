/** I26, progress under load: soon after the last fault, requests finish in a bounded number of round trips while more keep coming. */
import type { Key } from "../../protocol/types.ts";
import { running, type SimDatacenter } from "../datacenter.ts";
import type { OpenLoop } from "../open-loop.ts";
import { pause, violate, type World, within } from "../world.ts";

/** The time that the cluster gets after the last fault and the last change of members. */
const GRACE_MS = 5_000;
export const ROUND_TRIPS_MAX = Number(process.env["RT"] ?? 12);
/** The requests of this many round trips are checked. The load goes on until all of them have finished. */
const CHECKED_ROUND_TRIPS = 12;
const READ_EVERY_MS = 500;
const COLD_KEY = "cold" as Key;

type Dependencies = {
  readonly world: World;
  readonly load: OpenLoop;
  readonly voters: () => readonly SimDatacenter[];
};

/** Called once the faults and the changes of members have ended. Stops the load at its end. */
export async function verifyProgress({ world, load, voters }: Dependencies): Promise<void> {
  const roundTripMs = load.roundTripMs();
  const boundMs = ROUND_TRIPS_MAX * roundTripMs;
  const fromMs = world.schedule.nowMs() + GRACE_MS;
  const untilMs = fromMs + CHECKED_ROUND_TRIPS * roundTripMs;
  let pending = 0;

  async function checkRequest(datacenter: SimDatacenter, response: Parameters<Parameters<OpenLoop["observe"]>[0]>[1]): Promise<void> {
    const startMs = world.schedule.nowMs();
    pending++;
    const operation = await within(world, boundMs, response);
    pending--;
    const roundTrips = Math.ceil((world.schedule.nowMs() - startMs) / roundTripMs);
    if (operation?.response.kind === "done" || operation?.response.kind === "read") return world.coverage.count("round trips", `${roundTrips}`);
    const what = operation === null ? `no response in ${ROUND_TRIPS_MAX} round trips of ${roundTripMs.toFixed(0)} ms` : JSON.stringify(operation.response);
    violate(world, "I26", `a request to datacenter ${datacenter.number} got ${what}, although the faults had ended`);
  }

  /** The barrier of a bounded read waits for the writes to all keys, so a hot key can delay it. */
  async function checkRead({ name, replica }: ReturnType<typeof running>[number]): Promise<void> {
    const isChecked = world.schedule.nowMs() >= fromMs;
    const state = await replica.readIfFresh(COLD_KEY, 2 * boundMs, boundMs).catch(() => null);
    if (state === null && isChecked) violate(world, "I26", `a bounded read of another key at ${name} is not local, although the faults had ended`);
  }

  world.schedule.after(GRACE_MS, () =>
    load.observe((datacenter, response) => {
      if (world.schedule.nowMs() < untilMs) void checkRequest(datacenter, response);
    }),
  );
  while (world.violation === null && (world.schedule.nowMs() < untilMs || pending > 0)) {
    for (const server of voters().flatMap((datacenter) => running(datacenter))) void checkRead(server);
    await pause(world, READ_EVERY_MS);
  }
  load.stop();
}
