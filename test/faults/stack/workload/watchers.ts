/** Watchers and caches of keys that writers keep changing. */
import type { Cache, Client, WatchEvent } from "../../../../epoxy-client/src/client.ts";
import { cutOffMs } from "../../../../epoxy-client/src/transport/cut-off.ts";
import { drainedAfterMs } from "../../../../epoxy-client/src/watch/idle-timeout.ts";
import { type Actor, attempt, eventually, insist, listing, type Work } from "./work.ts";

const KEYS = ["a", "b", "c"];
/** Clocks may differ by 2 % in their rates, and ages are rounded. */
const AGE = { drift: 0.02, slackMs: 2 };
/**
 * How long a watch can stay silent at a datacenter that is cut off (spec/CLIENT.md step 9b). The
 * server takes 3.5 s to report `noQuorum`. The next probe comes within a shared result and a
 * heartbeat of 3 s, and the probes then fail for their time. Probing the other endpoints takes up
 * to 3 s. The watch notices the result once its stream is drained, and has 5 s to open the next.
 */
const SILENT_MS_MAX =
  3_500 + cutOffMs.shared + 3_000 + cutOffMs.failing + 3_000 + drainedAfterMs + 5_000;
/** A slower write has failed over, or the machine was busy, so it is no evidence of a quorum. */
const PROMPT_WRITE_MS = 3_000;

type State = { readonly value: unknown; readonly version: number };
type Ack = { readonly key: string; readonly version: number; readonly atMs: number };

export const watchers: Actor = async (work) => {
  const { stack, rng, prefix } = work;
  const over = new AbortController();
  const followers = [work.client(), work.client()].map((client) =>
    follow(work, client, over.signal),
  );
  const acks: Ack[] = [];
  const caching = keepCache(work, acks, over.signal);
  const writer = work.client();
  for (let value = 0, lastMs = stack.runtime.nowMs(); await work.rest(500); value++) {
    const sentMs = stack.runtime.nowMs();
    // The key `seq` is never deleted, so the cache always has its version.
    const key = `${prefix}${rng.chance(0.5) ? "seq" : rng.pick(KEYS)}`;
    const tried = await attempt(
      key.endsWith("seq") || rng.chance(0.7) ? writer.put(key, `${value}`) : writer.delete(key),
    );
    const atMs = stack.runtime.nowMs();
    // All clients reach the same servers, so this one's quorum is also that of the watchers.
    if (tried.status === "ok" && atMs - sentMs < PROMPT_WRITE_MS)
      for (const { checkSilence } of followers)
        checkSilence(acks.at(-1), Math.min(atMs - lastMs, PROMPT_WRITE_MS));
    lastMs = atMs;
    if (tried.status === "ok" && key.endsWith("seq"))
      acks.push({ key, version: tried.value.version, atMs });
  }
  return async (client) => {
    // A write with an unknown outcome may still arrive, so compare with the store more than once.
    const cache = await caching;
    const views = [
      ...followers.map(
        ({ state }) =>
          (key: string) =>
            state.get(key)?.value,
      ),
      (key: string) => cache.get(key)?.value,
    ];
    const names = [...KEYS, "seq", "end"].map((name) => `${prefix}${name}`);
    for (let attempts = 1; ; attempts++) {
      await insist(stack, () => client.put(`${prefix}end`, `${attempts}`));
      const stored = await listing(stack, client, prefix);
      const isCaughtUp = await eventually(stack, () =>
        views.every((view) => view(`${prefix}end`) === `${attempts}`),
      );
      await stack.runtime.sleep(attempts === 1 ? 0 : 1_000);
      const differing = views.flatMap((view, i) =>
        names
          .filter((key) => (view(key) ?? null) !== (stored.get(key)?.value ?? null))
          .map(
            (key) =>
              `${i < followers.length ? "a watcher" : "the cache"} has ${key}=${view(key)}, the store ${stored.get(key)?.value}`,
          ),
      );
      if (differing.length === 0) break;
      if (isCaughtUp && attempts < 4) continue;
      stack.violation(differing.join("; "));
      break;
    }
    over.abort();
    await Promise.all(followers.map(({ ended }) => ended));
  };
};

/**
 * Follows the prefix as the documentation says: it lists after each gap, and applies the events
 * that are newer.
 */
function follow(work: Work, client: Client, signal: AbortSignal) {
  const { stack, prefix } = work;
  const state = new Map<string, State>();
  /** The last event of each key since the last gap. */
  const streamed = new Map<string, State>();
  /** The time with a quorum for which it has lacked a write and had no event. Null during one. */
  let silentMs: number | null = 0;
  const checkSilence = (last: Ack | undefined, quorumMs: number) => {
    if (silentMs === null || last === undefined) return;
    const isBehind = (state.get(last.key)?.version ?? 0) < last.version;
    silentMs = isBehind ? silentMs + quorumMs : 0;
    stack.count("watch: silence checked");
    if (silentMs <= SILENT_MS_MAX) return;
    stack.violation(
      `a watch has had neither an acknowledged change nor a gap for ${Math.round(silentMs)} ms with a quorum`,
    );
    silentMs = 0;
  };
  const take = async ({ event, data }: WatchEvent) => {
    stack.count(`watch: ${event}`);
    if (event === "gap") {
      const listed = await listing(stack, client, prefix);
      streamed.clear();
      state.clear();
      for (const [key, entry] of listed) state.set(key, entry);
      return;
    }
    const key = data.key as string;
    const { previous, version } = data;
    // A purge has no event, and the key's next version is then above the floor.
    if (stack.purgesTombstones && streamed.get(key)?.value === null && !previous?.version)
      streamed.delete(key);
    const last = streamed.get(key);
    if (last !== undefined && version !== last.version + 1)
      stack.violation(
        `a watch without a gap went from version ${last.version} of ${key} to ${version}`,
      );
    if (
      last !== undefined &&
      previous !== undefined &&
      (previous.value !== last.value || previous.version !== last.version)
    )
      stack.violation(
        `the previous value of ${key} is ${JSON.stringify(previous)}, and its last event had ${JSON.stringify(last)}`,
      );
    streamed.set(key, data);
    if (version > (state.get(key)?.version ?? 0)) state.set(key, data);
  };
  const consume = async () => {
    for await (const event of client.watch({ prefix, previous: true, gapFirst: true, signal })) {
      silentMs = null;
      await take(event).finally(() => {
        silentMs = 0;
      });
    }
  };
  return { state, checkSilence, ended: insist(stack, consume) };
}

/**
 * Checks all the time that the cache has every write that was acknowledged more than `ageMs()` ago.
 */
async function keepCache(work: Work, acks: readonly Ack[], signal: AbortSignal): Promise<Cache> {
  const { stack } = work;
  const client = work.client();
  const cache = await insist(stack, () => {
    stack.count("cache: attempt to load");
    return client.cache(work.prefix, { signal });
  });
  while (await work.rest(200)) {
    const nowMs = stack.runtime.nowMs();
    const ageMs = cache.ageMs();
    const due = acks.findLast(({ atMs }) => nowMs - atMs > ageMs * (1 + AGE.drift) + AGE.slackMs);
    if (due === undefined) continue;
    stack.count("cache: checked");
    if ((cache.get(due.key)?.version ?? 0) < due.version)
      stack.violation(
        `a cache of age ${ageMs} ms lacks a write that was acknowledged ${Math.round(nowMs - due.atMs)} ms ago`,
      );
  }
  return cache;
}
