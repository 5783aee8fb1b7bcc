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

export function repeatedKeysWarning(count: number): string {
  return `The file repeats a key ${count === 1 ? "once" : `${count} times`}. The last value counts.`;
}

/**
 * The file is read twice: first `add` is called for each entry, then `isSuperseded`. A Bloom filter
 * selects the keys that may have come before, and only their last positions are kept. A false
 * positive costs memory, and changes no result.
 */
export class RepeatedKeys {
  readonly #filter = new Uint8Array(FILTER_BITS / 8);
  readonly #lastIndexes = new Map<string, number>();
  #bytesLeft: number;
  #isComplete = true;

  constructor(bytesMax = CANDIDATES_BYTES_MAX) {
    this.#bytesLeft = bytesMax;
  }

  /** false: the memory did not suffice, so some superseded entries are not recognized. */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  add(name: string, index: number): void {
    if (!this.#testAndSet(name)) return;
    if (!this.#lastIndexes.has(name)) {
      this.#bytesLeft -= CANDIDATE_BYTES + name.length;
      this.#isComplete = this.#bytesLeft >= 0;
      if (!this.#isComplete) return;
    }
    this.#lastIndexes.set(name, index);
  }

  /** Whether a later entry has the same key. */
  isSuperseded(name: string, index: number): boolean {
    return (this.#lastIndexes.get(name) ?? index) > index;
  }

  /** Double hashing, with two variants of FNV-1a. */
  #testAndSet(name: string): boolean {
    let hash = 0x811c9dc5;
    let step = 0x9e3779b9;
    for (let at = 0; at < name.length; at++) {
      hash = Math.imul(hash ^ name.charCodeAt(at), 0x01000193);
      step = Math.imul(step ^ name.charCodeAt(at), 0x5bd1e995);
    }
    let wasSet = true;
    for (let probe = 0; probe < PROBES; probe++) {
      const bit = Math.floor((((hash + probe * step) >>> 0) / 2 ** 32) * FILTER_BITS);
      const byte = this.#filter[bit >>> 3] ?? 0;
      const mask = 1 << (bit & 7);
      wasSet &&= (byte & mask) !== 0;
      this.#filter[bit >>> 3] = byte | mask;
    }
    return wasSet;
  }
}
