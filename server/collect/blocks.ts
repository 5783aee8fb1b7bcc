/** The cached summaries of disjoint ranges of keys, in byte order. */
import { END, type KeyRange } from "./ranges.ts";
import { addSummaries, EMPTY_SUMMARY, type Summary } from "./summary.ts";

/**
 * About what a block takes in memory, without its first key. Its end is the first key of the next
 * one.
 */
const BLOCK_BYTES = 200;

/**
 * `records` counts the keys and tombstones in the range, which is the cost of scanning it again.
 */
export type Block = KeyRange & Summary & { readonly records: number };
/** The summary of a range from its start up to `before`, which is exclusive. */
export type Summarized = { readonly summary: Summary; readonly before: string };

export type Blocks = {
  records(): number;
  isEmpty(): boolean;
  /** Whether a block begins where the range does, and ends within it. */
  hasStartOf(range: KeyRange): boolean;
  /** Adds the adjacent blocks from the start of the range, as far as they lie within it. */
  sum(range: KeyRange): Summarized;
  /** The first start or end of a block above this key. */
  boundaryAfter(key: string): string;
  /** Inserts adjacent blocks that cross no boundary. They replace a block that contains them. */
  insert(added: readonly Block[]): void;
  invalidate(key: string): void;
  clear(): void;
};

export function createBlocks(bytesMax: number): Blocks {
  let blocks: Block[] = [];
  let bytes = 0;
  let records = 0;

  /** The index of the first block that ends above the key. */
  function search(key: string): number {
    let low = 0;
    let high = blocks.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((blocks[middle] as Block).before <= key) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  function account(some: Iterable<Block>, sign: 1 | -1): void {
    for (const block of some) {
      bytes += sign * (BLOCK_BYTES + block.from.length);
      records += sign * block.records;
    }
  }

  function invalidate(key: string): void {
    const at = search(key);
    if ((blocks[at]?.from ?? END) <= key) account(blocks.splice(at, 1), -1);
  }

  /**
   * Evicts the quarter with the fewest records. They are the cheapest to scan again, and that scan
   * merges adjacent ones.
   */
  function evict(): void {
    const evicted = new Set(
      blocks.toSorted((a, b) => a.records - b.records).slice(0, Math.ceil(blocks.length / 4)),
    );
    account(evicted, -1);
    blocks = blocks.filter((block) => !evicted.has(block));
  }

  return {
    records: () => records,
    isEmpty: () => blocks.length === 0,
    hasStartOf({ from, before }) {
      const block = blocks[search(from)];
      return block?.from === from && block.before <= before;
    },
    sum(range) {
      let summary = EMPTY_SUMMARY;
      let before = range.from;
      for (let at = search(range.from), end = search(range.before); at < end; at++) {
        const block = blocks[at] as Block;
        if (block.from !== before) break;
        summary = addSummaries(summary, block);
        before = block.before;
      }
      return { summary, before };
    },
    boundaryAfter(key) {
      const block = blocks[search(key)];
      if (block === undefined) return END;
      return block.from > key ? block.from : block.before;
    },
    insert(added) {
      const { from } = added[0] as Block;
      invalidate(from);
      blocks.splice(search(from), 0, ...added);
      account(added, 1);
      while (bytes > bytesMax) evict();
    },
    invalidate,
    clear() {
      blocks = [];
      bytes = 0;
      records = 0;
    },
  };
}
