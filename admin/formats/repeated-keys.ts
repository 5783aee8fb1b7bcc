/** Finds the keys that an import file repeats, in bounded memory. It also runs in browsers. */

/** 16 MiB. With three probes, ten million keys cause about 25,000 false positives. */
const FILTER_BITS = 2 ** 27;
const PROBES = 3;
/**
 * The approximate memory for the keys that may be repeated, and what one takes besides its
 * characters.
 */
const CANDIDATES_BYTES_MAX = 128 * 1024 * 1024;
const CANDIDATE_BYTES = 80;
const HASHES = 2 ** 32;

export function repeatedKeysWarning(count: number): string {
  return `The file repeats a key ${count === 1 ? "once" : `${count} times`}. The last value counts.`;
}

/**
 * The file is read twice: first `add` is called for each entry, then `isSuperseded`. A Bloom filter
 * selects the keys that may have come before, and only their last positions are kept. A false
 * positive costs memory, and changes no result.
 *
 * If the memory runs out, the keys are partitioned by their hash. This round then `covers` only one
 * range of hashes, and the others need further rounds of both reads.
 */
export class RepeatedKeys {
  readonly #filter = new Uint8Array(FILTER_BITS / 8);
  readonly #lastIndexes = new Map<string, number>();
  readonly #bytesMax: number;
  #bytes = 0;
  /** The hashes of this round, from `start` to below `end`. */
  #range = { start: 0, end: HASHES };

  constructor(bytesMax = CANDIDATES_BYTES_MAX) {
    this.#bytesMax = Math.min(bytesMax, CANDIDATES_BYTES_MAX);
  }

  add(name: string, index: number): void {
    if (!this.covers(name) || !this.#testAndSet(name)) return;
    if (!this.#lastIndexes.has(name)) this.#bytes += CANDIDATE_BYTES + name.length;
    this.#lastIndexes.set(name, index);
    while (this.#bytes > this.#bytesMax && this.#range.end - this.#range.start > 1) this.#halve();
  }

  /** Whether `isSuperseded` knows the key in this round. Each key is covered by exactly one. */
  covers(name: string): boolean {
    const { start, end } = this.#range;
    if (end - start === HASHES) return true;
    const hash = secondHashOf(name);
    return hash >= start && hash < end;
  }

  /** Whether a later entry has the same key. */
  isSuperseded(name: string, index: number): boolean {
    return (this.#lastIndexes.get(name) ?? index) > index;
  }

  /** Turns to the keys that no round has covered. @returns false if there are none */
  nextRound(): boolean {
    if (this.#range.end === HASHES) return false;
    this.#range = { start: this.#range.end, end: HASHES };
    this.#filter.fill(0);
    this.#lastIndexes.clear();
    this.#bytes = 0;
    return true;
  }

  #halve(): void {
    const { start, end } = this.#range;
    this.#range = { start, end: Math.floor((start + end) / 2) };
    for (const name of this.#lastIndexes.keys()) {
      if (this.covers(name)) continue;
      this.#lastIndexes.delete(name);
      this.#bytes -= CANDIDATE_BYTES + name.length;
    }
  }

  /** Double hashing. */
  #testAndSet(name: string): boolean {
    const hash = fnv(name, 0x811c9dc5, 0x01000193);
    const step = secondHashOf(name);
    let wasSet = true;
    for (let probe = 0; probe < PROBES; probe++) {
      const bit = Math.floor((((hash + probe * step) >>> 0) / HASHES) * FILTER_BITS);
      const byte = this.#filter[bit >>> 3] ?? 0;
      const mask = 1 << (bit & 7);
      wasSet &&= (byte & mask) !== 0;
      this.#filter[bit >>> 3] = byte | mask;
    }
    return wasSet;
  }
}

function secondHashOf(name: string): number {
  return fnv(name, 0x9e3779b9, 0x5bd1e995);
}

/** A variant of FNV-1a. */
function fnv(name: string, basis: number, multiplier: number): number {
  let hash = basis;
  for (let at = 0; at < name.length; at++) hash = Math.imul(hash ^ name.charCodeAt(at), multiplier);
  return hash >>> 0;
}
