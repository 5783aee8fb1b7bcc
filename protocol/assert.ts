/** Thrown when our own code is wrong. No code handles it: the process stops. */
export class InvariantViolation extends Error {
  override readonly name: string = "InvariantViolation";
}

/**
 * Another replica names a decision that differs from the decision here. One of the two replicas is
 * wrong, perhaps the other one. So the message is refused whole, and the process goes on
 * (decision 0014).
 */
export class Contradiction extends InvariantViolation {
  override readonly name = "Contradiction";
}

export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new InvariantViolation(message);
}

/** The same, for a condition that depends on what other replicas said. */
export function assertAgreed(condition: unknown, message: string): asserts condition {
  if (!condition) throw new Contradiction(message);
}

/** With this as its default, a `switch` that lacks a case does not compile. */
export function unreachable(value: never): never {
  throw new InvariantViolation(`unreachable: ${JSON.stringify(value)}`);
}
