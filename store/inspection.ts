/**
 * Reads what the backend really stores. Unlike other reads, these go on after a lost or corrupt
 * record (INTEGRITY step 8).
 */

import { hashOfLease, hashOfState } from "../proposals/core/digest.ts";
import { countTogether, READ_TOGETHER } from "../proposals/core/page-size.ts";
import { CorruptRecord, type ReplicatedKind, type StoreIntegrity } from "../proposals/ports.ts";
import type { InspectedRecord } from "../protocol/messages.ts";
import type { KeyState, LeaseState, RecordKind, Records } from "../protocol/types.ts";
import type { BackendReads } from "./backend.ts";
import { parseStateName, recordName } from "./keys.ts";
import type { LossDetector } from "./loss-detector.ts";
import type { RecordCodec } from "./record-codec.ts";

export type InspectionParts = {
  readonly backend: BackendReads;
  readonly codec: RecordCodec;
  readonly detector: LossDetector;
};

/** The names of one command. Redis serves nothing else meanwhile. */
const NAMES_TOGETHER = 1_024;
/** About the most bytes of records in one read. */
const READ_BYTES = 4 * 1024 * 1024;
/** Names are also sent to peers, so they count this many times in `bytesMax`. */
const NAME_WEIGHT = 16;

export function createInspection(
  parts: InspectionParts,
): Pick<StoreIntegrity, "inspect" | "readIntact"> {
  return {
    inspect: (range) => inspect(parts, range),
    async readIntact<K extends RecordKind>(kind: K, ids: readonly string[]) {
      const found = await parts.backend.read(ids.map((id) => recordName(kind, id)));
      return found.map((bytes, i) =>
        bytes === null
          ? null
          : (decode(parts.codec, kind, ids[i] as string, bytes) as Records[K] | null),
      );
    },
  };
}

async function inspect(
  parts: InspectionParts,
  range: Parameters<StoreIntegrity["inspect"]>[0],
): ReturnType<StoreIntegrity["inspect"]> {
  const { before, limit, bytesMax } = range;
  const records: InspectedRecord[] = [];
  let count = 0;
  let bytes = 0;
  let together = READ_TOGETHER.least;
  for (let from = range.from; ; ) {
    const most = Math.min(NAMES_TOGETHER, limit - count);
    const listed = await parts.backend.stateMembers({ from, exclusive: false, before }, most);
    // Redis can have a name twice if its record was lost and written again.
    const names = listed.filter((name, i) => name !== listed[i - 1]);
    while (names.length > 0) {
      const some = names.splice(0, together);
      const size = await readInto(parts, some, records);
      together = countTogether(some.length, size, READ_BYTES);
      count += some.length;
      bytes += size;
      from = `${some.at(-1)}\0`;
      if (bytes >= bytesMax || count >= limit) return { records, count, next: from };
    }
    if (listed.length < most) return { records, count, next: null };
  }
}

/** Appends the entries of these names to `records`. @returns the bytes that were read */
async function readInto(
  { backend, codec, detector }: InspectionParts,
  names: readonly string[],
  records: InspectedRecord[],
): Promise<number> {
  const refs = names.flatMap((name) => {
    const ref = parseStateName(name);
    return ref === null ? [] : { kind: ref.kind, id: ref.id, name };
  });
  const found = await backend.read(refs.map(({ kind, id }) => recordName(kind, id)));
  const absent = new Map<ReplicatedKind, Map<string, string>>();
  let size = 0;
  for (const [i, { kind, id, name }] of refs.entries()) {
    const bytes = found[i] ?? null;
    size += NAME_WEIGHT * name.length + (bytes?.length ?? 0);
    const entry = bytes === null ? null : entryOf(name, kind, decode(codec, kind, id, bytes));
    if (entry !== null) records.push(entry);
    if (bytes === null)
      absent.set(kind, (absent.get(kind) ?? new Map<string, string>()).set(id, name));
  }
  for (const [kind, nameOf] of absent)
    for (const id of await detector.findLost(kind, [...nameOf.keys()]))
      records.push({ name: nameOf.get(id) as string, condition: "lost", version: 0, hash: 0 });
  return size;
}

/** Null for a record that members do not compare. */
function entryOf(
  name: string,
  kind: ReplicatedKind,
  record: Records[RecordKind] | null,
): InspectedRecord | null {
  if (record === null) return { name, condition: "corrupt", version: 0, hash: 0 };
  const hashed = hashOfRecord(kind, name.slice(1), record);
  if (hashed === "") return null;
  let hash = 0;
  for (let i = 0; i < 6; i++) hash = hash * 256 + hashed.charCodeAt(i);
  return {
    name,
    condition: "intact",
    version: kind === "value" ? (record as KeyState).version : (record as LeaseState).renewals,
    hash,
  };
}

/** "" for a record that is not part of the digest. */
export function hashOfRecord(
  kind: ReplicatedKind,
  id: string,
  record: Records[RecordKind],
): string {
  if (kind === "value") return hashOfState(id, record as KeyState);
  return kind === "lease" ? hashOfLease(id, record as LeaseState) : "";
}

/** Null if the bytes are corrupt. */
function decode(
  codec: RecordCodec,
  kind: RecordKind,
  id: string,
  bytes: Uint8Array,
): Records[RecordKind] | null {
  try {
    return codec.decode({ kind, name: recordName(kind, id) }, bytes).record;
  } catch (error) {
    if (error instanceof CorruptRecord) return null;
    throw error;
  }
}
