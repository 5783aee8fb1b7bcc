/**
 * The sessions and their locks, as the watch reports them. It only finds work: every release checks
 * the records themselves.
 */
import { CONSUL_PREFIX } from "../../lib/input/consul-value.ts";
import { LOCKS, lockOf, SESSIONS, type Stored } from "../rules/records.ts";
import type { Changes } from "./changes.ts";
import { type Epoxy, TIMEOUT_MS } from "./epoxy.ts";
import { listPages } from "./lists.ts";

export type LockIndex = {
  readonly sessions: ReadonlySet<string>;
  /** The locked keys by session. */
  readonly held: ReadonlyMap<string, ReadonlySet<string>>;
  /** The session by locked key. */
  readonly holders: ReadonlyMap<string, string>;
  /** The keys whose lock-delay has no lease yet. */
  readonly delayed: ReadonlySet<string>;
  /** Lists the records, unless that was done since the last gap of the watch. */
  load(): Promise<void>;
  /**
   * Null until the first list is complete. During a later one, it is at least the number before
   * that list.
   */
  sessionCount(): number | null;
};

export function createLockIndex(epoxy: Epoxy, changes: Changes): LockIndex {
  const sessions = new Set<string>();
  const held = new Map<string, Set<string>>();
  const holders = new Map<string, string>();
  const delayed = new Set<string>();
  let loading: Promise<void> | null = null;
  /** The records that changed during the current list, which must not overwrite them. */
  let changed: Set<string> | null = null;
  let countBeforeList: number | null = null;
  const sessionCount = (): number | null =>
    countBeforeList === null ? null : Math.max(countBeforeList, sessions.size);

  function apply(record: Stored): void {
    if (record.key.startsWith(LOCKS)) applyLock(record.key.slice(LOCKS.length), record);
    else if (record.key.startsWith(SESSIONS))
      sessions[record.value === null ? "delete" : "add"](record.key.slice(SESSIONS.length));
  }

  function applyLock(key: string, record: Stored): void {
    const before = holders.get(key) ?? "";
    const session = lockOf(record)?.session;
    for (const collection of [held.get(before), holders, delayed]) collection?.delete(key);
    if (held.get(before)?.size === 0) held.delete(before);
    if (session === null && record.lease === undefined) delayed.add(key);
    if (typeof session !== "string") return;
    holders.set(key, session);
    held.set(session, (held.get(session) ?? new Set<string>()).add(key));
  }

  async function list(): Promise<void> {
    const own = new Set<string>();
    changed = own;
    countBeforeList = sessionCount();
    for (const collection of [sessions, held, holders, delayed]) collection.clear();
    try {
      for await (const page of listPages(epoxy, CONSUL_PREFIX, {
        read: "linearizable",
        entries: "values",
        timeoutMs: TIMEOUT_MS,
      })) {
        // A gap has outdated this list.
        if (changed !== own) return await load();
        for (const record of page.entries) if (!own.has(record.key)) apply(record);
      }
      countBeforeList = 0;
    } catch (error) {
      if (changed === own) loading = null;
      throw error;
    } finally {
      if (changed === own) changed = null;
    }
  }

  const load = (): Promise<void> => (loading ??= list());
  changes.subscribe({ name: CONSUL_PREFIX, isPrefix: true }, (change) => {
    if (change === "gap") {
      loading = null;
      changed = null;
    }
    if (typeof change === "string") return;
    changed?.add(change.key);
    apply(change);
  });
  return { sessions, held, holders, delayed, load, sessionCount };
}
