/** The ordered locks that are held and awaited throughout a rolling upgrade. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { Client } from "../../../epoxy-client/src/client.ts";
import { until } from "../../support/wait.ts";

/**
 * All clients take turns at one lock. Each of the first two also holds a lock until `stop`, for
 * which the last two wait. No two holders may overlap, each must have a higher fencing token than
 * the one before, and none may lose its lock.
 */
export async function startLocks(clients: readonly Client[]) {
  const holders = new Map<string, { token: number; isHeld: boolean }>();
  const hold = (client: Client, name: string, work: () => Promise<unknown>) =>
    client.lock(name, { ordered: true }, async ({ token, signal }) => {
      const before = holders.get(name) ?? { token: 0, isHeld: false };
      assert.ok(!before.isHeld, `${name} has two holders: ${before.token} and ${token}`);
      assert.ok(token > before.token, `${name} has the token ${token} after ${before.token}`);
      holders.set(name, { token, isHeld: true });
      await work();
      signal.throwIfAborted();
      holders.set(name, { token, isHeld: false });
    });
  let isOver = false;
  const turns = clients.map(() => 0);
  const programs: Promise<unknown>[] = [];
  for (const [nth, holder] of clients.slice(0, 2).entries()) {
    const name = `locks/held-${nth}`;
    const served = [];
    const contenders = [holder, ...clients.slice(-2)];
    for (const [place, client] of contenders.entries()) {
      programs.push(
        hold(client, name, async () => {
          assert.equal(served.push(client), place + 1, `a waiter for ${name} has lost its place`);
          while (!isOver) await sleep(100);
        }),
      );
      await until(
        `contender ${place} of ${name} has its place`,
        async () => holders.has(name) && (await holder.lockStatus(name)).waiters.length === place,
      );
    }
  }
  for (const [nth, client] of clients.entries())
    programs.push(
      (async () => {
        for (; !isOver; turns[nth]++) await hold(client, "locks/contended", () => sleep(50));
      })(),
    );
  const all = Promise.all(programs);
  // `progress` and `stop` report what failed.
  all.catch(() => undefined);
  return {
    /** Waits until every client has had a whole turn, from its request to its release. */
    progress(): Promise<unknown> {
      const before = [...turns];
      const hasTurned = () => turns.every((count, nth) => count > before[nth] + 1);
      return Promise.race([all, until("every client gets the lock", hasTurned)]);
    },
    /** Returns the number of turns. */
    async stop(): Promise<number> {
      isOver = true;
      await all;
      return turns.reduce((sum, count) => sum + count);
    },
  };
}
