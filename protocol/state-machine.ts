/**
 * The state machine: applies commands to keys, idempotency records and buckets, by the rules of
 * spec/KEYS.md. Every replica executes it in the same order, so it must be deterministic.
 */
import { unreachable } from "./assert.ts";
import { bucketName, bucketOf } from "./conflict.ts";
import { addToCounter, formatCounter, isPastLimit, parseCounter } from "./counter.ts";
import { lookUpIdempotency } from "./idempotency.ts";
import { applyToLease, attachTo } from "./leases.ts";
import type { Limits } from "./limits.ts";
import type { Overlay } from "./overlay.ts";
import { outcomeBytes, TOO_LARGE } from "./results.ts";
import { aboveOf } from "./tombstones.ts";
import type {
  Above,
  Bytes,
  Command,
  CommandResult,
  Entry,
  EntryOutcome,
  Expectation,
  InstanceId,
  Key,
  KeyState,
  LeaseId,
  SimpleCommand,
  SimpleResult,
} from "./types.ts";
import { sameBytes } from "./value.ts";

/** A key that was never written, or whose tombstone was purged. */
export const emptyKeyState: KeyState = { value: null, version: 0 };

type Written = Extract<SimpleResult, { kind: "written" }>;
type Txn = Extract<Command, { kind: "txn" }>;
/**
 * `above` is the version floor and purge day that the instance's owner attached. Null in an epoch
 * that does not purge tombstones.
 */
type State = Overlay & { readonly above: Above | null };

/**
 * Executes the entries of an instance, in order. An entry whose results do not fit beside those of
 * the entries before it is not executed, and its owner proposes it again.
 */
export function applyEntries(
  state: Overlay,
  instance: InstanceId,
  entries: readonly Entry[],
  limits: Limits,
): EntryOutcome[] {
  let left = limits.sharedResultsBytesMax;
  /**
   * Every replica stores the results in idempotency records, and a learner gets those of one
   * instance in one message.
   */
  let leftForRecords = limits.resultsBytesMax;
  const bucket = bucketOf(entries);
  const { get, put, writes, rollBackTo } = state;
  const named: State = { get, put, writes, rollBackTo, above: aboveOf(entries) };
  return entries.map((entry, index) => {
    const isIdempotent = entry.idempotency !== null;
    const budget = isIdempotent ? Math.min(left, leftForRecords) : left;
    const outcome = applyEntry(
      named,
      instance,
      entry,
      bucket,
      index === 0 ? Number.POSITIVE_INFINITY : budget,
      limits,
    );
    const bytes = outcomeBytes(outcome);
    left -= bytes;
    if (isIdempotent) leftForRecords -= bytes;
    return outcome;
  });
}

/**
 * Executes one entry on `state`: its commands in order, each with its own result, and at most once
 * per idempotency key. If its results exceed `budget`, the entry changes nothing and leaves no
 * idempotency record.
 */
function applyEntry(
  state: State,
  instance: InstanceId,
  entry: Entry,
  bucket: number,
  budget: number,
  limits: Limits,
): EntryOutcome {
  const { idempotency } = entry;
  if (idempotency === null) return run(state, entry.commands, budget, limits).outcome;
  const lookup = lookUpIdempotency(state, idempotency, bucket);
  switch (lookup.kind) {
    case "expired":
      return { kind: "idempotencyKeyExpired" };
    case "reused":
      return { kind: "idempotencyKeyReused" };
    case "repeat":
      return outcomeBytes(lookup.record.outcome) > budget ? TOO_LARGE : lookup.record.outcome;
    case "first": {
      const { outcome, fits } = run(state, entry.commands, budget, limits);
      const { key, fingerprint, stampMs } = idempotency;
      if (fits)
        state.put({
          kind: "idempotency",
          id: key,
          record: { fingerprint, stampMs, instance, outcome },
        });
      return outcome;
    }
    default:
      return unreachable(lookup);
  }
}

/**
 * `fits` is false if the other entries of the instance left too small a budget. Then the same entry
 * may be proposed again.
 */
function run(
  state: State,
  commands: readonly Command[],
  budget: number,
  limits: Limits,
): { readonly outcome: EntryOutcome; readonly fits: boolean } {
  const savepoint = state.writes.length;
  const outcome: EntryOutcome = {
    kind: "results",
    results: commands.map((command) => applyCommand(state, command)),
  };
  const bytes = outcomeBytes(outcome);
  if (bytes <= limits.resultsBytesMax && bytes <= budget) return { outcome, fits: true };
  state.rollBackTo(savepoint);
  return { outcome: TOO_LARGE, fits: bytes > limits.resultsBytesMax };
}

function applyCommand(state: State, command: Command): CommandResult {
  switch (command.kind) {
    case "txn":
      return applyTxn(state, command);
    case "closeBucket": {
      const id = bucketName(command.hour, command.bucket);
      if (state.get("bucket", id) === null)
        state.put({ kind: "bucket", id, record: { closed: true } });
      return { kind: "bucketClosed" };
    }
    case "above":
      return { kind: "written", version: command.version };
    case "forget": {
      const { value, version } = state.get("value", command.key) ?? emptyKeyState;
      if (value !== null || version !== command.version) return { kind: "written", version };
      state.put({ kind: "value", id: command.key, record: null });
      return { kind: "written", version: 0 };
    }
    case "grantLease":
    case "renewLease":
    case "endLease":
    case "releaseLease":
      return applyToLease(state, command);
    case "deleteLeased": {
      const before = state.get("value", command.key) ?? emptyKeyState;
      // The key may belong to another owner by now.
      if (before.lease !== command.lease) return { kind: "written", version: before.version };
      return write(state, command.key, before, null);
    }
    default:
      return applySimple(state, command);
  }
}

function applySimple(state: State, command: SimpleCommand): SimpleResult {
  const before = state.get("value", command.key) ?? emptyKeyState;
  switch (command.kind) {
    case "set":
      return write(state, command.key, before, command.value);
    case "delete":
      return write(state, command.key, before, null);
    case "checkAndSet":
      if (meets(before, command.expect)) return write(state, command.key, before, command.newValue);
      return { kind: "expectedValueDoesNotMatch", current: before.value, version: before.version };
    case "add": {
      const number = parseCounter(before.value);
      if (number === null) return { kind: "notACounter" };
      add(state, command.key, before, formatCounter(addToCounter(number, command.delta)));
      return { kind: "added" };
    }
    case "addWithin": {
      const number = parseCounter(before.value);
      if (number === null) return { kind: "notACounter" };
      const sum = number + command.delta;
      if (isPastLimit(sum, command))
        return {
          kind: "expectedValueDoesNotMatch",
          current: before.value,
          version: before.version,
        };
      const value = formatCounter(sum);
      return {
        kind: "value",
        value,
        version: write(state, command.key, before, value, before.lease).version,
      };
    }
    case "get": {
      const { value, version, lease } = before;
      return value === null || lease === undefined
        ? { kind: "value", value, version }
        : { kind: "leasedValue", value, version, lease };
    }
    case "attach":
      if (command.expect !== null && !meets(before, command.expect))
        return {
          kind: "expectedValueDoesNotMatch",
          current: before.value,
          version: before.version,
        };
      if (!attachTo(state, command.lease)) return { kind: "leaseNotFound" };
      return write(state, command.key, before, command.value, command.lease);
    default:
      return unreachable(command);
  }
}

/** What fails a whole transaction. */
const FAILURES: ReadonlySet<SimpleResult["kind"]> = new Set([
  "expectedValueDoesNotMatch",
  "notACounter",
  "leaseNotFound",
]);

/**
 * Executes all commands or none. If a check or a command fails, its failure is the result, and
 * nothing is changed.
 */
function applyTxn(state: State, { checks, commands }: Txn): CommandResult {
  for (const [failed, check] of checks.entries()) {
    const found = state.get("value", check.key) ?? emptyKeyState;
    if (!meets(found, check.expect))
      return { kind: "checkFailed", failed, current: found.value, version: found.version };
  }
  const savepoint = state.writes.length;
  const results: SimpleResult[] = [];
  for (const command of commands) {
    const result = applySimple(state, command);
    if (FAILURES.has(result.kind)) {
      state.rollBackTo(savepoint);
      return result;
    }
    results.push(result);
  }
  return { kind: "txn", results };
}

/**
 * Every write is a change and raises the version, even with the same value. Only a delete of an
 * absent key changes nothing. Without `lease` the key belongs to no lease any more.
 */
function write(
  state: State,
  key: Key,
  before: KeyState,
  value: Bytes | null,
  lease?: LeaseId,
): Written {
  if (value === null && before.value === null) return { kind: "written", version: before.version };
  const version = baseOf(state, before) + 1;
  const day = value === null ? (state.above?.day ?? 0) : 0;
  const record: KeyState = lease === undefined ? { value, version } : { value, version, lease };
  state.put({ kind: "value", id: key, record: day === 0 ? record : { ...record, note: day } });
  return { kind: "written", version };
}

/**
 * The base of the key's next version. A key without a record may have had a tombstone that was
 * purged (TOMBSTONES 4).
 */
function baseOf({ above }: State, { version }: KeyState): number {
  return version === 0 ? (above?.version ?? 0) : version;
}

/**
 * Adds must commute even if they carry different floors. So a counter that began with an add stores
 * the base of its version, and an add with a higher floor raises both by the difference
 * (TOMBSTONES 5).
 */
function add(state: State, key: Key, before: KeyState, value: Bytes): void {
  const { lease } = before;
  const base = baseOf(state, before);
  const from =
    before.version === 0 && state.above !== null
      ? base
      : before.value === null
        ? undefined
        : before.note;
  if (from === undefined) return void write(state, key, before, value, lease);
  const lift = Math.max(0, (state.above?.version ?? 0) - from);
  state.put({
    kind: "value",
    id: key,
    record: { value, version: base + lift + 1, note: from + lift },
  });
}

export function meets(state: KeyState, expect: Expectation): boolean {
  if (expect.kind === "version") return state.version === expect.version;
  if (expect.kind === "permanent") return state.lease === undefined;
  const isOneOf = expect.values.some((value) => sameBytes(value, state.value));
  if (expect.kind === "oneOf") return isOneOf;
  return (
    (isOneOf || (state.value !== null && expect.versions.includes(state.version))) ===
    expect.isListed
  );
}
