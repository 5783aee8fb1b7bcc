/**
 * What every state of one prefix must satisfy. transfers.ts writes it, and snapshots, watches,
 * caches and backups are checked against it.
 */
import type { Stack } from "../stack.ts";

/**
 * The names are spread over the key space, so that the keys of one transaction are in different
 * pages.
 */
export const ACCOUNTS = ["b-account", "m-account", "y-account"];
/** Exactly one of them exists. */
export const PLACES = ["a-job", "z-job"];

export type Values = ReadonlyMap<string, string>;
export type States = ReturnType<typeof createStates>;

/**
 * The numbers from 1 on, written through one server to two keys in turn. In every state the two
 * therefore differ by one.
 */
type Sequence = {
  readonly keys: readonly [even: string, odd: string];
  /** The last number whose write is known to have gone to the same process as all before it. */
  acknowledged: number;
  /**
   * The lowest number that was seen without the one before it. It is no violation if the server was
   * restarted in between.
   */
  reversal: { readonly number: number; readonly reader: string } | null;
};

export function createStates(stack: Stack, prefix: string) {
  const sequences: Sequence[] = [];
  const numbersIn = (values: Values, { keys: [even, odd] }: Sequence) => [
    Number(values.get(even) ?? 0),
    Number(values.get(odd) ?? -1),
  ];
  const checkOrder = ({ keys, acknowledged, reversal }: Sequence) => {
    if (reversal !== null && reversal.number <= acknowledged)
      stack.violation(
        `${reversal.reader} has write ${reversal.number} of ${keys} without the one that its server acknowledged before`,
      );
  };
  return {
    prefix,
    startSequence() {
      const keys = [
        `${prefix}c-even${sequences.length}`,
        `${prefix}x-odd${sequences.length}`,
      ] as const;
      const sequence: Sequence = { keys, acknowledged: 0, reversal: null };
      sequences.push(sequence);
      const acknowledge = (number: number) => {
        sequence.acknowledged = number;
        checkOrder(sequence);
      };
      return { keys, acknowledge };
    },
    /** @returns a test of whether a state has all numbers that are acknowledged now */
    freshness(): (values: Values) => boolean {
      const due = sequences.map(({ acknowledged }) => acknowledged);
      return (values) =>
        due.every((number, i) => Math.max(...numbersIn(values, sequences[i])) >= number);
    },
    check(reader: string, values: Values): void {
      for (const sequence of sequences) {
        const [even, odd] = numbersIn(values, sequence);
        const number = Math.max(even, odd);
        if (Math.abs(even - odd) !== 1 && number < (sequence.reversal?.number ?? Infinity))
          sequence.reversal = { number, reader };
        checkOrder(sequence);
      }
      const [balances, jobs] = [ACCOUNTS, PLACES].map((names) =>
        names.flatMap((name) => values.get(prefix + name) ?? []),
      );
      // One transaction creates all of them.
      if (balances.length + jobs.length === 0) return;
      if (
        balances.length < ACCOUNTS.length ||
        balances.reduce((sum, balance) => sum + Number(balance), 0) !== 0
      )
        stack.violation(
          `${reader} has half of a transfer below ${prefix}: the balances are ${balances}`,
        );
      if (jobs.length !== 1)
        stack.violation(
          `${reader} has half of a move below ${prefix}: the key is there ${jobs.length} times`,
        );
      stack.count(`state checked: ${reader}`);
    },
  };
}
