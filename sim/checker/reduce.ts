/**
 * Reduces the operations whose outcome is unknown. Each rule preserves the verdict and only makes
 * the search smaller.
 *
 * - Proved: a response has a value that only this operation can have written, so it took effect
 *   before that response.
 * - Unobservable: no response after its call, and no condition of another open operation, can
 *   depend on what it writes, so it is dropped.
 * - Otherwise it stays open: it may take effect at any time after its call, or never.
 *
 * If versions are part of the state, every change is observable. Otherwise unobservable operations
 * are then made equal, so that only their number matters.
 */
import type { Condition, Op, Part, Simple } from "./compile.ts";
import type { Result, Value } from "./history.ts";
import { type Cell, counterOf } from "./space.ts";

/**
 * An observation: what a response or a condition implies about a key's state just before the
 * operation.
 */
type Sight = {
  readonly key: number;
  readonly op: Op;
  readonly fits: (value: Value) => boolean;
  readonly exact?: Value;
};
type Writing = {
  readonly key: number;
  readonly op: Op;
  readonly part: number;
  /** undefined: depends on the state. */
  readonly value: Value | undefined;
};

/** A value that no client writes. */
const UNSEEN = "\0unseen";

export function reduceOpen(ops: readonly Op[], initial: readonly Cell[], versioned: boolean): Op[] {
  if (!ops.some(({ optional }) => optional)) return [...ops];
  const sights = new Sights(ops.flatMap(sightsOf));
  const writings = ops.flatMap(writingsOf);
  const isUnique = uniqueness(writings, initial);
  return ops.flatMap((op) => {
    if (!op.optional) return [op];
    // An operation that shrinking has weakened must stay free to happen at any time.
    const proof = op.call === -Infinity ? null : prove(op, sights, isUnique);
    if (proof !== null) return [proof];
    if (writingsOf(op).some(({ key, value }) => sights.matters(op, key, value))) return [op];
    if (!versioned) return [];
    // The placeholder must not explain a response that the real value does not explain.
    return [
      writingsOf(op).some(({ key }) => sights.matters(op, key, UNSEEN)) ? op : eraseValue(op),
    ];
  });
}

class Sights {
  /** For each key and value, the times of the first and last response that had it. */
  private readonly exact = new Map<number, Map<Value, { first: number; last: number }>>();
  private readonly lastExact = new Map<number, number>();
  private readonly vague = new Map<number, Sight[]>();

  constructor(sights: readonly Sight[]) {
    for (const sight of sights) {
      if (sight.exact === undefined) this.addVague(sight);
      else this.addExact(sight, sight.exact);
    }
  }

  private addVague(sight: Sight): void {
    const known = this.vague.get(sight.key);
    if (known === undefined) this.vague.set(sight.key, [sight]);
    else known.push(sight);
  }

  private addExact({ key, op }: Sight, value: Value): void {
    const ofKey = this.exact.get(key) ?? new Map<Value, { first: number; last: number }>();
    const { first, last } = ofKey.get(value) ?? { first: Infinity, last: -Infinity };
    this.exact.set(
      key,
      ofKey.set(value, { first: Math.min(first, op.ret), last: Math.max(last, op.ret) }),
    );
    this.lastExact.set(key, Math.max(this.lastExact.get(key) ?? -Infinity, op.ret));
  }

  firstEnd(key: number, value: Value): number | null {
    return this.exact.get(key)?.get(value)?.first ?? null;
  }

  /** Whether anything that ended after `op` was called can depend on the key having this value. */
  matters(op: Op, key: number, value: Value | undefined): boolean {
    const late = (sight: Sight) => sight.op !== op && sight.op.ret >= op.call;
    const last =
      value === undefined ? this.lastExact.get(key) : this.exact.get(key)?.get(value)?.last;
    if (last !== undefined && last >= op.call) return true;
    return (this.vague.get(key) ?? []).some(
      (sight) => late(sight) && (value === undefined || sight.fits(value)),
    );
  }
}

function prove(op: Op, sights: Sights, isUnique: (writing: Writing) => boolean): Op | null {
  let proved: Op | null = null;
  for (const writing of writingsOf(op)) {
    const { key, part, value } = writing;
    if (value === undefined || value === null || !isUnique(writing)) continue;
    const end = sights.firstEnd(key, value);
    // Seen before it was called: impossible, and the search will say so.
    if (end === null || end < op.call) continue;
    const before: Op = proved ?? { ...op, optional: false };
    const parts = before.parts.map((each, i) =>
      i === part ? { ...each, result: happened(each) } : each,
    );
    proved = { ...before, parts, ret: Math.min(before.ret, end) };
  }
  return proved;
}

function happened({ command }: Part): Result | null {
  return command.kind === "checkAndSet" || command.kind === "txn" ? { ok: true } : null;
}

function uniqueness(
  writings: readonly Writing[],
  initial: readonly Cell[],
): (writing: Writing) => boolean {
  const writers = new Map<string, Set<Op | null>>();
  const withAdds = new Set<number>();
  const name = (key: number, value: Value) => `${key}${value === null ? "" : `=${value}`}`;
  const addWriter = (key: number, value: Value, op: Op | null) => {
    const known = writers.get(name(key, value));
    if (known === undefined) writers.set(name(key, value), new Set([op]));
    else known.add(op);
  };
  for (const [key, { value }] of initial.entries()) addWriter(key, value, null);
  for (const { key, op, value } of writings) {
    if (value === undefined) withAdds.add(key);
    else addWriter(key, value, op);
  }
  return ({ key, value, op, part }) => {
    if (value === undefined || (withAdds.has(key) && counterOf(value) !== null)) return false;
    // Two parts of one operation that write the same: it is not known which of them was seen.
    const twice = writingsOf(op).some(
      (other) => other.part !== part && other.key === key && other.value === value,
    );
    return !twice && writers.get(name(key, value))?.size === 1;
  };
}

/**
 * What the operation writes if it takes effect. Commands that the response reports as failed write
 * nothing.
 */
function writingsOf(op: Op): Writing[] {
  return op.parts.flatMap(({ command, result }, part) => {
    if (result?.ok === false) return [];
    const commands = command.kind === "txn" ? command.commands : [command];
    return commands.flatMap((each) => {
      const value = whatIsWritten(each);
      return value === "none" ? [] : [{ key: each.key, op, part, value: value.written }];
    });
  });
}

function whatIsWritten(command: Simple): "none" | { readonly written: Value | undefined } {
  switch (command.kind) {
    case "get":
      return "none";
    case "write":
      return { written: command.value };
    case "checkAndSet":
      return { written: command.newValue };
    case "add":
      return { written: undefined };
  }
}

function eraseValue(op: Op): Op {
  const [part] = op.parts;
  // A later part of the same operation may read the value.
  if (part === undefined || op.parts.length > 1) return op;
  const { command } = part;
  // Whether a null changes the version depends on the state, so it stays what it is.
  if (command.kind === "write" && command.value !== null)
    return { ...op, parts: [{ ...part, command: { ...command, value: UNSEEN } }] };
  if (command.kind !== "checkAndSet" || command.newValue === null) return op;
  return { ...op, parts: [{ ...part, command: { ...command, newValue: UNSEEN } }] };
}

/**
 * The operation's observations of the state before it. Once it has changed a key, it no longer
 * observes that key.
 */
function sightsOf(op: Op): Sight[] {
  const own = new Set<number>();
  const sights: Sight[] = [];
  const see = (key: number, seen: Pick<Sight, "fits" | "exact"> | null) => {
    if (seen !== null && !own.has(key)) sights.push({ key, op, ...seen });
  };
  for (const { command, result } of op.parts) {
    if (command.kind !== "txn") {
      see(command.key, seenBy(command, result));
      if (isOwnFromNowOn(command, result)) own.add(command.key);
      continue;
    }
    // If it fails, the other parts still take effect, so a value that makes it fail matters too.
    if (result === null && op.parts.length > 1) {
      for (const { key } of [...command.checks, ...command.commands]) see(key, anything);
      continue;
    }
    const succeeded = result?.ok === true ? { ok: true } : null;
    for (const [i, { key, expect }] of command.checks.entries()) {
      if (result?.ok !== false) see(key, seenByCondition(expect, succeeded));
      else see(key, result.failed === i ? seenByCondition(expect, result) : anything);
    }
    for (const [i, inner] of command.commands.entries()) {
      // The response does not say which command failed.
      if (result?.ok === false) see(inner.key, anything);
      else see(inner.key, seenBy(inner, result?.results?.[i] ?? succeeded));
      if (result?.ok !== false && isOwnFromNowOn(inner, succeeded)) own.add(inner.key);
    }
  }
  return sights;
}

/**
 * Whether later reads of the key in this operation reveal nothing more about the state before it.
 */
function isOwnFromNowOn({ kind }: Simple, result: Result | null): boolean {
  return kind === "write" || (kind !== "get" && result?.ok === true);
}

const anything: Pick<Sight, "fits"> = { fits: () => true };

function exactly(value: Value): Pick<Sight, "fits" | "exact"> {
  return { fits: (other) => other === value, exact: value };
}

function seenBy(command: Simple, result: Result | null): Pick<Sight, "fits" | "exact"> | null {
  switch (command.kind) {
    case "get":
      return result?.value === undefined ? null : exactly(result.value);
    case "write":
      if (result?.previous !== undefined) return exactly(result.previous);
      return result?.existed === undefined
        ? null
        : { fits: (value) => (value !== null) === result.existed };
    case "checkAndSet":
      return seenByCondition(command.expect, result);
    case "add": {
      if (command.within === null)
        return { fits: (value) => (counterOf(value) !== null) === (result?.ok ?? true) };
      if (result?.current !== undefined) return exactly(result.current);
      const sum = counterOf(result?.value ?? "");
      return sum === null
        ? anything
        : { fits: (value) => counterOf(value) === sum - command.delta };
    }
  }
}

function seenByCondition(
  expect: Condition,
  result: Result | null,
): Pick<Sight, "fits" | "exact"> | null {
  if (result?.ok === false && result.current !== undefined) return exactly(result.current);
  // Then versions are part of the state, and no value matters to it.
  if ("version" in expect) return null;
  const [only] = expect.values;
  const meets = (value: Value): boolean => expect.values.has(value) === expect.isMet;
  if (result === null) return { fits: meets };
  if (result.ok === false) return { fits: (value) => !meets(value) };
  return expect.isMet && expect.values.size === 1 && only !== undefined
    ? exactly(only)
    : { fits: meets };
}
