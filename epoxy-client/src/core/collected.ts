/** The memory that a call takes for the entries that it collects. */
import { quantity } from "../../../lib/input/quantity.ts";
import { lengthOf, type WireBytes } from "./bytes.ts";
import { NothingHappened } from "./errors.ts";
import { exhaustedHeapMib } from "./heap.ts";

type Entry = { readonly key?: WireBytes; readonly value: WireBytes | null };
type Entries = { readonly size: number; values(): Iterable<Entry> };

const entryOverheadBytes = 128;
/** What a Map needs for each entry when it doubles its table, or an array when it is sorted. */
const entryGrowthBytes = 32;

export function entryMemoryBytes({ key, value }: Entry): number {
  return entryOverheadBytes + lengthOf(key) + lengthOf(value ?? "");
}

/**
 * @param what names the call and its subject, as in `the cache of "flags/"`
 * @throws NothingHappened `tooLarge` if more entries would exhaust the heap
 */
export function checkHeap(what: () => string, entries: Entries): void {
  const heapMib = exhaustedHeapMib({
    neededBytes: entries.size * entryGrowthBytes,
    heldBytes() {
      let bytes = 0;
      for (const entry of entries.values()) bytes += entryMemoryBytes(entry);
      return bytes;
    },
  });
  if (heapMib === null) return;
  throw new NothingHappened({
    code: "tooLarge",
    message: `${what()} has filled this process's heap of ${heapMib} MiB after ${quantity(entries.size, "entry", "entries")}: request less, or raise the limit with NODE_OPTIONS=--max-old-space-size=${2 * heapMib}`,
    status: null,
    endpoint: "",
    details: { heapMib },
  });
}
