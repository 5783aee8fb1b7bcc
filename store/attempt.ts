import { createHash } from "node:crypto";
import type { RecordRef, Transaction } from "../proposals/ports.ts";
import { assert } from "../protocol/assert.ts";
import { type ByRecord, getFrom } from "../protocol/by-record.ts";
import type { Change, RecordKind, Records } from "../protocol/types.ts";
import type { BatchTransaction, Listed } from "./backend.ts";
import { type Cache, type CacheEntry, GUESSED_ABSENT, heldBytes } from "./cache.ts";
import { derive, isTombstone, needsBefore, type Touched } from "./derive.ts";
import { assertMayReplace } from "./invariants.ts";
import { recordName, stateName } from "./keys.ts";
import type { MissPredictor } from "./miss-predictor.ts";
import type { RecordCodec } from "./record-codec.ts";

/** What one run of a step read and wrote, for the backend to check and apply. */
export type Attempt = {
  /** In the order of the checks. */
  readonly reads: readonly Touched[];
  readonly writes: readonly Touched[];
  readonly transaction: BatchTransaction;
};
export type Run<T> = {
  readonly attempt: Attempt;
  readonly outcome: { readonly value: T } | { readonly error: unknown };
};
type Scratch = {
  /**
   * Keyed by id alone, since few ids are used by more than one kind. Collisions are chained through
   * `sameId`.
   */
  readonly touched: Map<string, Touched>;
  readonly reads: Touched[];
  readonly writes: Touched[];
  readonly appends: (Change | "gap" | null)[];
};

/**
 * Aborts a step on a cache miss, and never leaves this file. One shared object, because a stack
 * trace costs more than a step.
 */
class Missing extends Error {
  refs: readonly RecordRef[] = [];
}
const missing = new Missing("a step must not catch this");

/** What a run knows besides the cache. */
export type Knowledge = {
  /**
   * Records loaded for this transaction. The cache may be too small for all that one step reads.
   */
  readonly held: ByRecord<CacheEntry>;
  /** Whether an uncached record may be assumed absent when the miss predictor says so. */
  readonly mayGuess: boolean;
};

/** The marker in the change stream that says that the whole state was replaced. */
export const REPLACED = new Uint8Array(0);
/**
 * The marker that says that records have vanished without a change. It is shorter than a checksum,
 * so older builds take it for a corrupt change, and also give their watchers a gap.
 */
export const GAP = new Uint8Array(2);

export type Runner = {
  /** `claims`: see BatchTransaction. */
  run<T>(
    step: (tx: Transaction) => T,
    knowledge: Knowledge,
    claims: boolean,
  ): Run<T> | { readonly missing: readonly RecordRef[] };
};

type RunnerParts = {
  readonly cache: Cache;
  readonly missPredictor: MissPredictor;
  readonly codec: RecordCodec;
  readonly processId: string;
};

export function createRunner({ cache, missPredictor, codec, processId }: RunnerParts): Runner {
  const nonce = createHash("sha256").update(processId).digest().toString("latin1", 0, 6);
  let serial = 0;
  return {
    run(step, { held, mayGuess }, claims) {
      const scratch: Scratch = { touched: new Map(), reads: [], writes: [], appends: [] };
      const tx = openTransaction(scratch, {
        known: (kind, id) => cache.get(kind, id) ?? getFrom(held, kind, id),
        isGuessed: (kind) => mayGuess && missPredictor.predictsMiss(kind),
      });
      let outcome: { readonly value: ReturnType<typeof step> } | { readonly error: unknown };
      try {
        outcome = { value: step(tx) };
      } catch (error) {
        if (error === missing) return { missing: missing.refs };
        // The step may have read an inconsistent mix of records. So the error counts only if the
        // backend validates the read set.
        outcome = { error };
        scratch.writes.length = 0;
        scratch.appends.length = 0;
      }
      return {
        attempt: conclude(scratch, { tag: nonce + serialBytes(++serial), claims, codec }),
        outcome,
      };
    },
  };
}

type Sources = {
  known(kind: RecordKind, id: string): CacheEntry | undefined;
  isGuessed(kind: RecordKind): boolean;
};

function openTransaction(
  { touched, reads, writes, appends }: Scratch,
  { known, isGuessed }: Sources,
): Transaction {
  const touch = (kind: RecordKind, id: string): Touched => {
    const sameId = touched.get(id);
    for (let seen = sameId; seen !== undefined; seen = seen.sameId)
      if (seen.kind === kind) return seen;
    const one: Touched = {
      kind,
      id,
      name: recordName(kind, id),
      before: null,
      write: null,
      after: null,
      sameId,
    };
    touched.set(id, one);
    return one;
  };
  const needed: (() => readonly RecordRef[])[] = [];
  const find = ({ kind, id }: RecordRef) =>
    known(kind, id) ?? (isGuessed(kind) ? GUESSED_ABSENT : undefined);
  const throwMissing = (one: RecordRef): never => {
    const others = needed.splice(0).flatMap((refs) => refs());
    missing.refs = [
      one,
      ...others.filter(
        (ref) => (ref.kind !== one.kind || ref.id !== one.id) && find(ref) === undefined,
      ),
    ];
    throw missing;
  };
  const read = (one: Touched): CacheEntry => {
    if (one.before !== null) return one.before;
    const entry = find(one);
    if (entry === undefined) return throwMissing(one);
    one.before = entry;
    reads.push(one);
    return entry;
  };
  return {
    get<K extends RecordKind>(kind: K, id: string): Records[K] | null {
      const one = touch(kind, id);
      return (one.write ?? read(one)).record as Records[K] | null;
    },
    put(write) {
      const one = touch(write.kind, write.id);
      if (needsBefore(write)) read(one);
      assertMayReplace((one.write ?? one.before)?.record ?? null, write);
      if (one.write === null) writes.push(one);
      one.write = write;
    },
    need: (refs) => void needed.push(refs),
    append: (change) => void appends.push(change),
  };
}

type Conclusion = { readonly tag: string; readonly claims: boolean; readonly codec: RecordCodec };

/** Makes the transaction for the backend, and the entries that the cache holds from now on. */
function conclude(
  { reads, writes, appends }: Scratch,
  { tag, claims, codec }: Conclusion,
): Attempt {
  const puts: { name: string; bytes: Uint8Array; isTombstone: boolean }[] = [];
  const drops: string[] = [];
  const checks = reads.map(({ name, before }) => ({
    name,
    tag: before?.tag ?? null,
    heldBytes: before?.bytes ?? 0,
  }));
  for (const one of writes) {
    const { kind, name, before } = one;
    const record = one.write?.record ?? null;
    if (record === null && before !== null && before.record === null) continue;
    const encoded = record === null ? null : codec.encode({ kind, name, tag }, record);
    if (encoded === null) drops.push(name);
    else puts.push({ name, bytes: encoded, isTombstone: kind === "value" && isTombstone(record) });
    const bytes = heldBytes(kind, name, record, encoded?.length ?? 0);
    one.after = {
      tag: record === null ? null : tag,
      record,
      bytes,
      confirmed: false,
      builtOn: before,
      hash: null,
      generation: 0,
    };
  }
  const changes = appends.map((change) =>
    change === null ? REPLACED : change === "gap" ? GAP : codec.encodeChange(change),
  );
  const missed: Listed[] = [];
  // Only an execution appends changes, and only there can an absent record give a wrong result.
  if (appends.length > 0)
    for (const { kind, id, name, before } of reads)
      if (before?.tag === null && (kind === "value" || kind === "lease"))
        missed.push({ name, member: stateName(kind, id) });
  const { open, state, tombstones, digestDelta, tombstonesDelta } = derive(writes);
  return {
    reads,
    writes,
    transaction: {
      checks,
      claims,
      puts,
      drops,
      appends: changes,
      missed,
      open,
      state,
      tombstones,
      digestDelta,
      tombstonesDelta,
    },
  };
}

/** The number as six bytes. */
function serialBytes(serial: number): string {
  assert(serial < 2 ** 48, "this process has used up its tags: restart it");
  const high = Math.floor(serial / 2 ** 24);
  const low = serial % 2 ** 24;
  return String.fromCharCode(
    high >>> 16,
    (high >>> 8) & 255,
    high & 255,
    low >>> 16,
    (low >>> 8) & 255,
    low & 255,
  );
}
