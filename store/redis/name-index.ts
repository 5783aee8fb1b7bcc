/**
 * From format 9, the names of tombstones have a range of their own in the state index
 * (decision 33). Only this backend sees that range.
 */

import { CorruptRecord } from "../../proposals/ports.ts";
import { redisTombstoneBytes } from "../../proposals/tombstones/size.ts";
import { FIRST_FORMAT } from "../../protocol/format.ts";
import type { Key } from "../../protocol/types.ts";
import { type Backend, type MemberRange, SHORT_BYTES } from "../backend.ts";
import { isTombstone } from "../derive.ts";
import { recordName, SETS, TOMBSTONE_PREFIX, VALUE_PREFIX, VALUES_END } from "../keys.ts";
import type { RecordCodec } from "../record-codec.ts";
import type { Script, Scripts } from "./scripts.ts";

const ALL_VALUES: MemberRange = { from: VALUE_PREFIX, exclusive: false, before: VALUES_END };

type Parts = Pick<Backend, "read" | "readShort"> & {
  readonly scripts: Scripts;
  readonly codec: RecordCodec;
  run(script: Script, ...args: readonly (string | number | Buffer)[]): Promise<unknown>;
};
/** The bounds of a range, as ZRANGEBYLEX takes them. */
type LexRange = readonly [min: string, max: string];

export function createNameIndex(
  parts: Parts,
): Required<Pick<Backend, "stateMembers" | "liveMembers" | "tombstones" | "buildLiveIndex">> {
  /** Where the migration continues; null until this process has asked Redis. */
  let cursor: string | null = null;
  return {
    stateMembers: (range, limit) =>
      listNames(parts, limit, mainRange(range), range.live ? null : tombstoneRange(range)),
    async liveMembers(range, limit) {
      const bounds = mainRange(range).map(bytesOf);
      const reply = await parts.run(parts.scripts.listLiveNames, ...bounds, limit);
      return reply === null ? null : parseNames(reply as Buffer, limit);
    },
    tombstones: {
      async count() {
        const [upTo, totals] = (await parts.read([SETS.indexedUpTo, SETS.tombstones])).map(
          (bytes) => bytes && textOf(bytes),
        );
        if (upTo !== VALUES_END || totals == null) return null;
        const [count = 0, keyBytes = 0] = totals.split(" ").map(Number);
        return { count, bytes: redisTombstoneBytes(count, keyBytes) };
      },
      async keys({ after, limit }) {
        const range = tombstoneRange({
          ...ALL_VALUES,
          from: VALUE_PREFIX + (after ?? ""),
          exclusive: after !== null,
        }) as LexRange;
        return (await listNames(parts, limit, range, null)).map((name) => name.slice(1) as Key);
      },
    },
    async buildLiveIndex(format, count) {
      if (format < FIRST_FORMAT.tombstoneIndex || cursor === VALUES_END) return false;
      const args = cursor === null ? [] : await prepareStep(parts, cursor, count);
      cursor = textOf(
        (await parts.run(parts.scripts.indexTombstones, ...args.map(bytesOf))) as Buffer,
      );
      return cursor !== VALUES_END;
    },
  };
}

/** The arguments of index-tombstones.lua for the next `count` names. */
async function prepareStep(parts: Parts, from: string, count: number): Promise<string[]> {
  const names = await listNames(parts, count, mainRange({ ...ALL_VALUES, from }), null);
  const records = names.map((name) => recordName("value", name.slice(1)));
  const tombstones = (await parts.readShort(records, SHORT_BYTES)).flatMap((bytes, i) => {
    const tag = bytes === null ? null : tagOfTombstone(parts.codec, records[i] as string, bytes);
    return tag === null ? [] : [names[i] as string, tag];
  });
  return [from, names.length < count ? VALUES_END : `${names.at(-1)}\0`, ...tombstones];
}

/**
 * Null for a live key. A corrupt record counts as live, so that a list still reports it. Its repair
 * moves its name.
 */
function tagOfTombstone(codec: RecordCodec, name: string, bytes: Uint8Array): string | null {
  try {
    const { tag, record } = codec.decode({ kind: "value", name }, bytes);
    return isTombstone(record) ? tag : null;
  } catch (error) {
    if (error instanceof CorruptRecord) return null;
    throw error;
  }
}

/**
 * Reads both ranges in one script, so that a name that moves between them is found exactly once.
 */
async function listNames(
  { run, scripts }: Parts,
  limit: number,
  first: LexRange,
  second: LexRange | null,
): Promise<string[]> {
  const reply = await run(
    scripts.listNames,
    ...first.map(bytesOf),
    limit,
    ...(second ?? []).map(bytesOf),
  );
  return parseNames(reply as Buffer, limit);
}

/** The first names in a reply of list-names.lua. */
function parseNames(reply: Buffer, limit: number): string[] {
  const names: string[] = [];
  for (const list of JSON.parse(reply.toString("latin1")) as string[][])
    for (const name of list)
      names.push(name.startsWith(TOMBSTONE_PREFIX) ? VALUE_PREFIX + name.slice(1) : name);
  return names.sort().slice(0, limit);
}

function mainRange({ from, exclusive, before }: MemberRange): LexRange {
  return [
    (exclusive ? "(" : "[") + from,
    `(${before === null || before > TOMBSTONE_PREFIX ? TOMBSTONE_PREFIX : before}`,
  ];
}

/** Where the tombstones of this range are; null if it has no keys. */
function tombstoneRange({ from, exclusive, before }: MemberRange): LexRange | null {
  if (from >= VALUES_END || (before !== null && before <= VALUE_PREFIX)) return null;
  return [
    from < VALUE_PREFIX
      ? `[${TOMBSTONE_PREFIX}`
      : (exclusive ? "(" : "[") + TOMBSTONE_PREFIX + from.slice(1),
    before === null || before >= VALUES_END ? "+" : `(${TOMBSTONE_PREFIX}${before.slice(1)}`,
  ];
}

function bytesOf(text: string): Buffer {
  return Buffer.from(text, "latin1");
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString("latin1");
}
