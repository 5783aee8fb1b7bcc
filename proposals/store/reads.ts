/** The reads that bypass the cache: records, the state index and the change stream, as the backend has them now. */
import { EpoxyError } from "../../protocol/errors.ts";
import type { Change, RecordKind, Records } from "../../protocol/types.ts";
import type { ScanStore } from "../ports.ts";
import { REPLACED } from "./attempt.ts";
import type { BackendReads } from "./backend.ts";
import type { Cache } from "./cache.ts";
import { recordName } from "./keys.ts";
import type { Decoded, RecordCodec } from "./record-codec.ts";
import { createStateIndex, type StateIndex } from "./state-index.ts";

/**
 * Records of at least this size are decoded once for all that read them together: a thousand readers may wait for one write of megabytes.
 * One that is still as this process remembers it is not decoded at all: each sweep reads all open instances.
 */
const SHARED_BYTES_MIN = 1024;

export function createReads(
  backend: BackendReads,
  { codec, cache }: { readonly codec: RecordCodec; readonly cache: Cache },
): ScanStore & StateIndex {
  const decoded = new WeakMap<Uint8Array, Decoded>();
  /** Reads that came together have the same bytes object: see read-together.ts. */
  function decodeShared(at: { readonly kind: RecordKind; readonly id: string; readonly name: string }, bytes: Uint8Array): Decoded {
    if (bytes.length < SHARED_BYTES_MIN) return codec.decode(at, bytes);
    const known = decoded.get(bytes) ?? codec.decode(at, bytes, cache.get(at.kind, at.id));
    decoded.set(bytes, known);
    return known;
  }
  const changeOf = (bytes: Uint8Array): Change | null => (bytes.length === REPLACED.length ? null : codec.decodeChange(bytes));

  return {
    async read<K extends RecordKind>(kind: K, ids: readonly string[]) {
      const names = ids.map((id) => recordName(kind, id));
      const found = await backend.read(names);
      return found.map((bytes, i) => {
        return bytes === null ? null : (decodeShared({ kind, id: ids[i] as string, name: names[i] as string }, bytes).record as Records[K]);
      });
    },
    async readShort<K extends RecordKind>(kind: K, ids: readonly string[]) {
      const names = ids.map((id) => recordName(kind, id));
      const found = await backend.readShort(names);
      return found.map((bytes, i) =>
        bytes === null ? null : (codec.decode({ kind, name: names[i] as string }, bytes).record as Records[K]),
      );
    },
    ...createStateIndex(backend),
    async changes(after, limit) {
      const position = after === "" ? 0 : parsePosition(after);
      const { entries, last } = await backend.entries(position, limit);
      const [first] = entries;
      const complete = first === undefined ? last === position : first.position === position + 1;
      if (!complete) return null;
      const changes: { position: string; change: Change }[] = [];
      for (const { position: at, bytes } of entries) {
        const change = changeOf(bytes);
        if (change === null) return changes.length === 0 ? null : { changes };
        changes.push({ position: writePosition(at), change });
      }
      return { changes };
    },
    async lastChange() {
      return writePosition((await backend.entries(0, 0)).last);
    },
    async oldestChange() {
      // The stream of a replica that has joined begins with the mark of its snapshot.
      const { entries } = await backend.entries(0, 2);
      return entries.reduce<Change | null>((found, { bytes }) => found ?? changeOf(bytes), null);
    },
  };
}

/** The position of a stream entry as Redis writes it. Here the first part is always 0, and the second counts up. */
export function writePosition(position: number): string {
  return `0-${position}`;
}

function parsePosition(text: string): number {
  const match = /^0-(\d{1,15})$/.exec(text);
  if (match === null) throw new EpoxyError("badRequest", `not a position in the changes: ${JSON.stringify(text.slice(0, 40))}`);
  return Number(match[1]);
}
