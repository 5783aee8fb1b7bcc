/**
 * The bounds that are explored: all of them by `npm run explore`, in the tests up to a number of
 * states.
 */
import { type Bound, type CommandPlan, conflicting } from "./setup.ts";

const plan = (owner: number, key: string, recoveries: number): CommandPlan => ({
  owner,
  key,
  recoveries,
});

function bound(
  name: string,
  n: number,
  commands: readonly CommandPlan[],
  more: Partial<Bound> = {},
): Bound {
  return { name: `n=${n}, ${name}`, n, commands, phantoms: false, sharedCounters: false, ...more };
}

/**
 * Two commands of one owner on different keys, and a third one that conflicts with the second, if
 * `recoveries` has three counts.
 */
function consecutive(n: number, recoveries: readonly number[]): Bound {
  const commands = recoveries.map((count, i) => plan(i < 2 ? 1 : 2, i === 0 ? "k" : "l", count));
  return bound(
    `${commands.length} commands with predecessors, ${recoveries.join("+")} recoveries`,
    n,
    commands,
    { predecessors: true },
  );
}

/**
 * `isSmall`: it has few enough states for the slow tests to visit them all. `isMedium`: only
 * `npm run explore` does.
 */
export const bounds: readonly {
  readonly bound: Bound;
  readonly isSmall: boolean;
  readonly isMedium?: true;
}[] = [
  { bound: conflicting(3, [2]), isSmall: true },
  {
    bound: bound("1 command, 1 recovery that may come before it", 3, [plan(1, "k", 1)], {
      phantoms: true,
    }),
    isSmall: true,
  },
  {
    bound: bound("1 command, 2 recoveries that may share a counter", 3, [plan(1, "k", 2)], {
      sharedCounters: true,
    }),
    isSmall: true,
  },
  { bound: conflicting(3, [1, 0]), isSmall: true },
  {
    bound: bound("2 commands of one owner, 1+0 recoveries", 3, [plan(1, "k", 1), plan(1, "k", 0)]),
    isSmall: true,
  },
  {
    bound: bound("2 commands of one owner, 1+1 recoveries", 3, [plan(1, "k", 1), plan(1, "k", 1)]),
    isSmall: false,
    isMedium: true,
  },
  { bound: conflicting(3, [1, 1]), isSmall: false },
  {
    bound: bound("2 commands that do not conflict, 1+1 recoveries", 3, [
      plan(1, "k", 1),
      plan(2, "l", 1),
    ]),
    isSmall: false,
    isMedium: true,
  },
  { bound: consecutive(3, [1, 1]), isSmall: false },
  { bound: consecutive(3, [0, 1, 0]), isSmall: false },
  { bound: conflicting(4, [1]), isSmall: true },
  { bound: conflicting(4, [1, 0]), isSmall: false },
  { bound: conflicting(4, [1, 1]), isSmall: false },
  { bound: conflicting(5, [1]), isSmall: true },
  { bound: conflicting(5, [1, 0]), isSmall: false },
  { bound: conflicting(5, [1, 1]), isSmall: false },
  { bound: conflicting(3, [1, 0, 0]), isSmall: false },
  { bound: conflicting(3, [1, 1, 1]), isSmall: false },
  { bound: conflicting(5, [1, 1, 1]), isSmall: false },
];

/** Bounds that are too large to exhaust also get random walks. */
export const walked: readonly Bound[] = [
  conflicting(3, [2, 2]),
  conflicting(4, [2, 2]),
  conflicting(5, [1, 1]),
  conflicting(5, [2, 2]),
  conflicting(7, [1, 1]),
  conflicting(3, [1, 1, 1]),
  conflicting(5, [1, 1, 1]),
  consecutive(5, [1, 1, 1]),
  ...[conflicting(3, [2, 2]), conflicting(5, [2, 2])].map(
    (each): Bound => ({ ...each, name: `${each.name} after a relay`, votesFirst: true }),
  ),
];
