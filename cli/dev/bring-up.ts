/**
 * The startup sequence of a local cluster: start the processes, then form the cluster or wait until
 * it has recovered.
 */
import { CommandError } from "../exit.ts";
import type { Datacenter } from "./datacenter.ts";
import { addAll, clientOf, until, untilResponds, untilSettled, type Waiting } from "./join.ts";
import type { DatacenterPlace, Layout } from "./layout.ts";
import { temporalIsUp } from "./processes.ts";

/**
 * Resolves when all voters are ready.
 * @param isFormed whether the folder holds a cluster from an earlier run
 */
export async function bringUp(
  all: readonly Datacenter[],
  layout: Layout,
  isFormed: boolean,
  waiting: Waiting,
): Promise<void> {
  const temporal = untilTemporalIsUp(layout, waiting);
  const started = all.map(async (each) => {
    // Members use Temporal at once, and would back off if it were not up. A datacenter that has yet
    // to join starts in parallel with it.
    if (isFormed || each.place.number === 1) await temporal;
    await each.startNodes(waiting);
    await untilResponds(each.place, waiting);
    waiting.say(each.place.number, "up");
  });
  await Promise.all([temporal, ...started]);
  if (isFormed)
    await Promise.all(layout.datacenters.map((place) => untilRecovered(place, waiting)));
  else await form(layout, waiting);
}

async function untilTemporalIsUp(layout: Layout, waiting: Waiting): Promise<void> {
  waiting.say(0, "starts");
  await until(waiting, () => temporalIsUp(layout.temporalPort)).catch((error) => {
    throw waiting.signal.aborted ? error : new CommandError("Temporal is not ready in time");
  });
  waiting.say(0, "ready");
}

async function form(layout: Layout, waiting: Waiting): Promise<void> {
  const [first, ...others] = layout.datacenters;
  if (first === undefined) throw new RangeError("a cluster has at least one datacenter");
  await untilSettled(first, "active", [first.name], waiting);
  await addAll(first, others, waiting);
  const voters = layout.datacenters.filter((place) => place.voter).map((place) => place.name);
  await Promise.all(
    layout.datacenters.map((place) =>
      untilSettled(place, place.voter ? "active" : "learning", place.voter ? voters : [], waiting),
    ),
  );
}

/**
 * Waits for a datacenter that has run before. It may have any status, because it may have been
 * removed from the cluster since.
 */
export async function untilRecovered(place: DatacenterPlace, waiting: Waiting): Promise<void> {
  const client = clientOf(place, [0], { timeoutMs: 2_000, maxAttempts: 1 });
  try {
    let status = "unknown";
    await until(waiting, async () => {
      status = (await client.cluster()).replica.status;
      waiting.say(place.number, status);
      if (status !== "active") return ["joining", "learning", "removed"].includes(status);
      await client.raw("/readyz");
      return true;
    });
    waiting.say(place.number, status === "active" ? "ready" : status);
  } finally {
    await client.close();
  }
}
