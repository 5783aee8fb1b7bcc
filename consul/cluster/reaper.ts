/**
 * Releases the locks of ended sessions, and times their lock-delays (spec/CONSUL.md steps 12 and
 * 13). Every gateway does both.
 */

import type { Logger } from "../../proposals/ports.ts";
import { splitIntoPages } from "../rules/limits.ts";
import { LOCKS, lockOf, type Stored } from "../rules/records.ts";
import type { Changes } from "./changes.ts";
import type { Epoxy } from "./epoxy.ts";
import type { LockIndex } from "./lock-index.ts";
import { releaseLock } from "./transact.ts";

/** Rounds are jittered, so that one gateway is usually done before another one begins. */
const ROUND_MS = { min: 200, jitter: 600 };
const LEASE_MS_MIN = 2_000;

export type Reaper = {
  /** Releases the locks that the index has for these sessions, if they have ended. */
  release(sessions: readonly string[]): Promise<void>;
  /** Reaps until the client is closed. It never rejects. */
  run(): Promise<unknown>;
};

export function createReaper(
  epoxy: Epoxy,
  changes: Changes,
  index: LockIndex,
  log: Pick<Logger, "warn">,
): Reaper {
  const { client, runtime, closed } = epoxy;
  // Each lock fails on its own, so that one busy key does not hold up the others.
  const report = (error: unknown) =>
    log.warn({ error: String(error) }, "releasing a lock failed, and is retried");

  async function release(sessions: readonly string[]): Promise<void> {
    const locks = sessions.flatMap((session) =>
      Array.from(index.held.get(session) ?? [], (key) => ({ key, session })),
    );
    for (const page of splitIntoPages(locks))
      await Promise.all(page.map((lock) => releaseLock(epoxy, lock).catch(report)));
  }

  /**
   * The lease is granted after the release was read, so the delay is never too short, however long
   * this process pauses.
   */
  async function timeDelays(keys: readonly string[]): Promise<void> {
    const leases = new Map<number, Promise<string>>();
    const attach = async (record: Stored) => {
      const lock = lockOf(record);
      if (lock?.session !== null || record.lease !== undefined) return;
      const lease =
        leases.get(lock.delayMs) ?? epoxy.grant(Math.max(LEASE_MS_MIN, Math.ceil(lock.delayMs)));
      leases.set(lock.delayMs, lease);
      await client.checkAndSet(record.key, { expectVersion: record.version }, record.value, {
        lease: await lease,
      });
    };
    const names = keys.map((key) => LOCKS + key);
    await Promise.all(
      (await epoxy.read(names, "local")).map((record) => attach(record).catch(report)),
    );
  }

  async function repeat(round: () => Promise<void>): Promise<void> {
    while (!closed.aborted) {
      if (changes.isFresh()) await index.load().then(round).catch(report);
      await runtime.sleep(ROUND_MS.min + ROUND_MS.jitter * runtime.random(), [closed]);
    }
  }

  const releaseEnded = () =>
    release([...index.held.keys()].filter((session) => !index.sessions.has(session)));
  const timeAllDelays = async () => {
    for (const page of splitIntoPages([...index.delayed])) await timeDelays(page);
  };
  return { release, run: () => Promise.all([repeat(releaseEnded), repeat(timeAllDelays)]) };
}
