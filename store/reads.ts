/**
 * The reads that bypass the cache: records, the state index and the change stream, as the backend
 * has them now.
 */

import { LostRecord, type ReadOptions, type ScanStore } from "../proposals/ports.ts";
import type { RecordKind, Records } from "../protocol/types.ts";
import { type Backend, type BackendReads, SHORT_BYTES } from "./backend.ts";
import type { Cache } from "./cache.ts";
import { createChangeStream, type StreamPorts } from "./change-stream.ts";
import { recordName } from "./keys.ts";
import type { LossDetector } from "./loss-detector.ts";
import type { Decoded, RecordCodec } from "./record-codec.ts";
import { createStateIndex, type StateIndex } from "./state-index.ts";

/**
 * Records of at least this size are decoded once for all that read them together: a thousand
 * readers may wait for one write of megabytes. One that is still as this process remembers it is
 * not decoded at all: each sweep reads all open instances.
 */
const SHARED_BYTES_MIN = 1024;

type Parts = Pick<Backend, "database"> &
  StreamPorts & {
    readonly codec: RecordCodec;
    readonly cache: Cache;
    readonly detector: LossDetector;
  };

export function createStoreReads(
  backend: BackendReads,
  { codec, cache, detector, database, session, defer }: Parts,
): ScanStore & StateIndex {
  const decoded = new WeakMap<Uint8Array, Decoded>();
  /** Reads that came together have the same bytes object: see read-together.ts. */
  function decodeShared(
    at: { readonly kind: RecordKind; readonly id: string; readonly name: string },
    bytes: Uint8Array,
  ): Decoded {
    if (bytes.length < SHARED_BYTES_MIN) return codec.decode(at, bytes);
    const known = decoded.get(bytes) ?? codec.decode(at, bytes, cache.get(at.kind, at.id));
    decoded.set(bytes, known);
    return known;
  }

  return {
    async read<K extends RecordKind>(kind: K, ids: readonly string[], options?: ReadOptions) {
      const names = ids.map((id) => recordName(kind, id));
      const found = await backend.read(names);
      if ((kind === "value" || kind === "lease") && found.includes(null)) {
        const absent = ids.filter((_, i) => found[i] === null);
        if ((await detector.findLost(kind, absent)).length > 0) throw new LostRecord(database);
      }
      return found.map((bytes, i) => {
        if (bytes === null) return null;
        const at = { kind, id: ids[i] as string, name: names[i] as string };
        const isView = options?.isTransient === true && bytes.length < SHARED_BYTES_MIN;
        return (isView ? codec.view(at, bytes) : decodeShared(at, bytes).record) as Records[K];
      });
    },
    async readShort<K extends RecordKind>(kind: K, ids: readonly string[], shorter = SHORT_BYTES) {
      const names = ids.map((id) => recordName(kind, id));
      const found = await backend.readShort(names, shorter);
      return found.map((bytes, i) =>
        bytes === null
          ? null
          : (codec.decode({ kind, name: names[i] as string }, bytes).record as Records[K]),
      );
    },
    ...createStateIndex(backend),
    ...createChangeStream(backend, codec, { session, defer }),
  };
}
