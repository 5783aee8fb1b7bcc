/** Helpers for tests of semaphores and ordered locks, in virtual time. */
import assert from "node:assert/strict";
import type { Bytes, Client, LockHandle, LockOptions } from "../../epoxy-client/src/client.ts";
import { virtualClock } from "../support/virtual-clock.ts";

/**
 * Resolves when the lock is acquired, and holds it until the test releases it. By default no lease
 * expires within a test.
 */
export function hold(client: Client, name: Bytes, options: LockOptions = {}): Promise<LockHandle> {
  return new Promise((resolve, reject) => {
    const work = (held: LockHandle) =>
      new Promise((end) => held.signal.addEventListener("abort", end, resolve(held) as undefined));
    client.lock(name, { ttlMs: 3_600_000, ...options }, work).catch(reject);
  });
}

/** Waits until exactly these owners are in the queue, in this order. */
export async function queued(
  client: Client,
  name: Bytes,
  owners: readonly string[],
): Promise<void> {
  const read = async () => (await client.lockStatus(name)).waiters.map(({ owner }) => owner);
  for (let polls = 0; polls < 600 && `${await read()}` !== `${owners}`; polls++)
    await virtualClock.sleep(100);
  assert.deepEqual(await read(), owners);
}
