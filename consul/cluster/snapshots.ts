/** Prefix reads as snapshots, which Epoxy's lists are not (spec/CONSUL.md steps 7 and 8). */
import { folderOf } from "../../server/collect/folders.ts";
import { isSameSummary } from "../../server/collect/summary.ts";
import { LIST_BYTES_MAX } from "../rules/limits.ts";
import { entriesBytes, fenceOf, type Stored } from "../rules/records.ts";
import { quoteStart, Refusal } from "../rules/refusal.ts";
import type { Change, Changes } from "./changes.ts";
import type { Epoxy, ReadMode } from "./epoxy.ts";
import { type Collect, type Listing, listWhole } from "./lists.ts";

const ATTEMPTS = 3;
/**
 * With two, a folder of one key is known to be complete. The limit on a list's size ends the
 * growth.
 */
const KEYS_PER_FOLDER = { first: 2, growth: 32 };
const WATCH_POLL_MS = 50;

/**
 * With `keysOnly`, values may be empty. With a separator, each folder is represented by some of its
 * keys.
 */
export type Selection = {
  readonly prefix: string;
  readonly keysOnly: boolean;
  readonly separator: string;
};
/**
 * The live keys of a prefix at one moment, in byte order. The summary has no write that they lack.
 */
export type Snapshot = Pick<Collect, "entries" | "summary">;
/** Runs after a collect, and before the moment of the snapshot. */
type AfterCollect = () => Promise<void>;
export type ReadSnapshot = (
  selection: Selection,
  read: ReadMode,
  afterCollect?: AfterCollect,
) => Promise<Snapshot>;

export function createSnapshots(epoxy: Epoxy, changes: Changes, onFence: () => void): ReadSnapshot {
  const { runtime, closed } = epoxy;
  const collect = (prefix: string, listing: Omit<Listing, "timeoutMs">) =>
    listWhole(epoxy, prefix, { ...listing, withSummary: true, timeoutMs: changes.readTimeoutMs() });

  /**
   * Waits until the watch's datacenter has executed every write in the collect.
   * @returns false after a timeout
   */
  async function awaitWatch({ streams }: Collect): Promise<boolean> {
    if ([...streams].every((stream) => stream === changes.streamName())) return true;
    const passedMs = runtime.stopwatch();
    while (!changes.isFresh() || changes.ageMs() >= passedMs()) {
      if (passedMs() > changes.readTimeoutMs() || closed.aborted) return false;
      await runtime.sleep(WATCH_POLL_MS, [closed]);
    }
    return true;
  }

  /**
   * @returns null if the keys changed during a local read, or if the watch did not deliver all
   *   changes up to the fence
   */
  async function attempt(
    prefix: string,
    listing: Omit<Listing, "timeoutMs">,
    afterCollect?: AfterCollect,
  ): Promise<Collect | null> {
    const first = await collect(prefix, { read: "local", entries: "none" });
    await afterCollect?.();
    const recording = record(changes, prefix);
    try {
      const second = await collect(prefix, listing);
      const isUnchanged = isSameSummary(first.summary, second.summary);
      // Without a barrier, another datacenter may have listed older keys, and caught up before its
      // summary.
      if (listing.read === "local")
        return isUnchanged && new Set([...first.streams, ...second.streams]).size === 1
          ? second
          : null;
      if (isUnchanged) return second;
      if (!(await awaitWatch(second))) return null;
      await afterCollect?.();
      onFence();
      const { version } = await epoxy.client.put(fenceOf(prefix), "", {
        timeoutMs: changes.readTimeoutMs(),
      });
      await runtime.sleep(changes.readTimeoutMs(), [recording.whenFenced(version), closed]);
      const events = recording.before(version);
      if (events === null) return null;
      return {
        ...second,
        entries: newestOf([...second.entries, ...events]).filter(({ value }) => value !== null),
      };
    } finally {
      recording.stop();
    }
  }

  return async (selection, read, afterCollect) => {
    const { prefix, keysOnly, separator } = selection;
    // A stale read needs a quorum only if the keys keep changing.
    const modes: ReadMode[] = read === "local" ? ["local", "linearizable"] : ["linearizable"];
    let keysPerFolder = KEYS_PER_FOLDER.first;
    for (const mode of modes) {
      for (let failures = 0; failures < ATTEMPTS; ) {
        const listing = {
          read: mode,
          entries: keysOnly ? "keys" : "values",
          folders: { separator, keysPerFolder },
        } as const;
        const snapshot = await attempt(prefix, listing, afterCollect);
        if (snapshot === null) failures++;
        else if (hasAllFolders(snapshot, selection)) return snapshot;
        else keysPerFolder *= KEYS_PER_FOLDER.growth;
      }
    }
    throw new Refusal(
      500,
      `The gateway's watch was interrupted while it read ${quoteStart(prefix)}: retry the request`,
    );
  };
}

/**
 * A truncated folder whose collected keys were all deleted before the fence may still have others
 * (step 8a).
 */
function hasAllFolders({ entries, truncated }: Collect, { prefix, separator }: Selection): boolean {
  const found = new Set(entries.map(({ key }) => folderOf(key, prefix, separator)));
  return truncated.every((folder) => found.has(folder));
}

/**
 * Records the changes of a prefix and of its fence in the order of the watch, until the first gap.
 */
function record(changes: Changes, prefix: string) {
  const fence = fenceOf(prefix);
  const events: Stored[] = [];
  /** By the version of each write to the fence: how many events precede it. */
  const fences = new Map<number, number>();
  const ended = new AbortController();
  let wanted: number | null = null;
  let bytes = 0;
  const listener = (change: Change): void => {
    if (change === "stale" || ended.signal.aborted) return;
    if (change === "gap" || bytes > LIST_BYTES_MAX) return ended.abort();
    bytes += entriesBytes([change]);
    if (change.key === fence) fences.set(change.version, events.length);
    else events.push(change);
    if (wanted !== null && fences.has(wanted)) ended.abort();
  };
  const stops = [
    changes.subscribe({ name: prefix, isPrefix: true }, listener),
    changes.subscribe({ name: fence, isPrefix: false }, listener),
  ];
  return {
    /** A signal that is aborted once this version of the fence is recorded, or never will be. */
    whenFenced(version: number): AbortSignal {
      wanted = version;
      if (fences.has(version)) ended.abort();
      return ended.signal;
    },
    before: (version: number): Stored[] | null =>
      fences.has(version) ? events.slice(0, fences.get(version)) : null,
    stop(): void {
      for (const stop of stops) stop();
    },
  };
}

/** The highest version of each key, in byte order. */
function newestOf(entries: readonly Stored[]): Stored[] {
  const newest = new Map<string, Stored>();
  for (const entry of entries)
    if (entry.version > (newest.get(entry.key)?.version ?? 0)) newest.set(entry.key, entry);
  return Array.from(newest.values(), (entry) => ({ entry, bytes: Buffer.from(entry.key) }))
    .sort((a, b) => Buffer.compare(a.bytes, b.bytes))
    .map(({ entry }) => entry);
}
