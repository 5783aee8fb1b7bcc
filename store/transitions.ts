/** Transition tables, for the state machines that guard durability. README.md describes them. */
import { InvariantViolation } from "../protocol/assert.ts";

/** For each state, the states that may follow it. */
export type Transitions<State extends string> = Readonly<Record<State, readonly State[]>>;

/** @throws InvariantViolation if the table lacks the transition */
export function assertTransition<State extends string>(
  subject: string,
  table: Transitions<State>,
  from: State,
  to: State,
): void {
  if (!table[from].includes(to))
    throw new InvariantViolation(`${subject} cannot go from "${from}" to "${to}"`);
}
