/**
 * Folds the transactions of a batch into one net write, so that the database need not run them one
 * by one. The write is valid if the records have the tags in `assumed`. The database compares
 * those, and writes all or nothing.
 */

import { DIGEST_MODULUS } from "../../proposals/core/digest.ts";
import { type BatchTransaction, transactionWrites } from "../backend.ts";
import { hasTag } from "../record-codec.ts";

type Put = BatchTransaction["puts"][number];

export type Folded = {
  /** The tag of each record that was checked before the batch wrote it. Null if it is absent. */
  readonly assumed: Map<string, string | null>;
  /** The failed checks of each transaction that is left out, by its position in the batch. */
  readonly failed: Map<number, number[]>;
  /** The last put of each record that is written. Null if it is dropped. */
  readonly records: Map<string, Put | null>;
  /** Whether each member is in its set afterwards. `openRanges` are removed first. */
  readonly open: Map<string, boolean>;
  readonly openRanges: Map<string, string>;
  readonly state: Map<string, boolean>;
  readonly appends: Uint8Array[];
  readonly delta: { records: number; digest: bigint; tombstones: number; keyBytes: number };
  writes: boolean;
};

/**
 * What the database reported: the tags of those assumed records that exist, and the record that
 * another process has claimed.
 */
export type Observed = {
  readonly tags: ReadonlyMap<string, string>;
  readonly claimed: string | null;
};

export function emptyFolded(): Folded {
  return {
    assumed: new Map(),
    failed: new Map(),
    records: new Map(),
    open: new Map(),
    openRanges: new Map(),
    state: new Map(),
    appends: [],
    delta: { records: 0, digest: 0n, tombstones: 0, keyBytes: 0 },
    writes: false,
  };
}

/**
 * @param observed if null, each record is assumed to be as the first transaction that checks it
 *   expects
 */
export function fold(
  transactions: ReadonlyMap<number, BatchTransaction>,
  observed: Observed | null,
): Folded {
  const folded = emptyFolded();
  const holds = (name: string, tag: string | null): boolean => {
    const written = folded.records.get(name);
    if (written !== undefined) return hasTag(written?.bytes, tag);
    if (!folded.assumed.has(name))
      folded.assumed.set(name, observed === null ? tag : (observed.tags.get(name) ?? null));
    return folded.assumed.get(name) === tag;
  };
  const claimed = observed?.claimed ?? null;
  for (const [at, transaction] of transactions) {
    const { checks, puts, drops } = transaction;
    const stale: number[] = [];
    for (const [i, { name, tag }] of checks.entries()) if (!holds(name, tag)) stale.push(i);
    if (
      stale.length === 0 &&
      claimed !== null &&
      (drops.includes(claimed) || puts.some(({ name }) => name === claimed))
    )
      stale.push(checks.length);
    if (stale.length > 0) folded.failed.set(at, stale);
    else if (transactionWrites(transaction)) add(folded, transaction);
  }
  return folded;
}

/** The order is that of `apply` in memory.ts. */
function add(
  folded: Folded,
  { puts, drops, open, state, appends, digestDelta, tombstonesDelta }: BatchTransaction,
): void {
  folded.writes = true;
  for (const put of puts) folded.records.set(put.name, put);
  for (const name of drops) folded.records.set(name, null);
  for (const member of open.adds) folded.open.set(member, true);
  for (const member of open.drops) folded.open.set(member, false);
  for (const { from, to } of open.upTo) {
    for (const member of folded.open.keys())
      if (member >= from && member <= to) folded.open.delete(member);
    if (to > (folded.openRanges.get(from) ?? "")) folded.openRanges.set(from, to);
  }
  for (const member of state.adds) folded.state.set(member, true);
  for (const member of state.drops) folded.state.set(member, false);
  for (const bytes of appends) folded.appends.push(bytes);
  const { delta } = folded;
  delta.records += state.adds.length - state.drops.length;
  delta.digest = (delta.digest + digestDelta) % DIGEST_MODULUS;
  delta.tombstones += tombstonesDelta?.count ?? 0;
  delta.keyBytes += tombstonesDelta?.keyBytes ?? 0;
}
