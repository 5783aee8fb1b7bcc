/** The readers of states.ts: snapshots, watches that continue from their positions, and a cache. */
import type { Cache, Client } from "../../../../epoxy-client/src/client.ts";
import type { States, Values } from "./states.ts";
import { type Actor, attempt, insist, type Work } from "./work.ts";

const valuesOf = (entries): Values => new Map([...entries].map(({ key, value }) => [key, value]));

export function snapshots(states: States): Actor {
  return async (work) => {
    while (await work.rest(500)) {
      const client = work.client();
      const taken = await attempt(
        takeSnapshot(work, states, client, work.rng.pick(["local", undefined])),
      );
      work.stack.count(`snapshot: ${taken.status}`);
      if (taken.status === "ok") await attempt(continueFrom(work, states, client, taken.value));
    }
    return async (client) =>
      void (await insist(work.stack, () => takeSnapshot(work, states, client)));
  };
}

async function takeSnapshot({ stack }: Work, states: States, client: Client, read?: "local") {
  const isFresh = states.freshness();
  const snapshot = await client.snapshot({ prefix: states.prefix, read });
  const values = valuesOf(snapshot.entries);
  states.check("a snapshot", values);
  if (read === undefined && !isFresh(values))
    stack.violation(`a linearizable snapshot of ${states.prefix} lacks an acknowledged write`);
  return snapshot;
}

/** Applies the later changes for a while. None may be skipped or repeated. */
async function continueFrom(
  work: Work,
  states: States,
  client: Client,
  { entries, position },
): Promise<void> {
  const state = new Map(entries.map((entry) => [entry.key, entry]));
  const over = new AbortController();
  void work.rest(3_000).then(() => over.abort());
  for await (const { event, data } of client.watchBatches({
    prefix: states.prefix,
    after: position,
    signal: over.signal,
  })) {
    if (event === "gap") return work.stack.count("snapshot: gap in its watch");
    for (const { data: entry } of data) {
      const known = state.get(entry.key);
      if (known !== undefined && entry.version !== known.version + 1)
        work.stack.violation(
          `a watch after a snapshot went from version ${known.version} of ${entry.key} to ${entry.version}`,
        );
      if (entry.value === null) state.delete(entry.key);
      else state.set(entry.key, entry);
    }
    states.check("a watch after a snapshot", valuesOf(state.values()));
  }
}

/** Reads the cache in each call of its listener, and so sees every state that it serves. */
export function caches(states: States): Actor {
  return async (work) => {
    let cache: Cache | undefined;
    const change = () => {
      if (cache !== undefined && !work.stopped.aborted)
        states.check("a cache", valuesOf(cache.entries()));
    };
    while (cache === undefined && (await work.rest(500)))
      cache = (await attempt(work.client().cache(states.prefix, { change, signal: work.stopped })))
        .value;
    change();
    return async () => {};
  };
}
