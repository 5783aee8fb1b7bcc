/**
 * Keeps the stream entries that this process has appended since a follower last read the stream, so
 * that the follower need not read them back.
 *
 * A commit does not return positions. But each batch that writes raises the batch counter by one,
 * so the outcomes show whether another process has written between two of ours. If none has, our
 * entries directly follow the newest one of that read. In any doubt the follower reads the
 * database.
 */
import {
  type Backend,
  type Batch,
  type BatchOutcome,
  type EntryRange,
  transactionWrites,
} from "./backend.ts";

export type StreamTail = {
  /**
   * For ascending ranges. A page from memory is durable, but may omit later entries of other
   * processes.
   */
  readonly entries: Backend["entries"];
  /** @returns a function to call with the batch's outcome, or with null if it has failed */
  onSend(batch: Batch): (outcome: BatchOutcome | null) => void;
};

/** Our entries after the position `after`. They never exceed the follower's page. */
type Tail = { after: number; entries: Uint8Array[]; bytes: number; readonly page: EntryRange };

export function createStreamTail(backend: Pick<Backend, "session" | "entries">): StreamTail {
  /** As of the last outcome. Another session may be with a database that was rolled back. */
  let known: { readonly counter: number; readonly session: number | null } | null = null;
  let tail: Tail | null = null;
  let appending = 0;
  /** Rises with each event after which a read in flight may no longer have the newest position. */
  let generation = 0;
  const isCurrent = () => known !== null && known.session === backend.session();

  function append(entry: Uint8Array): void {
    if (tail === null) return;
    tail.bytes += entry.length;
    if (tail.entries.push(entry) > tail.page.limit || tail.bytes > tail.page.bytesMax) tail = null;
  }

  return {
    async entries(page) {
      if (isCurrent() && tail?.after === page.from - 1 && tail.entries.length > 0) {
        const { entries } = tail;
        tail = { after: tail.after + entries.length, entries: [], bytes: 0, page };
        return { entries, last: tail.after };
      }
      const began = isCurrent() && appending === 0 ? generation : null;
      const found = await backend.entries(page);
      if (began === generation) tail = { after: found.last, entries: [], bytes: 0, page };
      return found;
    },
    onSend({ transactions, expiredUpTo }) {
      const session = backend.session();
      const appends = transactions.some(({ appends }) => appends.length > 0) ? 1 : 0;
      appending += appends;
      generation += appends;
      return (outcome) => {
        appending -= appends;
        const applied = transactions.filter((_, i) => outcome?.failed[i]?.length === 0);
        const step = applied.some(transactionWrites) ? 1 : 0;
        if (!isCurrent() || outcome?.counter !== (known?.counter ?? 0) + step) {
          tail = null;
          generation++;
        }
        // No change may be served after its maximum age.
        if (expiredUpTo !== undefined) tail = null;
        known = outcome && { counter: outcome.counter, session };
        for (const transaction of applied) for (const entry of transaction.appends) append(entry);
      };
    },
  };
}
