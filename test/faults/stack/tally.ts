/**
 * How often each operation, outcome and fault occurred. It shows that a clean campaign exercised
 * them.
 */
export type Tally = ReturnType<typeof createTally>;

export function createTally() {
  const counts = new Map<string, number>();
  return {
    count: (what: string, times = 1): void =>
      void counts.set(what, (counts.get(what) ?? 0) + times),
    of: (what: string): number => counts.get(what) ?? 0,
    describe: (): string =>
      [...counts.keys()]
        .sort()
        .map((what) => `${`${counts.get(what)}`.padStart(9)}  ${what}`)
        .join("\n"),
  };
}
