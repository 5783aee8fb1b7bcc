/**
 * Writes the entries of an import in batches, for `epoxy import` and the console. It also runs in
 * browsers.
 */
import { createCopyFilter } from "../../lib/input/consul-entries.ts";
import { type Entry, type EntryBytes, type Expiry, ttlAt } from "../../lib/input/entry-formats.ts";

type Condition =
  | { readonly expectOneOf: readonly [null] }
  | { readonly expectVersion: number }
  | { readonly expectPermanent: true };
export type ImportCommand = Condition & {
  readonly kind: "checkAndSet";
  readonly key: EntryBytes;
  readonly newValue: EntryBytes;
};
/** A number of keys, and the first few of them. */
export type NamedKeys = { readonly count: number; readonly keys: readonly EntryBytes[] };
export type ImportCounts = {
  readonly written: number;
  /** The keys that existed, in an import that keeps them. */
  readonly kept: number;
  /** The kept keys that have another value than in the file. */
  readonly different: NamedKeys;
  /** The keys that could not be overwritten: they have a holder, or they kept changing. */
  readonly skipped: NamedKeys;
  /** The keys whose TTL ran out while the import was running. */
  readonly expired: number;
};
type Stored = { readonly value: EntryBytes; readonly version: number; readonly lease?: string };
/**
 * `version`: the one to replace, or null if the key must be absent. Without it, any permanent one.
 */
type Write = Expiry & {
  readonly key: EntryBytes;
  readonly value: EntryBytes;
  readonly version?: number | null | undefined;
};
/** `current`: the value of a key whose condition is not met. */
type Result = { readonly ok: boolean; readonly current?: EntryBytes | null | undefined };
type Refused = { readonly write: Write; readonly current: Result["current"] };
type Read = (keys: readonly EntryBytes[]) => Promise<readonly (Stored | null)[]>;
type Counter = ReturnType<typeof createCounter>;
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
  /** Whether a holder may be renewing this lease. */
  mayBeHeld(lease: string | undefined): boolean;
  /** Whether the key is kept although it has no lease. */
  isLock(stored: Stored & { readonly key: EntryBytes }): boolean;
  /**
   * Saves an overwriting import the round trips of `read`. It suffices only if `isLock` looks for
   * semaphores alone, since a Consul lock can begin at a key that exists.
   */
  readonly readLocal?: Read;
  /**
   * Reads linearizably, since a stale read would skip a key that has been deleted. null: absent.
   * @param isRetry a condition on these keys has failed, so no earlier read may stand in
   * @throws RequestError of the client
   */
  read(keys: readonly EntryBytes[], isRetry: boolean): Promise<readonly (Stored | null)[]>;
  /** @throws RequestError of the client */
  propose(commands: readonly ImportCommand[]): Promise<readonly Result[]>;
  /** The client's `put`. @throws RequestError of the client */
  put(
    key: EntryBytes,
    value: EntryBytes,
    options: { readonly ttlMs: number | undefined; readonly ifVersion: number | null },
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
const PUTS_MAX = 64;
/** How often a key that changes between its read and its write is tried. */
const ATTEMPTS_MAX = 8;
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
  const counter = createCounter(target);
  const { counts } = counter;
  const inFlight = new Map<Promise<void>, Batch>();
  const write = async (all: readonly Write[]): Promise<void> => {
    try {
      await (target.ifAbsent ? create : overwrite)(all, target, counter);
    } finally {
      target.onProgress({ ...counts });
    }
  };
  const start = async (batch: Batch): Promise<void> => {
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
          await start(batch);
          batch = new Map();
          chars = 0;
        }
        // The key's previous entry may be in the batch that was just sent.
        if (isBusy(name)) await Promise.all(inFlight.keys());
        batch.set(name, { key, value, ttlMs: entry.ttlMs, expiresAtMs: entry.expiresAtMs });
        chars += length;
      }
    }
    if (batch.size > 0) await start(batch);
    await Promise.all(inFlight.keys());
    return counts;
  } finally {
    await Promise.allSettled(inFlight.keys());
  }
}

export function noCounts() {
  const noKeys = (): { count: number; keys: EntryBytes[] } => ({ count: 0, keys: [] });
  return { written: 0, kept: 0, different: noKeys(), skipped: noKeys(), expired: 0 };
}

function createCounter(target: ImportTarget) {
  const counts = noCounts();
  const copies = createCopyFilter();
  const name = (kind: "different" | "skipped", { key }: Write): void => {
    if (++counts[kind].count <= NAMED_KEYS_MAX) counts[kind].keys.push(key);
  };
  const keep = ({ write, current }: Refused): void => {
    counts.kept++;
    if (current == null) return;
    // A Consul lock is no difference, because an export leaves it out.
    const value = copies.copyOf({ key: write.key, value: current })?.value ?? current;
    if (canonicalName(value, target) !== canonicalName(write.value, target))
      name("different", write);
  };
  return { counts, keep, skip: (write: Write): void => name("skipped", write) };
}

/**
 * Writes the keys that are absent, and reads them first. A failed condition would keep a key too,
 * but every datacenter would store its value again, in the idempotency record and in the change
 * stream.
 */
async function create(
  all: readonly Write[],
  target: ImportTarget,
  counter: Counter,
): Promise<void> {
  const absent: Write[] = [];
  for await (const [write, stored] of withStored(all, (keys) => target.read(keys, false)))
    if (stored === null) absent.push({ ...write, version: null });
    else counter.keep({ write, current: stored.value });
  for (const refused of await send(absent, target, counter)) counter.keep(refused);
}

/**
 * Never detaches a key from its holder's lease, since nobody would release that lock or election
 * again, and never replaces a lock that has no lease. No condition can exclude the latter, so each
 * key is read first. If a local read is stale, the write's condition fails, and the key is read
 * again.
 */
async function overwrite(
  all: readonly Write[],
  target: ImportTarget,
  counter: Counter,
): Promise<void> {
  const { readLocal } = target;
  const isKept = ({ key }: Write, stored: Stored | null) =>
    stored !== null && (target.mayBeHeld(stored.lease) || target.isLock({ ...stored, key }));
  const conditional = (write: Write, stored: Stored | null): Write => {
    // A semaphore begins only at an absent key, so a permanent key may change until it is written.
    const mayChange =
      readLocal !== undefined && stored !== null && (stored.lease ?? write.ttlMs) === undefined;
    return { ...write, version: mayChange ? undefined : (stored?.version ?? null) };
  };
  let writes: Write[] = [];
  let unread = readLocal === undefined ? [...all] : [];
  if (readLocal !== undefined)
    for await (const [write, stored] of withStored(all, readLocal))
      if (isKept(write, stored)) unread.push(write);
      else writes.push(conditional(write, stored));
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    for await (const [write, stored] of withStored(unread, (keys) =>
      target.read(keys, attempt > 0),
    ))
      if (isKept(write, stored)) counter.skip(write);
      else writes.push(conditional(write, stored));
    unread = (await send(writes, target, counter)).map(({ write }) => write);
    if (unread.length === 0) return;
    writes = [];
  }
  for (const write of unread) counter.skip(write);
}

async function* withStored(
  writes: readonly Write[],
  read: Read,
): AsyncGenerator<readonly [Write, Stored | null]> {
  let size = READS.least;
  for (let at = 0; at < writes.length; ) {
    const part = writes.slice(at, at + size);
    const found = await read(part.map(({ key }) => key));
    let chars = 0;
    for (const [index, write] of part.entries()) {
      yield [write, found[index] ?? null];
      chars += lengthOf(found[index]?.value ?? "");
    }
    at += part.length;
    size = chars > BATCH_CHARS ? READS.least : READS.most;
  }
}

/** Counts the writes that are applied, and returns those whose condition is not met. */
async function send(
  writes: readonly Write[],
  target: ImportTarget,
  { counts }: Counter,
): Promise<Refused[]> {
  const refused: Refused[] = [];
  const settle = (write: Write, { ok, current }: Result): void => {
    if (ok) counts.written++;
    else refused.push({ write, current });
  };
  await writeBatch(
    writes.filter(({ ttlMs }) => ttlMs === undefined),
    target,
    settle,
  );
  const expiring = writes.filter(({ ttlMs }) => ttlMs !== undefined);
  await inParallel(expiring, async (write) => {
    const ttlMs = ttlAt(write, Date.now());
    if (ttlMs === null) counts.expired++;
    else settle(write, await putWithTtl({ ...write, ttlMs }, target));
  });
  return refused;
}

/**
 * A condition that is not met returns the current value, so the results may be too large although
 * the request is small. Such a request changes nothing, and the rest of the batch is sent in parts
 * of half its size.
 */
async function writeBatch(
  writes: readonly Write[],
  target: ImportTarget,
  settle: (write: Write, result: Result) => void,
): Promise<void> {
  let size = writes.length;
  for (let at = 0; at < writes.length; ) {
    const part = writes.slice(at, at + size);
    try {
      for (const [index, result] of (await target.propose(part.map(commandOf))).entries())
        settle(part[index] as Write, result);
      at += part.length;
    } catch (error) {
      if (refusalStatusOf(error) !== 413 || part.length === 1) throw error;
      size = Math.ceil(part.length / 2);
    }
  }
}

function commandOf({ key, value, version }: Write): ImportCommand {
  const command = { kind: "checkAndSet", key, newValue: value } as const;
  if (version === undefined) return { ...command, expectPermanent: true };
  return version === null
    ? { ...command, expectOneOf: [null] }
    : { ...command, expectVersion: version };
}

async function putWithTtl(
  { key, value, ttlMs, version = null }: Write,
  target: ImportTarget,
): Promise<Result> {
  try {
    await target.put(key, value, { ttlMs, ifVersion: version });
    return { ok: true };
  } catch (error) {
    if (refusalStatusOf(error) !== 412) throw error;
    const { details } = error as { readonly details: Pick<Result, "current"> };
    return { ok: false, current: details.current };
  }
}

/**
 * Sends a request for each item, with a bounded number in flight. After a failure it sends no more,
 * and throws once none is in flight.
 */
export async function inParallel<Item>(
  items: readonly Item[],
  request: (item: Item) => Promise<void>,
): Promise<void> {
  let next = 0;
  const work = async (): Promise<void> => {
    try {
      while (next < items.length) await request(items[next++] as Item);
    } finally {
      next = items.length;
    }
  };
  const workers = items.slice(0, PUTS_MAX).map(work);
  await Promise.allSettled(workers);
  await Promise.all(workers);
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
