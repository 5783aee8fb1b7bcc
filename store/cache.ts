/**
 * The records on which this process runs its steps. A loaded record enters as confirmed. A write
 * enters as unconfirmed, before it is sent, and group-commit.ts later confirms it or rolls it back.
 *
 * Nothing tells the cache about the writes of other processes, so any entry may be stale. That
 * costs a step only a rerun, because the backend validates its tags. Unconfirmed entries are never
 * evicted for space, and code outside a step must skip them (`lastConfirmed`).
 */
import { type ByRecord, getFrom, setIn } from "../protocol/by-record.ts";
import type {
  Command,
  EntryOutcome,
  Expectation,
  InstanceRecord,
  RecordKind,
  Records,
} from "../protocol/types.ts";

/** One record as this process last knew it. */
export type CacheEntry = {
  /** null: the record is absent. */
  readonly tag: string | null;
  readonly record: Records[RecordKind] | null;
  /** About how much memory it takes. */
  readonly bytes: number;
  /**
   * False until the backend has confirmed the transaction of this process that wrote the record.
   */
  confirmed: boolean;
  /**
   * The entry that this one has replaced, if its transaction read that. null once this one is
   * confirmed.
   */
  builtOn: CacheEntry | null;
  /** Hash of a key's state for the digest; null until it is needed. */
  hash: string | null;
  /** The number of the cache's generation that has it; 0 for none. */
  generation: number;
};

/**
 * What a step sees of a record that is predicted absent. It is never cached, because the store has
 * not confirmed it.
 */
export const GUESSED_ABSENT: CacheEntry = {
  tag: null,
  record: null,
  bytes: 0,
  confirmed: true,
  builtOn: null,
  hash: "",
  generation: 0,
};

/**
 * The entry itself if it is confirmed, or else the newest confirmed one that it was built on.
 * Undefined if that is not known.
 */
export function lastConfirmed(entry: CacheEntry | undefined): CacheEntry | undefined {
  let last = entry;
  while (last !== undefined && !last.confirmed) last = last.builtOn ?? undefined;
  return last === GUESSED_ABSENT ? undefined : last;
}

export type Cache = {
  get(kind: RecordKind, id: string): CacheEntry | undefined;
  /**
   * @param before what `get` has just found under this id; GUESSED_ABSENT: nothing. Then the entry
   *   to replace is not searched for again
   */
  set(kind: RecordKind, id: string, entry: CacheEntry, before?: CacheEntry | null): void;
  /** Removes this entry, but not one that has replaced it since. */
  drop(kind: RecordKind, id: string, entry: CacheEntry): void;
  /** Returns the entry of this record, and removes it if it is confirmed. */
  evict(kind: RecordKind, id: string): CacheEntry | undefined;
  /** Removes all confirmed entries. */
  dropConfirmed(): void;
  count(): number;
};

/** Memory that an entry of the cache takes besides the encoded bytes of its record. */
const ENTRY_BYTES = 256;
/** The same for a command, check, expected value or result. */
const ELEMENT_BYTES = 200;
/** The same for an entry of a conflict index. */
const INDEXED_BYTES = 64;

/**
 * About how much memory an entry takes. For a record that is a list of short elements, that is
 * forty times its encoded bytes.
 */
export function heldBytes(
  kind: RecordKind,
  name: string,
  record: Records[RecordKind] | null,
  encodedBytes: number,
): number {
  const bytes = name.length + ENTRY_BYTES + encodedBytes;
  if (record === null) return bytes;
  if (kind === "index") return bytes + INDEXED_BYTES * (record as Records["index"]).entries.length;
  if (kind === "idempotency")
    return bytes + ELEMENT_BYTES * resultsOf((record as Records["idempotency"]).outcome);
  return kind === "instance" ? bytes + ELEMENT_BYTES * elementsOf(record as InstanceRecord) : bytes;
}

/**
 * Runs for every write, so it only counts results and expected values instead of measuring each.
 */
function elementsOf({ initPayload, value, outcomes }: InstanceRecord): number {
  const payload = initPayload ?? value;
  if (payload === null || payload === "nop") return 0;
  let count = 0;
  for (const { commands } of payload.entries) {
    if (outcomes !== null) count += commands.length;
    for (const command of commands) count += elementsOfCommand(command);
  }
  return count;
}

function elementsOfCommand(command: Command): number {
  if (command.kind === "checkAndSet" || command.kind === "attach")
    return 1 + expectedValuesOf(command.expect);
  if (command.kind !== "txn") return 1;
  let count = 1;
  for (const { expect } of command.checks) count += 1 + expectedValuesOf(expect);
  for (const inner of command.commands) count += elementsOfCommand(inner);
  return count;
}

function expectedValuesOf(expect: Expectation | null): number {
  return expect !== null && "values" in expect ? expect.values.length : 0;
}

function resultsOf(outcome: EntryOutcome): number {
  if (outcome.kind !== "results") return 0;
  let count = outcome.results.length;
  for (const result of outcome.results) if (result.kind === "txn") count += result.results.length;
  return count;
}

type Generation = {
  readonly number: number;
  readonly entries: ByRecord<CacheEntry>;
  count: number;
  bytes: number;
};

/**
 * Approximates LRU with two generations. A used entry moves to the young one. When the young one
 * reaches half the bound, the old one is evicted. Unconfirmed entries stay, because later
 * transactions build on them. No record is in both generations.
 */
export function createCache({
  entriesMax,
  bytesMax,
}: {
  readonly entriesMax: number;
  readonly bytesMax: number;
}): Cache {
  let newest = 0;
  const next = (...from: readonly Generation[]) => unconfirmedOf(++newest, from);
  let young = next();
  let old = next();

  const set = (
    kind: RecordKind,
    id: string,
    entry: CacheEntry,
    before: CacheEntry | null = null,
  ) => {
    if (before === GUESSED_ABSENT) put(young, kind, id, entry);
    else if (before?.generation === young.number) put(young, kind, id, entry, before);
    else {
      remove(old, kind, id, getFrom(old.entries, kind, id));
      put(young, kind, id, entry, getFrom(young.entries, kind, id));
    }
    if (young.count * 2 > entriesMax || young.bytes * 2 > bytesMax) {
      const evicted = old;
      old = young;
      young = next(evicted);
    }
  };
  return {
    get(kind, id) {
      const entry = getFrom(young.entries, kind, id);
      if (entry !== undefined) return entry;
      const aged = getFrom(old.entries, kind, id);
      if (aged !== undefined) set(kind, id, aged);
      return aged;
    },
    set,
    drop(kind, id, entry) {
      if (entry.generation === young.number) remove(young, kind, id, entry);
      else if (entry.generation === old.number) remove(old, kind, id, entry);
    },
    evict(kind, id) {
      const entry = getFrom(young.entries, kind, id) ?? getFrom(old.entries, kind, id);
      if (entry?.confirmed === true)
        remove(entry.generation === young.number ? young : old, kind, id, entry);
      return entry;
    },
    dropConfirmed() {
      young = next(old, young);
      old = next();
    },
    count: () => young.count + old.count,
  };
}

/** @param before the entry that is replaced */
function put(
  generation: Generation,
  kind: RecordKind,
  id: string,
  entry: CacheEntry,
  before?: CacheEntry,
): void {
  setIn(generation.entries, kind, id, entry);
  generation.bytes += entry.bytes - (before?.bytes ?? 0);
  if (before === undefined) generation.count++;
  else before.generation = 0;
  entry.generation = generation.number;
}

/** @param before the entry that the generation has under this id */
function remove(
  generation: Generation,
  kind: RecordKind,
  id: string,
  before: CacheEntry | undefined,
): void {
  if (before === undefined) return;
  generation.entries.get(kind)?.delete(id);
  generation.bytes -= before.bytes;
  generation.count--;
  before.generation = 0;
}

function unconfirmedOf(number: number, generations: readonly Generation[]): Generation {
  const kept: Generation = { number, entries: new Map(), count: 0, bytes: 0 };
  for (const { entries } of generations)
    for (const [kind, ofKind] of entries)
      for (const [id, entry] of ofKind) if (!entry.confirmed) put(kept, kind, id, entry);
  return kept;
}
