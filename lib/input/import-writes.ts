/**
 * Writes the entries of an import in batches, for `epoxy import` and the console. It also runs in
 * browsers.
 */
import { createCopyFilter } from "./consul-entries.ts";
import type { Entry, EntryBytes } from "./entry-formats.ts";

export type ImportCommand =
  | { readonly kind: "set"; readonly key: EntryBytes; readonly value: EntryBytes }
  | {
      readonly kind: "checkAndSet";
      readonly key: EntryBytes;
      readonly expectOneOf: readonly [null];
      readonly newValue: EntryBytes;
    };
export type ImportCounts = {
  readonly written: number;
  /** The keys that existed, and were not overwritten. */
  readonly kept: number;
  /** The kept keys that have another value than in the file, and the first few of them. */
  readonly different: { readonly count: number; readonly keys: readonly EntryBytes[] };
};
type Write = ImportCommand & { readonly ttlMs?: number };
/** `current`: the value of a key that exists. */
type Result = { readonly ok: boolean; readonly current?: EntryBytes | null | undefined };
type Count = (command: ImportCommand, result: Result) => void;
export type ImportTarget = {
  /**
   * Whether existing keys stay. Then the entries must not repeat a key, or its first value would
   * stay too.
   */
  readonly ifAbsent: boolean;
  readonly commandsMax: number;
  /** The maximum number of batches in flight. */
  readonly requestsMax: number;
  /** Chooses between text and base64. Equal bytes get the same form. */
  toShortWire(bytes: EntryBytes): EntryBytes;
  /**
   * Reads linearizably, since a stale read would skip a key that has been deleted. null: absent.
   * @throws RequestError of the client
   */
  read(keys: readonly EntryBytes[]): Promise<readonly ({ readonly value: EntryBytes } | null)[]>;
  /** @throws RequestError of the client */
  propose(commands: readonly ImportCommand[]): Promise<readonly Result[]>;
  /** The client's `put`. @throws RequestError of the client */
  put(
    key: EntryBytes,
    value: EntryBytes,
    options: { readonly ttlMs: number | undefined; readonly ifAbsent: boolean },
  ): Promise<unknown>;
  onProgress(counts: ImportCounts): void;
};
type Batch = Map<string, Write>;

/**
 * The maximum size of a batch's keys and values. Batches have as many keys as a request allows,
 * which minimizes the CPU time per key.
 */
const BATCH_CHARS = 256 * 1024;
/**
 * The keys that are read together. Each may return 1 MiB, so more are read only after small values.
 */
const READS = { least: 32, most: 256 };
/** The requests in flight for the keys of a batch that have a TTL. Each needs its own lease. */
const PUTS_MAX = 16;
const NAMED_KEYS_MAX = 10;
/** Most values are text that JSON need not escape. They are sent as they are. */
const UNESCAPED = /^[ !#-[\]-~]*$/;

/**
 * Two writes of one key are applied in their order.
 * @param pieces entries that are not `isLeased`.
 * @throws what `read`, `propose` and `put` throw
 */
export async function writeEntries(
  pieces: AsyncIterable<readonly Entry[]> | Iterable<readonly Entry[]>,
  target: ImportTarget,
): Promise<ImportCounts> {
  const { counts, count } = createCounter(target);
  const inFlight = new Map<Promise<void>, Batch>();
  const write = async (all: readonly Write[]): Promise<void> => {
    try {
      const writes = target.ifAbsent ? await withoutExisting(all, target, count) : all;
      const permanent = writes.filter(({ ttlMs }) => ttlMs === undefined);
      const expiring = writes.filter(({ ttlMs }) => ttlMs !== undefined);
      await writeBatch(permanent, target, count);
      await inGroups(expiring, (each) => putWithTtl(each, target, count));
    } finally {
      target.onProgress({ ...counts });
    }
  };
  const send = async (batch: Batch): Promise<void> => {
    while (inFlight.size >= target.requestsMax) await Promise.race(inFlight.keys());
    const sent = write([...batch.values()]).then(() => void inFlight.delete(sent));
    // A failed request stays in `inFlight`, where the next wait finds it.
    sent.catch(() => undefined);
    inFlight.set(sent, batch);
  };
  const isBusy = (name: string): boolean => {
    for (const batch of inFlight.values()) if (batch.has(name)) return true;
    return false;
  };
  let batch: Batch = new Map();
  let chars = 0;
  try {
    for await (const entries of pieces) {
      for (const entry of entries) {
        const key = shortest(entry.key, target);
        const value = shortest(entry.value, target);
        const name = canonicalName(key, target);
        const length = lengthOf(key) + lengthOf(value);
        if (
          batch.size > 0 &&
          (batch.size >= target.commandsMax || chars + length > BATCH_CHARS || batch.has(name))
        ) {
          await send(batch);
          batch = new Map();
          chars = 0;
        }
        // The key's previous entry may be in the batch that was just sent.
        if (isBusy(name)) await Promise.all(inFlight.keys());
        const command: ImportCommand = target.ifAbsent
          ? { kind: "checkAndSet", key, expectOneOf: [null], newValue: value }
          : { kind: "set", key, value };
        batch.set(name, entry.ttlMs === undefined ? command : { ...command, ttlMs: entry.ttlMs });
        chars += length;
      }
    }
    if (batch.size > 0) await send(batch);
    await Promise.all(inFlight.keys());
    return counts;
  } finally {
    await Promise.allSettled(inFlight.keys());
  }
}

function createCounter(target: ImportTarget): {
  readonly counts: ImportCounts;
  readonly count: Count;
} {
  const counts = { written: 0, kept: 0, different: { count: 0, keys: [] as EntryBytes[] } };
  const copies = createCopyFilter();
  const count: Count = (command, { ok, current }) => {
    counts[ok ? "written" : "kept"]++;
    if (command.kind === "set" || current == null) return;
    // A Consul lock is no difference, because an export leaves it out.
    const value = copies.copyOf({ key: command.key, value: current })?.value ?? current;
    if (canonicalName(value, target) === canonicalName(command.newValue, target)) return;
    if (++counts.different.count <= NAMED_KEYS_MAX) counts.different.keys.push(command.key);
  };
  return { counts, count };
}

/**
 * Returns the commands whose keys are absent. A failed condition would keep a key too, but every
 * datacenter would store its value again, in the idempotency record and in the change stream. The
 * commands keep their conditions, for keys that are created after this read.
 */
async function withoutExisting(
  commands: readonly Write[],
  target: ImportTarget,
  count: Count,
): Promise<Write[]> {
  const absent: Write[] = [];
  let size = READS.least;
  for (let at = 0; at < commands.length; ) {
    const part = commands.slice(at, at + size);
    const found = await target.read(part.map(({ key }) => key));
    let chars = 0;
    for (const [index, command] of part.entries()) {
      const current = found[index]?.value;
      if (current === undefined) absent.push(command);
      else count(command, { ok: false, current });
      chars += lengthOf(current ?? "");
    }
    at += part.length;
    size = chars > BATCH_CHARS ? READS.least : READS.most;
  }
  return absent;
}

/**
 * A condition that is not met returns the current value, so the results may be too large although
 * the request is small. Such a request changes nothing, and the rest of the batch is sent in parts
 * of half its size.
 */
async function writeBatch(
  commands: readonly ImportCommand[],
  target: ImportTarget,
  count: Count,
): Promise<void> {
  let size = commands.length;
  for (let at = 0; at < commands.length; ) {
    const part = commands.slice(at, at + size);
    try {
      for (const [index, result] of (await target.propose(part)).entries())
        count(part[index] as ImportCommand, result);
      at += part.length;
    } catch (error) {
      if (refusalStatusOf(error) !== 413 || part.length === 1) throw error;
      size = Math.ceil(part.length / 2);
    }
  }
}

async function putWithTtl(write: Write, target: ImportTarget, count: Count): Promise<void> {
  const value = write.kind === "set" ? write.value : write.newValue;
  try {
    await target.put(write.key, value, { ttlMs: write.ttlMs, ifAbsent: target.ifAbsent });
    count(write, { ok: true });
  } catch (error) {
    if (refusalStatusOf(error) !== 412) throw error;
    const { details } = error as { readonly details: Pick<Result, "current"> };
    count(write, { ok: false, current: details.current });
  }
}

/** Sends a request for each item, a few at a time. It fails only once none is in flight. */
export async function inGroups<Item>(
  items: readonly Item[],
  send: (item: Item) => Promise<void>,
): Promise<void> {
  for (let at = 0; at < items.length; at += PUTS_MAX) {
    const sent = items.slice(at, at + PUTS_MAX).map(send);
    await Promise.allSettled(sent);
    await Promise.all(sent);
  }
}

/** What to do after an import has failed part way. */
export function adviceAfter(error: unknown): string {
  const status = refusalStatusOf(error) ?? 503;
  const isPermanent = status === 507 || (status < 500 && status !== 408 && status !== 429);
  return isPermanent
    ? "The next request was refused: remove the cause before you run the import again."
    : "The import can be run again.";
}

/** The status of a request that had no effect, or null for any other error. */
function refusalStatusOf(error: unknown): number | null {
  const { outcome, status = null } = Object(error) as {
    readonly outcome?: string;
    readonly status?: number | null;
  };
  return outcome === "nothing" ? status : null;
}

/** Identifies a key or a value, whether the file has it as text or as base64. */
export function canonicalName(key: EntryBytes, target: Pick<ImportTarget, "toShortWire">): string {
  const short = shortest(key, target);
  return typeof short === "string" ? `t${short}` : `b${short.base64}`;
}

function shortest(
  bytes: EntryBytes,
  { toShortWire }: Pick<ImportTarget, "toShortWire">,
): EntryBytes {
  return typeof bytes === "string" && UNESCAPED.test(bytes) ? bytes : toShortWire(bytes);
}

function lengthOf(bytes: EntryBytes): number {
  return (typeof bytes === "string" ? bytes : bytes.base64).length;
}
