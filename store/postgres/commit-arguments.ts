/** Encodes a folded batch as the arguments of `commit_1`, from `log_checks` on. */
import { REPLACED } from "../attempt.ts";
import { parseStateName } from "../keys.ts";
import { TRIM_STEP_BYTES } from "../retention.ts";
import type { Folded } from "./fold.ts";
import { byteaArray, DATA, LOG, rowOf } from "./layout.ts";

/** How much of the change stream is kept. */
export type Retention = { readonly changesMax: number; readonly changesBytesMax: number };

type Lists = {
  readonly checks: string[];
  /** The key and tag of each checked record that should exist. */
  readonly tags: (readonly [string, string])[];
  readonly puts: string[];
  readonly bytes: Uint8Array[];
  readonly tombstones: boolean[];
  readonly drops: string[];
};

const NO_BYTES = new Uint8Array(0);

/** @param weightMax the current bound of the change stream, at most `changesBytesMax` */
export function commitArguments(
  folded: Folded,
  { changesMax, changesBytesMax }: Retention,
  weightMax: number,
): unknown[] {
  const tables = listsOf(folded);
  const open = (wanted: boolean) =>
    [...folded.open].flatMap(([member, isIn]) => (isIn === wanted ? [member] : []));
  // Each change has a minimum weight, so one bound on the weight limits both the number of changes
  // and their bytes.
  const weightMin = Math.ceil(changesBytesMax / changesMax);
  const starts: number[] = [];
  let weight = 0;
  for (const { length } of folded.appends) {
    starts.push(weight);
    // The mark of a snapshot displaces as many of the changes before it as one commit can delete.
    weight +=
      length === REPLACED.length
        ? Math.min(weightMax, TRIM_STEP_BYTES)
        : Math.max(length, weightMin);
  }
  const { records, digest, tombstones, keyBytes } = folded.delta;
  return [
    ...tables.flatMap(({ checks, tags, puts, bytes, drops }) =>
      [checks, sortedTags(tags), puts, bytes, drops].map(byteaArray),
    ),
    `{${tables[DATA].tombstones.join()}}`,
    ...[
      [...folded.openRanges.keys()],
      [...folded.openRanges.values()],
      open(false),
      open(true),
      folded.appends,
    ].map(byteaArray),
    ...[`{${starts.join()}}`, weight, weightMax],
    ...[folded.writes ? 1 : 0, records, `${digest}`, tombstones, keyBytes],
  ];
}

function listsOf({ assumed, records, state }: Folded): readonly [Lists, Lists] {
  const empty = (): Lists => ({
    checks: [],
    tags: [],
    puts: [],
    bytes: [],
    tombstones: [],
    drops: [],
  });
  const tables = { [LOG]: empty(), [DATA]: empty() };
  const write = (
    lists: Lists,
    key: string,
    put: { readonly bytes: Uint8Array; readonly isTombstone?: boolean } | null,
  ) => {
    if (put === null) return void lists.drops.push(key);
    lists.puts.push(key);
    lists.bytes.push(put.bytes);
    lists.tombstones.push(put.isTombstone === true);
  };
  for (const [name, tag] of assumed) {
    const [table, key] = rowOf(name);
    tables[table].checks.push(key);
    if (tag !== null) tables[table].tags.push([key, tag]);
  }
  for (const [name, put] of records) {
    const [table, key] = rowOf(name);
    write(tables[table], key, put);
  }
  // A lease attachment has no record, so it is a row without bytes.
  for (const [member, isIn] of state)
    if (parseStateName(member) === null)
      write(tables[DATA], member, isIn ? { bytes: NO_BYTES } : null);
  return [tables[LOG], tables[DATA]];
}

/**
 * Sorted by key alone, as the database sorts them. Sorting key and tag together would differ where
 * one key is a prefix of another.
 */
function sortedTags(tags: Lists["tags"]): string[] {
  return tags.sort(([a], [b]) => (a < b ? -1 : 1)).map(([key, tag]) => key + tag);
}
