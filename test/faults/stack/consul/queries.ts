/**
 * Blocking queries on a key and on its prefix. Each change must reach all of them before the next
 * one, which would hide a missed change.
 */
import { eventually, insist, type Work } from "../workload/work.ts";
import { type Consul, pairsOf, textOf } from "./client.ts";

/**
 * The wait is far longer than `eventually` allows, so a query that responds only at its deadline
 * has missed the change.
 */
const QUERIES = [
  "key?wait=10m",
  "key?stale&wait=10m",
  "?recurse&wait=10m",
  "?recurse&stale&wait=10m",
];

export async function consulQueries(work: Work, consul: Consul) {
  const { stack, rng, prefix } = work;
  const key = `${prefix}key`;
  const over = new AbortController();
  const views = new Map<string, string | null>();
  const follow = async (query: string) => {
    for (let index = 0; !over.signal.aborted; ) {
      const reply = await consul.send(
        "GET",
        `kv/${prefix}${query}&index=${index}`,
        undefined,
        over.signal,
      );
      if (reply.status === "ok") {
        index = reply.index;
        views.set(query, textOf(pairsOf(reply)[0]));
      }
      // The next change may come before this client blocks again, or after.
      await stack.runtime.sleep(500 * rng.next(), [over.signal]);
    }
  };
  const change = async (value: string | null) => {
    await (value === null
      ? consul.insist("DELETE", `kv/${key}`)
      : consul.insist("PUT", `kv/${key}`, value));
    // An earlier attempt with an unknown outcome may still be applied, so the store says what is
    // expected.
    const isDelivered = async () => {
      const stored = await insist(stack, () => work.client().get(key));
      return QUERIES.every((query) => views.get(query) === (stored?.value ?? null));
    };
    if (await eventually(stack, isDelivered, 500)) stack.count("consul query: change delivered");
    else
      stack.violation(
        `a blocking query missed the change of ${key} to ${value}: ${JSON.stringify([...views])}`,
      );
  };
  const write = async () => {
    await change("first");
    if (stack.purgesTombstones) await recreateAfterPurge(work, consul, key, change);
    for (let count = 0; await work.rest(700); count++)
      await change(count % 3 === 1 ? null : `${count}`);
  };
  await Promise.all([...QUERIES.map(follow), write().finally(() => over.abort())]);
  return async () => {};
}

/** A purge lowers the indexes of the key and of its prefix while the queries are blocked. */
async function recreateAfterPurge(
  { stack }: Work,
  consul: Consul,
  key: string,
  change: (value: string | null) => Promise<void>,
) {
  const { index } = await consul.insist("GET", `kv/${key}`);
  let wasHeldUp = false;
  const isPurged = async () => {
    wasHeldUp ||= stack.isPurgeHeldUp?.() === true;
    const reply = await consul.insist("GET", `kv/${key}`);
    if (reply.code === 200) await change(null);
    return reply.index < index;
  };
  if (!(await eventually(stack, isPurged, 500)))
    return wasHeldUp
      ? stack.count("consul: purge held up by a member")
      : stack.violation(`the tombstone of ${key} is not purged`);
  stack.count("consul: tombstone purged");
  await change("recreated");
  if ((await consul.insist("PUT", `kv/${key}?cas=${index}`, "outdated")).text !== "false")
    stack.violation(`a cas of ${key} succeeded with an index from before its purge`);
}
