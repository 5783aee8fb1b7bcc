/**
 * The two operations that copy all keys: a backup, and the snapshot transfer to a new datacenter.
 * Neither runs under client load here.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { addAll, clientOf, untilSettled } from "../../cli/dev/join.ts";
import { apiUrl, type DatacenterPlace, storeUrl } from "../../cli/dev/layout.ts";
import { inspectPostgres } from "../../store/postgres/inspect.ts";
import type { LoadedCluster } from "./loaded-cluster.ts";
import { type Peaks, peaksDuring } from "./peaks.ts";
import { formatMegabytes, timeKeys } from "./progress.ts";

/** Longer than the last line of a backup. */
const trailerBytes = 256;
/** Rare, so that polling takes no CPU time from the transfer. */
const pollMs = 500;

export function measureBackup({ cluster, first, keys, signal }: LoadedCluster): Promise<Peaks> {
  let bytes = 0;
  async function download(): Promise<void> {
    const response = await fetch(`${apiUrl(first)}/v1/backup`, { signal });
    let tail: Buffer = Buffer.alloc(0);
    for await (const chunk of response.body ?? []) {
      bytes += chunk.length;
      tail = Buffer.concat([tail, chunk.subarray(-trailerBytes)]).subarray(-trailerBytes);
    }
    if (!tail.includes(`"keys":${keys},`))
      throw new Error(`the backup does not have ${keys} keys. It ends with: ${tail}`);
  }
  return peaksDuring(
    { "the server during the backup": cluster.partsOf(first.number).servers },
    async () => {
      const took = await timeKeys(keys, () => `${formatMegabytes(bytes)} of the backup`, download);
      console.log(`backup: ${formatMegabytes(bytes)} in ${took}`);
    },
  );
}

export async function measureJoin({ cluster, first, keys, signal }: LoadedCluster): Promise<Peaks> {
  const sources = cluster.datacenters().flatMap((each) => each.parts().servers);
  const place = await cluster.startAnother();
  const { servers, workers } = cluster.partsOf(place.number);
  const database = inspectPostgres(storeUrl(place));
  const size = async () => `${formatMegabytes(await database.usedBytes())} on disk`;
  async function join(): Promise<void> {
    // The duration grows with the keys, so there is no deadline.
    const waiting = { deadlineMs: Number.POSITIVE_INFINITY, signal, say: () => undefined };
    await addAll(first, [place], waiting);
    await untilVotes(place, signal);
    for (const each of cluster.datacenters())
      await untilSettled(each.place, "active", [place.name], waiting);
  }
  const roles = {
    "the source's server": sources,
    "the learner's server": servers,
    "the learner's worker": workers,
  };
  return peaksDuring(roles, async () => {
    const took = await timeKeys(keys, size, join);
    console.log(`join: ${place.name} votes after ${took}; it has ${await size()}`);
  });
}

async function untilVotes(place: DatacenterPlace, signal: AbortSignal): Promise<void> {
  const client = clientOf(place, [0], { timeoutMs: 30_000, maxAttempts: 10 });
  try {
    while ((await client.cluster()).replica.status !== "active")
      await sleep(pollMs, undefined, { signal });
  } finally {
    await client.close();
  }
}
