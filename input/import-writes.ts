/** Writes the entries of an import in batches, for `epoxy import` and the console. It also runs in browsers. */
import type { Entry, EntryBytes } from "./entry-formats.ts";

export type ImportCommand =
  | { readonly kind: "set"; readonly key: EntryBytes; readonly value: EntryBytes }
  | { readonly kind: "checkAndSet"; readonly key: EntryBytes; readonly expectOneOf: readonly [null]; readonly newValue: EntryBytes };
/** `kept`: keys that existed, and were not overwritten. */
export type ImportCounts = { readonly written: number; readonly kept: number };
type Results = readonly { readonly ok: boolean }[];
export type ImportTarget = {
  /** Whether existing keys stay. Then the entries must not repeat a key, or its first value would stay too. */
  readonly ifAbsent: boolean;
  readonly commandsMax: number;
  /** The maximum number of requests in flight. */
  readonly requestsMax: number;
  /** Chooses between text and base64. Equal bytes get the same form. */
  toShortWire(bytes: EntryBytes): EntryBytes;
  /** @throws RequestError of the client */
  propose(commands: readonly ImportCommand[]): Promise<Results>;
  onProgress(counts: ImportCounts): void;
};
type Batch = Map<string, ImportCommand>;

/** The maximum size of a batch's keys and values. Batches have as many keys as a request allows, which minimizes the CPU time per key. */
const BATCH_CHARS = 256 * 1024;
/** Most values are text that JSON need not escape. They are sent as they are. */
const UNESCAPED = /^[ !#-[\]-~]*$/;

/** Two writes of one key are applied in their order. @param pieces entries without a lease. @throws what `propose` throws */
export async function writeEntries(
  pieces: AsyncIterable<readonly Entry[]> | Iterable<readonly Entry[]>,
  target: ImportTarget,
): Promise<ImportCounts> {
  const counts = { written: 0, kept: 0 };
  const inFlight = new Map<Promise<void>, Batch>();
  const count = (results: Results): void => {
    for (const { ok } of results) counts[ok ? "written" : "kept"]++;
    target.onProgress({ ...counts });
  };
  const send = async (batch: Batch): Promise<void> => {
    while (inFlight.size >= target.requestsMax) await Promise.race(inFlight.keys());
    const sent = writeBatch([...batch.values()], target, count).then(() => void inFlight.delete(sent));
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
        const [key, value] = [shortest(entry.key, target), shortest(entry.value, target)];
        const name = nameOf(key, target);
        const length = lengthOf(key) + lengthOf(value);
        if (batch.size > 0 && (batch.size >= target.commandsMax || chars + length > BATCH_CHARS || batch.has(name))) {
          await send(batch);
          [batch, chars] = [new Map(), 0];
        }
        // The key's previous entry may be in the batch that was just sent.
        if (isBusy(name)) await Promise.all(inFlight.keys());
        batch.set(name, target.ifAbsent ? { kind: "checkAndSet", key, expectOneOf: [null], newValue: value } : { kind: "set", key, value });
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

/**
 * A condition that is not met returns the current value, so the results may be too large although the request is small. Such a request
 * changes nothing, and the rest of the batch is sent in parts of half its size.
 */
async function writeBatch(commands: readonly ImportCommand[], target: ImportTarget, count: (results: Results) => void): Promise<void> {
  for (let [at, size] = [0, commands.length]; at < commands.length; ) {
    const part = commands.slice(at, at + size);
    try {
      count(await target.propose(part));
      at += part.length;
    } catch (error) {
      if (refusalStatusOf(error) !== 413 || part.length === 1) throw error;
      size = Math.ceil(part.length / 2);
    }
  }
}

/** What to do after an import has failed part way. */
export function adviceAfter(error: unknown): string {
  const status = refusalStatusOf(error) ?? 503;
  const isPermanent = status === 507 || (status < 500 && status !== 408 && status !== 429);
  return isPermanent ? "The next request was refused: remove the cause before you run the import again." : "The import can be run again.";
}

/** The status of a request that had no effect, or null for any other error. */
function refusalStatusOf(error: unknown): number | null {
  const { outcome, status = null } = Object(error) as { readonly outcome?: string; readonly status?: number | null };
  return outcome === "nothing" ? status : null;
}

/** Identifies a key, whether the file has it as text or as base64. */
export function nameOf(key: EntryBytes, target: Pick<ImportTarget, "toShortWire">): string {
  const short = shortest(key, target);
  return typeof short === "string" ? `t${short}` : `b${short.base64}`;
}

function shortest(bytes: EntryBytes, { toShortWire }: Pick<ImportTarget, "toShortWire">): EntryBytes {
  return typeof bytes === "string" && UNESCAPED.test(bytes) ? bytes : toShortWire(bytes);
}

function lengthOf(bytes: EntryBytes): number {
  return (typeof bytes === "string" ? bytes : bytes.base64).length;
}
