/** What an import writes, and in which requests. */
import { fromWire, toShortWire } from "../../../epoxy-client/src/bytes.ts";
import type { CommandJson, WireBytes } from "../../../epoxy-client/src/client.ts";
import type { Entry, EntryFormat } from "../../../input/entry-formats.ts";
import { fixedLimits } from "../../../protocol/limits.ts";

/** After decompression. The tab holds all entries in memory. */
export const IMPORT_BYTES_MAX: number = 32 * 1024 * 1024;
export const ALLOW_INCOMPLETE = "Accept an incomplete etcd export";
const BATCH_CHARACTERS = 256 * 1024;

export type ImportOptions = { readonly format: EntryFormat | undefined; readonly allowIncomplete: boolean };
/** `entries` has each key once, and no key with a lease. `warnings`: what cannot be kept. */
export type ImportPlan = { readonly entries: readonly Entry[]; readonly warnings: readonly string[] };

export function* batchesOf(entries: readonly Entry[], ifAbsent: boolean): Generator<CommandJson[]> {
  let batch: CommandJson[] = [];
  let characters = 0;
  for (const entry of entries) {
    const [key, value] = [shortest(entry.key), shortest(entry.value)];
    const length = JSON.stringify([key, value]).length;
    if (batch.length === fixedLimits.commandsMax || (batch.length > 0 && characters + length > BATCH_CHARACTERS)) {
      yield batch;
      [batch, characters] = [[], 0];
    }
    batch.push(ifAbsent ? { kind: "checkAndSet", key, expectOneOf: [null], newValue: value } : { kind: "set", key, value });
    characters += length;
  }
  if (batch.length > 0) yield batch;
}

/** JSON needs six bytes for a control character, so such text could exceed the size of a request. */
function shortest(bytes: WireBytes): WireBytes {
  return typeof bytes === "string" && /\p{Cc}/u.test(bytes) ? toShortWire(fromWire(bytes)) : bytes;
}
