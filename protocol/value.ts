import type { Check, Command, Entry, Expectation, InstanceId, Payload, Value } from "./types.ts";

type Ordered = { readonly id: InstanceId; readonly value: Value | null };

/** Sorts by (seq, id). A Nop and an unknown value have seq 0 (PROPOSAL 53). */
export function earlierFirst(a: Ordered, b: Ordered): number {
  return seqOf(a.value) - seqOf(b.value) || a.id - b.id;
}

function seqOf(value: Value | null): number {
  return value === null || value === "nop" ? 0 : value.seq;
}

/**
 * Whether two values have the same content. In most cases they are one object, so that is compared
 * first.
 */
export function sameValue(a: Value, b: Value): boolean {
  return a === b || (a !== "nop" && b !== "nop" && samePayload(a, b));
}

export function samePayload(a: Payload, b: Payload): boolean {
  return a === b || (a.seq === b.seq && sameList(a.entries, b.entries, sameEntry));
}

function sameEntry(a: Entry, b: Entry): boolean {
  const x = a.idempotency;
  const y = b.idempotency;
  const sameKey =
    x === null || y === null
      ? x === y
      : x.key === y.key && x.fingerprint === y.fingerprint && x.stampMs === y.stampMs;
  return sameKey && sameList(a.commands, b.commands, sameCommand);
}

function sameCommand(a: Command, b: Command): boolean {
  switch (a.kind) {
    case "set":
      return a.kind === b.kind && a.key === b.key && sameBytes(a.value, b.value);
    case "checkAndSet":
      return (
        a.kind === b.kind &&
        a.key === b.key &&
        sameBytes(a.newValue, b.newValue) &&
        sameExpectation(a.expect, b.expect)
      );
    case "delete":
    case "get":
      return a.kind === b.kind && a.key === b.key;
    case "add":
      return a.kind === b.kind && a.key === b.key && a.delta === b.delta;
    case "addWithin":
      return (
        a.kind === b.kind &&
        a.key === b.key &&
        a.delta === b.delta &&
        a.min === b.min &&
        a.max === b.max
      );
    case "txn":
      return (
        a.kind === b.kind &&
        sameList(a.checks, b.checks, sameCheck) &&
        sameList(a.commands, b.commands, sameCommand)
      );
    case "closeBucket":
      return a.kind === b.kind && a.hour === b.hour && a.bucket === b.bucket;
    case "attach": {
      if (
        a.kind !== b.kind ||
        a.key !== b.key ||
        a.lease !== b.lease ||
        !sameBytes(a.value, b.value)
      )
        return false;
      return a.expect === null || b.expect === null
        ? a.expect === b.expect
        : sameExpectation(a.expect, b.expect);
    }
    case "above":
      return a.kind === b.kind && a.version === b.version && a.day === b.day;
    case "forget":
      return a.kind === b.kind && a.key === b.key && a.version === b.version;
    case "grantLease":
      return a.kind === b.kind && a.lease === b.lease && a.ttlMs === b.ttlMs;
    case "renewLease":
      return a.kind === b.kind && a.lease === b.lease;
    case "endLease":
      return a.kind === b.kind && a.lease === b.lease && a.renewals === b.renewals;
    case "releaseLease":
      return (
        a.kind === b.kind &&
        a.lease === b.lease &&
        a.renewals === b.renewals &&
        a.attachments === b.attachments
      );
    case "deleteLeased":
      return a.kind === b.kind && a.lease === b.lease && a.key === b.key;
  }
}

function sameCheck(a: Check, b: Check): boolean {
  return a.key === b.key && sameExpectation(a.expect, b.expect);
}

function sameExpectation(a: Expectation, b: Expectation): boolean {
  if (a.kind === "version") return b.kind === "version" && a.version === b.version;
  if (a.kind === "permanent") return b.kind === "permanent";
  if (b.kind !== a.kind || !sameList(a.values, b.values, sameBytes)) return false;
  if (a.kind === "oneOf" || b.kind === "oneOf") return true;
  return a.isListed === b.isListed && sameList(a.versions, b.versions, (x, y) => x === y);
}

export function sameBytes(a: Uint8Array | null, b: Uint8Array | null): boolean {
  if (a === b) return true;
  if (a === null || b === null || a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

function sameList<T>(a: readonly T[], b: readonly T[], same: (x: T, y: T) => boolean): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (!same(a[i] as T, b[i] as T)) return false;
  return true;
}
