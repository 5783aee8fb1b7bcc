/**
 * Reads with a bounded age must include every write that was acknowledged more than that long
 * before they began.
 */
import type { Client } from "../../../../epoxy-client/src/client.ts";
import { type Actor, attempt, type Work } from "./work.ts";

const KEYS = 12;
const BOUNDS_MS = [300, 1_000, 3_000];
const TIMEOUT_MS = 2_000;

type Acknowledged = { readonly key: string; readonly version: number; readonly atMs: number };

/** The keys are never deleted, so a read that includes a write has at least its version. */
export const boundedReads: Actor = async (work) => {
  const { stack, rng, prefix } = work;
  const acknowledged: Acknowledged[] = [];
  const write = async () => {
    // Half of the writes go to the first key, so that its version changes often.
    const key = `${prefix}${rng.chance(0.5) ? 0 : rng.between(1, KEYS - 1)}`;
    const { version } = await work.client().put(key, "value", { timeoutMs: TIMEOUT_MS });
    acknowledged.push({ key, version, atMs: stack.runtime.nowMs() });
  };
  // Calls overlap, so that one that waits for a quorum does not keep the others from observing the
  // fault.
  const calls: Promise<unknown>[] = [];
  while (await work.rest(150))
    calls.push(attempt(rng.chance(0.25) ? write() : readOnce(work, work.client(), acknowledged)));
  await Promise.all(calls);
  return async () => {};
};

async function readOnce(
  { stack, rng, prefix }: Work,
  client: Client,
  acknowledged: readonly Acknowledged[],
): Promise<void> {
  const kind = rng.pick(["get", "list", "count"] as const);
  const maxAgeMs = rng.pick(BOUNDS_MS);
  const options = { maxAgeMs, timeoutMs: TIMEOUT_MS };
  const boundMs = stack.runtime.nowMs() - maxAgeMs;
  const due = acknowledged.filter(({ atMs }) => atMs < boundMs);
  const violation = (what: string) =>
    stack.violation(`a ${kind} with maxAgeMs ${maxAgeMs} ${what}`);
  const check = (writes: readonly Acknowledged[], versionOf: (key: string) => number) => {
    const missed = writes.find(({ key, version }) => versionOf(key) < version);
    if (missed !== undefined)
      violation(
        `lacks version ${missed.version} of ${missed.key}, acknowledged ${boundMs - missed.atMs} ms before the bound`,
      );
  };
  if (kind === "get") {
    const key = `${prefix}0`;
    const found = await client.get(key, options);
    const writes = due.filter((write) => write.key === key);
    check(writes, () => found?.version ?? 0);
    stack.count(`bounded get: ${found?.read ?? "absent"}`);
  } else if (kind === "list") {
    const { entries, cursor, read } = await client.list({ prefix, ...options });
    if (cursor === null)
      check(due, (key) => entries.find((entry) => entry.key === key)?.version ?? 0);
    stack.count(`bounded list: ${cursor === null ? read : "several pages"}`);
  } else {
    const count = await client.count({ prefix, ...options });
    const least = new Set(due.map(({ key }) => key)).size;
    if (count < least) violation(`found ${count} keys, but ${least} existed before the bound`);
    stack.count("bounded count");
  }
}
