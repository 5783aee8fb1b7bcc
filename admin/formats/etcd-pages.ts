/**
 * Finds out whether the truncated range responses of an etcd export are followed by their next
 * pages. It also runs in browsers.
 */
import type { Entry } from "../../lib/input/entry-formats.ts";

/** Call `add` with each response of one file. */
export class EtcdPages {
  /** The keys that the last response left for its next page, and its own first and last key. */
  #previous = { remaining: 0, first: "", last: "" };
  #skipped = 0;
  #continued = 0;

  /** The number of keys that etcd reported and no page has. */
  get missing(): number {
    return this.#skipped + this.#previous.remaining;
  }

  /**
   * The number of responses that were taken for a next page. A later range with the same number of
   * keys looks the same.
   */
  get continued(): number {
    return this.#continued;
  }

  /** @param count the number of keys in the response's whole range, whatever its limit was */
  add(entries: readonly Entry[], count: number, hasMore: boolean): void {
    const first = binaryKeyOf(entries[0]);
    const last = binaryKeyOf(entries.at(-1));
    const previous = this.#previous;
    if (previous.remaining > 0) {
      // A page may begin with the last key of the previous one, and then counts that key too.
      const countFits = count === previous.remaining + Number(first === previous.last);
      // etcd sorts by key, unless the request names another order.
      const orderFits = first >= previous.last || previous.first > previous.last;
      if (countFits && orderFits) this.#continued++;
      else this.#skipped += previous.remaining;
    }
    this.#previous = { remaining: hasMore ? Math.max(1, count - entries.length) : 0, first, last };
  }
}

/** One character for each byte, so that strings compare as etcd's keys do. */
function binaryKeyOf(entry: Entry | undefined): string {
  return typeof entry?.key === "object" ? atob(entry.key.base64) : "";
}
