/**
 * Linearizable reads that show no lock of a session that ended before they began (spec/CONSUL.md
 * step 12b).
 */
import { splitIntoPages } from "../rules/limits.ts";
import {
  type Holding,
  holdingsOf,
  itemOf,
  LOCKS,
  SESSIONS,
  type Stored,
} from "../rules/records.ts";
import type { Changes } from "./changes.ts";
import type { Epoxy, ReadMode } from "./epoxy.ts";
import { listWhole } from "./lists.ts";
import type { LockIndex } from "./lock-index.ts";
import type { ReadSnapshot, Selection, Snapshot } from "./snapshots.ts";
import { releaseLock } from "./transact.ts";

export type Reads = {
  readKey(key: string, mode: ReadMode): Promise<Stored>;
  readPrefix(selection: Selection, mode: ReadMode): Promise<Snapshot>;
};

export function createReads(
  epoxy: Epoxy,
  changes: Changes,
  index: LockIndex,
  readSnapshot: ReadSnapshot,
): Reads {
  const expectedHolders = (keys: readonly string[]): string[] =>
    keys.flatMap((key) => index.holders.get(key) ?? []);
  return {
    async readKey(key, mode) {
      const read = async () =>
        (await epoxy.read([key], mode, changes.readTimeoutMs()))[0] as Stored;
      if (mode === "local") return read();
      const check = createHolderCheck(epoxy, changes);
      check.prefetch(expectedHolders([key]));
      const stored = await read();
      return (await check.releaseEnded(holdingsInHeaders([stored]))) ? read() : stored;
    },
    async readPrefix(selection, mode) {
      if (mode === "local") return readSnapshot(selection, mode);
      const { prefix, keysOnly } = selection;
      const check = createHolderCheck(epoxy, changes);
      let recorded: Holding[] = [];
      const snapshot = await readSnapshot(selection, mode, async () => {
        if (!keysOnly)
          return check.prefetch(
            expectedHolders([...index.holders.keys()].filter((key) => key.startsWith(prefix))),
          );
        // Without values there are no headers, so the lock records name the holders.
        const locks = await listWhole(epoxy, LOCKS + prefix, {
          read: "local",
          entries: "values",
          timeoutMs: changes.readTimeoutMs(),
        });
        recorded = holdingsOf(locks.entries);
        check.prefetch(recorded.map(({ session }) => session));
      });
      const holdings = keysOnly ? recorded : holdingsInHeaders(snapshot.entries);
      return (await check.releaseEnded(holdings)) ? readSnapshot(selection, mode) : snapshot;
    },
  };
}

function holdingsInHeaders(entries: readonly Stored[]): Holding[] {
  return entries.flatMap((stored) => {
    // A header is not UTF-8, so a value that arrived as text has none.
    const session =
      stored.lease === undefined && typeof stored.value !== "string"
        ? itemOf(stored)?.session
        : null;
    return session == null ? [] : { key: stored.key, session };
  });
}

type HolderCheck = {
  /** Starts to read these sessions, so that they share a round trip with the keys. */
  prefetch(sessions: readonly string[]): void;
  /** @returns whether any of the holders had ended */
  releaseEnded(holdings: readonly Holding[]): Promise<boolean>;
};

/** The check of one request, which reads each session once. */
function createHolderCheck(epoxy: Epoxy, changes: Changes): HolderCheck {
  const requested = new Set<string>();
  const reads: Promise<Stored[]>[] = [];
  function prefetch(sessions: readonly string[]): void {
    const keys = [...new Set(sessions)].flatMap((session) =>
      requested.has(session) ? [] : SESSIONS + session,
    );
    if (keys.length === 0) return;
    for (const session of sessions) requested.add(session);
    const read = epoxy.read(keys, "linearizable", changes.readTimeoutMs());
    // Nothing awaits it if the read of the keys fails first.
    read.catch(() => {});
    reads.push(read);
  }
  return {
    prefetch,
    async releaseEnded(holdings) {
      if (holdings.length === 0) return false;
      prefetch(holdings.map(({ session }) => session));
      const absent = new Set(
        (await Promise.all(reads)).flat().flatMap(({ key, value }) => (value === null ? key : [])),
      );
      const ended = holdings.filter(({ session }) => absent.has(SESSIONS + session));
      for (const page of splitIntoPages(ended))
        await Promise.all(page.map((holding) => releaseLock(epoxy, holding)));
      return ended.length > 0;
    },
  };
}
