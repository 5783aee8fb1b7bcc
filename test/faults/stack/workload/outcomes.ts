/**
 * Bursts of multiplexed writes, many of them aborted. Each has a key of its own, so the store shows
 * whether its outcome was true.
 */
import { type Actor, attempt, listing, shortTimeout, writesOf } from "./work.ts";

export const outcomes: Actor = async (work) => {
  const { stack, rng, prefix } = work;
  const statuses = new Map<string, "ok" | "fail" | "info" | null>();
  const calls: Promise<void>[] = [];
  while (await work.rest(1_500)) {
    const client = work.client();
    for (let left = rng.between(3, 8); left > 0; left--) {
      const key = `${prefix}${statuses.size}`;
      const options = shortTimeout(work, 0.5);
      statuses.set(key, null);
      const call: Promise<unknown> = rng.chance(0.5)
        ? client.put(key, "1", options)
        : client.add(key, 1, options);
      calls.push(attempt(call).then(({ status }) => void statuses.set(key, status)));
    }
  }
  await Promise.all(calls);
  return async (client) => {
    const stored = await listing(stack, client, prefix);
    for (const [key, status] of statuses) {
      // With purging, versions start above the floor, so only the value of a counter shows a second
      // application.
      const { value = "0", version = 0 } = stored.get(key) ?? {};
      const times = stack.purgesTombstones ? Number(value) : writesOf(version);
      stack.count(`burst: ${status}`);
      if (status === "fail" && times > 0)
        stack.violation(`the write of ${key} ended with NothingHappened, and was applied`);
      if (status === "ok" && times === 0)
        stack.violation(`the acknowledged write of ${key} is lost`);
      if (times > 1) stack.violation(`the write of ${key} was applied ${times} times`);
    }
  };
};
