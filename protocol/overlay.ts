import { type ByRecord, getFrom, setIn } from "./by-record.ts";
import type { RecordKind, Records, View, Write } from "./types.ts";

/**
 * A view that also shows the writes that were put into it, for steps that read what they have just
 * written.
 */
export type Overlay = View & {
  put(write: Write): void;
  /** Every write that was put, in order. */
  readonly writes: readonly Write[];
  /** Undoes all writes but the first `count`. */
  rollBackTo(count: number): void;
};

export function overlay(below: View): Overlay {
  const latest: ByRecord<Write> = new Map();
  const writes: Write[] = [];
  /** For each write, the earlier one of the same record that it has replaced. */
  const replaced: (Write | undefined)[] = [];
  return {
    writes,
    get<K extends RecordKind>(kind: K, id: string): Records[K] | null {
      const put = getFrom(latest, kind, id);
      return put === undefined ? below.get(kind, id) : (put.record as Records[K] | null);
    },
    put(write: Write): void {
      replaced.push(getFrom(latest, write.kind, write.id));
      setIn(latest, write.kind, write.id, write);
      writes.push(write);
    },
    rollBackTo(count: number): void {
      while (writes.length > count) {
        const { kind, id } = writes.pop() as Write;
        const before = replaced.pop();
        if (before === undefined) latest.get(kind)?.delete(id);
        else setIn(latest, kind, id, before);
      }
    },
  };
}
