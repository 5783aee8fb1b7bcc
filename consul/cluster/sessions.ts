/**
 * A session is a record that is attached to a lease, and it ends when that record is deleted
 * (spec/CONSUL.md step 11).
 */
import { type FailureLog, logAndReturn } from "../../server/telemetry/dropped-errors.ts";
import type { NewSession } from "../rules/bodies.ts";
import { asUuid, SESSIONS, type Stored } from "../rules/records.ts";
import { Refusal } from "../rules/refusal.ts";
import type { Changes } from "./changes.ts";
import type { Epoxy, ReadMode } from "./epoxy.ts";
import type { LockIndex } from "./lock-index.ts";
import type { Reaper } from "./reaper.ts";

export type Sessions = {
  /** @returns its id */
  create(wanted: NewSession): Promise<string>;
  /**
   * The record of a session, which may have ended just now. null if there is none, as for the id of
   * a native lease.
   */
  find(id: string): Promise<Stored | null>;
  /** @returns false if the session has ended */
  renew(record: Stored): Promise<boolean>;
  destroy(record: Stored): Promise<void>;
};

type Dependencies = {
  readonly epoxy: Epoxy;
  readonly changes: Changes;
  readonly index: LockIndex;
  readonly reaper: Reaper;
  readonly log: FailureLog;
};

export function createSessions(
  { epoxy, changes, index, reaper, log }: Dependencies,
  sessionsMax: number,
): Sessions {
  const { client, runtime } = epoxy;
  let creating = 0;
  const read = async (key: string, mode: ReadMode) =>
    (await epoxy.read([key], mode)).find(({ value }) => value !== null) ?? null;

  /**
   * Every acquire is ordered before the session's end. So once the watch has delivered that, the
   * index has all its locks.
   */
  async function releaseLocks(id: string, delivered: AbortSignal): Promise<void> {
    await runtime.sleep(changes.readTimeoutMs(), [delivered, epoxy.closed]);
    await index.load();
    await reaper.release([id]);
  }

  return {
    async create({ session, leaseMs }) {
      if (index.sessionCount() === null) await index.load();
      if ((index.sessionCount() ?? 0) + creating >= sessionsMax)
        throw new Refusal(
          429,
          `The cluster has ${sessionsMax} sessions: destroy some, or raise --max-sessions`,
        );
      creating++;
      try {
        const lease = leaseMs === null ? undefined : await epoxy.grant(leaseMs);
        const id = asUuid(lease ?? runtime.randomId());
        await client.put(SESSIONS + id, JSON.stringify(session), { lease });
        return id;
      } finally {
        creating--;
      }
    },
    find: async (id) => (await read(SESSIONS + id, "local")) ?? read(SESSIONS + id, "linearizable"),
    async renew({ key, lease }) {
      // The lease of a destroyed session may be left, so the record must be read too. If that read
      // is shed, the earlier one of `find` stands, or bulk writes would end sessions (CONSUL 11a).
      const [entries, isRenewed] = await Promise.all([
        epoxy.readUnlessShed(key),
        lease === undefined || client.renewLease(lease),
      ]);
      const exists = entries === null || entries.some(({ value }) => value !== null);
      // The record may outlive its lease, and a write that follows this response must not count as
      // the session's.
      if (exists && !isRenewed) await client.delete(key);
      return exists && isRenewed;
    },
    async destroy({ key, lease }) {
      const delivered = new AbortController();
      const unsubscribe = changes.subscribe({ name: key, isPrefix: false }, (change) => {
        if (typeof change === "string" || change.value === null) delivered.abort();
      });
      try {
        const { results } = await client.checkAndSet(key, { expectNoneOf: [null] }, null);
        if (results[0]?.ok !== true) delivered.abort();
        // The session has ended. If these fail, a reaper releases its locks, and its lease expires.
        const report = logAndReturn(
          log,
          "the locks or the lease of a destroyed session could not be released",
          null,
        );
        await Promise.all([
          releaseLocks(key.slice(SESSIONS.length), delivered.signal).catch(report),
          lease && client.revokeLease(lease).catch(report),
        ]);
      } finally {
        unsubscribe();
      }
    },
  };
}
