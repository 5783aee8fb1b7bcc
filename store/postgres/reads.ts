/** The backend's reads, over the SQL functions of read-functions.ts. */

import type { TombstoneIndex } from "../../proposals/ports.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Key } from "../../protocol/types.ts";
import type { Backend, BackendReads, MemberRange } from "../backend.ts";
import { afterPrefix, stateName, VALUE_PREFIX } from "../keys.ts";
import { readTogether } from "../read-together.ts";
import { TAG_BYTES } from "../record-codec.ts";
import { bytea, byteaArray, DATA, decodeBytea, LOG, recordNameOfRow, rowOf } from "./layout.ts";
import { allNames, changesWithin, firstPlace, liveNames } from "./read-functions.ts";
import type { Read, ReadResult } from "./session.ts";

const ANY_SIZE = 2 ** 31;
/** No name in the state index starts with this byte. */
const ABOVE_ALL_NAMES = "\xff";
const ABOVE_ALL_KEYS = "\xff".repeat(fixedLimits.keyBytesMax + 1);
/**
 * The disk space of a tombstone's row and its two index entries, each of which also has the key.
 */
const TOMBSTONE_BYTES = 100;

/**
 * One snapshot of the records, and the counter. A record of `shorter` bytes or more is returned as
 * its tag alone.
 */
export async function readRecords(
  read: Read,
  names: Iterable<string>,
  shorter: number,
): Promise<{ found: Map<string, Buffer>; counter: number }> {
  const keys = { [LOG]: [] as string[], [DATA]: [] as string[] };
  for (const name of names) {
    const [table, key] = rowOf(name);
    keys[table].push(key);
  }
  const { rows, head } = await read("records_1", [
    byteaArray(keys[LOG]),
    byteaArray(keys[DATA]),
    shorter,
  ]);
  return {
    found: new Map(
      rows.map(([table, key, bytes]) => [
        recordNameOfRow(table, decodeBytea(key)),
        bytes as Buffer,
      ]),
    ),
    counter: Number(head[0]),
  };
}

export function backendReads(read: Read, hasLiveIndex: () => boolean): BackendReads {
  return {
    read: readTogether(async (names) => {
      const { found } = await readRecords(read, names, ANY_SIZE);
      return names.map((name) => found.get(name) ?? null);
    }),
    async readShort(names, shorter) {
      const { found } = await readRecords(read, names, shorter);
      return names
        .map((name) => found.get(name) ?? null)
        .map((bytes) => (bytes?.length === TAG_BYTES ? null : bytes));
    },
    async stateMembers(range, limit) {
      const isLive = range.live === true && hasLiveIndex();
      return unpackNames(await scanNames(read, range, limit, isLive));
    },
    async liveMembers(range, limit) {
      if (!hasLiveIndex()) return null;
      const rows = await scanNames(read, range, limit, true);
      return rows[0]?.[0] === LOG ? null : unpackNames(rows);
    },
    async entries({ from, step, limit, bytesMax }) {
      const lowest = step > 0 ? from : from - limit + 1;
      const { rows, head } = await (limit === 0
        ? read("changes_1", [0, 0])
        : read(changesWithin, [lowest, lowest + limit - 1, step, from, bytesMax]));
      const entries = joinSlices(rows);
      return { last: Number(head[1]), entries: step > 0 ? entries : entries.reverse() };
    },
    firstPosition: async () => Number(decodeBytea((await read(firstPlace, [])).rows[0]?.[1])),
  };
}

async function scanNames(
  read: Read,
  { from, exclusive, before }: MemberRange,
  limit: number,
  isLive: boolean,
): Promise<ReadResult["rows"]> {
  const bounds = [exclusive ? `${from}\0` : from, before ?? ABOVE_ALL_NAMES];
  const values = [...bounds.map(bytea), limit];
  if (!isLive) return (await read(allNames, values)).rows;
  const keys = bounds.map((name) =>
    bytea(name.startsWith(VALUE_PREFIX) ? name.slice(1) : ABOVE_ALL_KEYS),
  );
  return (await read(liveNames, [...values, ...keys])).rows;
}

function unpackNames(rows: ReadResult["rows"]): string[] {
  const packed = rows.find(([kind]) => kind === DATA)?.[1] as Buffer | undefined;
  const names: string[] = [];
  for (let at = 0; packed !== undefined && at < packed.length; ) {
    const start = at + 2;
    at = start + packed.readUInt16BE(at);
    names.push(packed.toString("latin1", start, at));
  }
  return names.sort();
}

function joinSlices(rows: ReadResult["rows"]): Buffer[] {
  const byPlace = new Map<string, Buffer[]>();
  for (const [, name, bytes] of rows) {
    const place = decodeBytea(name);
    byPlace.set(place, [...(byPlace.get(place) ?? []), bytes as Buffer]);
  }
  return [...byPlace.values()].map((slices) =>
    slices.length === 1 ? (slices[0] as Buffer) : Buffer.concat(slices),
  );
}

export function headReads(
  read: Read,
): Required<Pick<Backend, "openMembers" | "summary" | "digest" | "stateCount">> {
  return {
    openMembers: (after, limit) => readNames(read, "open_instances_1", [bytea(after ?? ""), limit]),
    summary: () => readSummary(read),
    digest: async () => (await readSummary(read)).digest,
    stateCount: async () => (await readSummary(read)).records,
  };
}

export function tombstoneIndex(read: Read): TombstoneIndex {
  const prefix = stateName("value", "");
  return {
    async count() {
      const { tombstones, keyBytes } = await readSummary(read);
      return { count: tombstones, bytes: TOMBSTONE_BYTES * tombstones + 3 * keyBytes };
    },
    async keys({ after, limit }) {
      const range = [
        after === null ? prefix : `${prefix}${after}\0`,
        afterPrefix(prefix) ?? ABOVE_ALL_NAMES,
      ].map(bytea);
      return (await readNames(read, "tombstones_1", [...range, limit])).map(
        (name) => name.slice(prefix.length) as Key,
      );
    },
  };
}

async function readNames(read: Read, name: string, values: readonly unknown[]): Promise<string[]> {
  return (await read(name, values)).rows.map(([, found]) => decodeBytea(found));
}

type Summary = { readonly digest: bigint } & Readonly<
  Record<"last" | "records" | "tombstones" | "keyBytes", number>
>;

async function readSummary(read: Read): Promise<Summary> {
  const [, last, digest = 0, records, tombstones, keyBytes] = (await read("summary_1", [])).head;
  return {
    last: Number(last),
    digest: BigInt(digest),
    records: Number(records),
    tombstones: Number(tombstones),
    keyBytes: Number(keyBytes),
  };
}
