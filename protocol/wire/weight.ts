/** Estimates how many bytes a value or a change takes in a message or a record. */
import { unreachable } from "../assert.ts";
import { outcomeBytes } from "../results.ts";
import type { Bytes, Change, Command, Deps, Entry, Expectation, Value, Write } from "../types.ts";

const ID_BYTES = 6;
const LEASE_BYTES = 16;
/** Upper bounds for the tags, lengths and numbers around the keys and values of a change. */
const FRAMING_BYTES = { change: 48, write: 96, previous: 16 };

/**
 * The size of a value with its deps. Where thousands of instances wait for each other, most of it
 * is deps.
 */
export function instanceWeight(value: Value, { explicit }: Deps): number {
  return valueWeight(value) + ID_BYTES * explicit.length;
}

export function valueWeight(value: Value): number {
  return value === "nop" ? 1 : value.entries.reduce((sum, entry) => sum + entryWeight(entry), 8);
}

export function entryWeight({ commands, idempotency }: Entry): number {
  const bytes = idempotency === null ? 1 : idempotency.key.length + 80;
  return commands.reduce((sum, command) => sum + commandWeight(command), bytes);
}

function commandWeight(command: Command): number {
  switch (command.kind) {
    case "set":
      return command.key.length + bytesWeight(command.value);
    case "checkAndSet":
      return command.key.length + bytesWeight(command.newValue) + expectationWeight(command.expect);
    case "txn":
      return (
        command.checks.reduce(
          (sum, check) => sum + check.key.length + expectationWeight(check.expect),
          8,
        ) + command.commands.reduce((sum, inner) => sum + commandWeight(inner), 8)
      );
    case "attach":
      return (
        command.key.length +
        LEASE_BYTES +
        bytesWeight(command.value) +
        (command.expect === null ? 1 : expectationWeight(command.expect))
      );
    case "closeBucket":
    case "above":
      return 16;
    case "grantLease":
    case "renewLease":
    case "endLease":
      return LEASE_BYTES + 8;
    case "releaseLease":
      return LEASE_BYTES + 16;
    case "deleteLeased":
      return command.key.length + LEASE_BYTES;
    case "get":
    case "delete":
    case "add":
    case "addWithin":
    case "forget":
      return command.key.length + 16;
    default:
      return unreachable(command);
  }
}

function expectationWeight(expect: Expectation): number {
  if (expect.kind === "version" || expect.kind === "permanent") return 10;
  const versions = expect.kind === "listed" ? 8 * expect.versions.length : 0;
  return expect.values.reduce((sum, value) => sum + bytesWeight(value), 8 + versions);
}

function bytesWeight(value: Bytes | null): number {
  return 8 + (value === null ? 0 : value.length);
}

/**
 * An upper bound of the stored size of a change, with its checksum and the values that it replaced.
 */
export function changeWeight(change: Change): number {
  return change.writes.reduce(
    (sum, write) => sum + writeWeight(write),
    FRAMING_BYTES.change + previousWeight(change),
  );
}

/**
 * The previous and the deleted values. The rest of a deleted state fits into the framing of its
 * tombstone.
 */
export function previousWeight({ previous = [], details }: Change): number {
  const deleted = details?.deleted.reduce((sum, { value }) => sum + (value?.length ?? 0), 0) ?? 0;
  return previous.reduce(
    (sum, { value }) => sum + FRAMING_BYTES.previous + (value?.length ?? 0),
    deleted,
  );
}

function writeWeight(write: Write): number {
  const bytes = FRAMING_BYTES.write + write.id.length;
  if (write.kind === "value") return bytes + (write.record?.value?.length ?? 0);
  // A result with a lease id takes up to twice the bytes that `outcomeBytes` counts for it besides
  // its value.
  if (write.kind === "idempotency" && write.record !== null)
    return bytes + 2 * outcomeBytes(write.record.outcome);
  return bytes;
}
