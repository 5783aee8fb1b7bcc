/** Prefix reads as snapshots, which Epoxy's lists are not (spec/CONSUL.md steps 7 and 8). */
import { LIST_BYTES_MAX } from "../rules/limits.ts";
import { fenceOf, type Stored, sizeOf } from "../rules/records.ts";
import { quote, Refusal } from "../rules/refusal.ts";
import type { Change, Changes } from "./changes.ts";
import { type Epoxy, listWhole, type ReadMode } from "./epoxy.ts";

const ATTEMPTS = 3;

/** Runs after a collect, and before the moment of the snapshot. */
type AfterCollect = (entries: readonly Stored[]) => Promise<void>;
/** The keys and tombstones of a prefix at one moment, in byte order. With `keysOnly`, values may be empty. */
export type ReadSnapshot = (prefix: string, read: ReadMode, keysOnly: boolean, afterCollect?: AfterCollect) => Promise<readonly Stored[]>;

export function createSnapshots(epoxy: Epoxy, changes: Changes, onFence: () => void): ReadSnapshot {
  const collect = (prefix: string, read: ReadMode, keysOnly: boolean) =>
    listWhole(epoxy, prefix, { read, keysOnly, tombstones: true, timeoutMs: changes.readTimeoutMs() });

  /** @returns null if the keys changed during a local read, or if the watch did not deliver all changes up to the fence */
  async function attempt(
    prefix: string,
    read: ReadMode,
    keysOnly: boolean,
    afterCollect?: AfterCollect,
  ): Promise<readonly Stored[] | null> {
    const first = await collect(prefix, "local", true);
    await afterCollect?.(first);
    const recording = record(changes, prefix);
    try {
      const second = await collect(prefix, read, keysOnly);
      if (haveSameVersions(first, second)) return second;
      if (read === "local") return null;
      await afterCollect?.(second);
      onFence();
      const { version } = await epoxy.client.put(fenceOf(prefix), "", { timeoutMs: changes.readTimeoutMs() });
      await epoxy.runtime.sleep(changes.readTimeoutMs(), [recording.whenFenced(version), epoxy.closed]);
      const events = recording.before(version);
      return events === null ? null : newestOf([...second, ...events]);
    } finally {
      recording.stop();
    }
  }

  return async (prefix, read, keysOnly, afterCollect) => {
    // A stale read needs a quorum only if the keys keep changing.
    const modes: ReadMode[] = read === "local" ? ["local", "linearizable"] : ["linearizable"];
    for (const mode of modes) {
      for (let i = 0; i < ATTEMPTS; i++) {
        const entries = await attempt(prefix, mode, keysOnly, afterCollect);
        if (entries !== null) return entries;
      }
    }
    throw new Refusal(500, `The gateway's watch was interrupted while it read ${quote(prefix)}: retry the request`);
  };
}

/** Records the changes of a prefix and of its fence in the order of the watch, until the first gap. */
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
    bytes += sizeOf([change]);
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
    before: (version: number): Stored[] | null => (fences.has(version) ? events.slice(0, fences.get(version)) : null),
    stop(): void {
      for (const stop of stops) stop();
    },
  };
}

function haveSameVersions(a: readonly Stored[], b: readonly Stored[]): boolean {
  return a.length === b.length && a.every(({ key, version }, i) => key === b[i]?.key && version === b[i].version);
}

/** The highest version of each key, in byte order. */
function newestOf(entries: readonly Stored[]): Stored[] {
  const newest = new Map<string, Stored>();
  for (const entry of entries) if (entry.version > (newest.get(entry.key)?.version ?? 0)) newest.set(entry.key, entry);
  return Array.from(newest.values(), (entry) => ({ entry, bytes: Buffer.from(entry.key) }))
    .sort((a, b) => Buffer.compare(a.bytes, b.bytes))
    .map(({ entry }) => entry);
}
