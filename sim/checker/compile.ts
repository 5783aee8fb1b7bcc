/**
 * Compiles the operations of one component (keys connected by transactions) into the form that the
 * search uses.
 */
import {
  type Command,
  commandsOf,
  type Delta,
  type Expectation,
  HistoryError,
  type Nanoseconds,
  type Operation,
  type Result,
  type SimpleCommand,
  type Value,
} from "./history.ts";

/**
 * Either the values or the version that a condition names. With `isMet` false, any other value
 * meets it.
 */
export type Condition =
  { readonly values: ReadonlySet<Value>; readonly isMet: boolean } | { readonly version: number };
/** Keys are indices into the component's. */
export type Simple =
  | { readonly kind: "get"; readonly key: number }
  | { readonly kind: "write"; readonly key: number; readonly value: Value }
  | {
      readonly kind: "checkAndSet";
      readonly key: number;
      readonly expect: Condition;
      readonly newValue: Value;
    }
  | {
      readonly kind: "add";
      readonly key: number;
      readonly delta: bigint;
      readonly within: readonly [min: bigint, max: bigint] | null;
    };
export type Txn = {
  readonly kind: "txn";
  readonly checks: readonly { readonly key: number; readonly expect: Condition }[];
  readonly commands: readonly Simple[];
};
/** `result` null: not known. */
export type Part = { readonly command: Simple | Txn; readonly result: Result | null };

export type Op = {
  readonly source: Operation;
  /** Index in the history. */
  readonly position: number;
  /** Applied in order, at one linearization point. */
  readonly parts: readonly Part[];
  readonly keys: readonly number[];
  /** It may happen at any time after its call, or never. */
  readonly optional: boolean;
  /**
   * It may even happen any number of times. Used only while shrinking a violation, where the search
   * stays small.
   */
  readonly repeatable: boolean;
  /** The operation changed nothing, according to its commands or its response. */
  readonly readOnly: boolean;
  /** A standalone add. Two of them commute. */
  readonly adds: boolean;
  /** Nanoseconds since the history's first call; -Infinity: unknown. */
  readonly call: number;
  /** Infinity where optional. */
  readonly ret: number;
};

/** Nanoseconds since `base` as a number, which is exact for 100 days. */
export function nanosecondsSince(base: Nanoseconds, at: Nanoseconds): number {
  if (typeof base === "bigint" && typeof at === "bigint") return Number(at - base);
  if (typeof base === "number" && typeof at === "number") return at - base;
  throw new HistoryError("a history has bigint times or number times, not both");
}

export function compile(
  source: Operation,
  position: number,
  base: Nanoseconds,
  keyIndex: (key: string) => number,
): Op {
  const optional = source.status === "info";
  const commands = commandsOf(source);
  const results =
    source.status === "ok" ? resultsOf(source, position, commands) : commands.map(() => null);
  const parts = commands.map((command, i) => ({
    command: compileCommand(command, keyIndex),
    result: results[i] ?? null,
  }));
  const call = nanosecondsSince(base, source.startNs);
  const ret = optional ? Infinity : endOf(source, position, base);
  if (ret < call) throw new HistoryError(`operation ${position} ends before it begins`);
  return {
    source,
    position,
    parts,
    keys: [...new Set(parts.flatMap(({ command }) => keysOf(command)))],
    optional,
    repeatable: false,
    readOnly: parts.every(isReadOnly),
    adds: source.op === "add",
    call,
    ret,
  };
}

/** The same operation as if it had got no response. */
export function withUnknownOutcome(op: Op): Op {
  return {
    ...op,
    parts: op.parts.map(({ command }) => ({ command, result: null })),
    optional: true,
    ret: Infinity,
  };
}

/**
 * Over-approximates an operation: it may happen at any time, unconditionally, and repeatedly if
 * `repeatable`. Each part becomes a separate operation, because one part may have failed while the
 * others took effect.
 */
export function weaken(op: Op, repeatable: boolean): Op[] {
  const parts = op.parts.map(({ command }) => {
    if (command.kind !== "txn") return { command: unconditional(command), result: null };
    return {
      command: { ...command, checks: [], commands: command.commands.map(unconditional) },
      result: null,
    };
  });
  return parts.map((part) => ({
    ...op,
    parts: [part],
    optional: true,
    repeatable,
    call: -Infinity,
    ret: Infinity,
  }));
}

function unconditional(command: Simple): Simple {
  if (command.kind === "add") return { ...command, within: null };
  return command.kind === "checkAndSet"
    ? { kind: "write", key: command.key, value: command.newValue }
    : command;
}

function endOf({ endNs }: Operation, position: number, base: Nanoseconds): number {
  if (endNs === undefined || endNs === null)
    throw new HistoryError(`operation ${position} is ok and needs endNs`);
  return nanosecondsSince(base, endNs);
}

function resultsOf(
  { op, result }: Operation,
  position: number,
  commands: readonly Command[],
): readonly (Result | null)[] {
  const results = op === "proposal" ? result?.results : [result ?? {}];
  if (results?.length !== commands.length)
    throw new HistoryError(`operation ${position} (${op}) needs a result for each command`);
  for (const [i, command] of commands.entries()) checkResult(command, results[i] ?? {}, position);
  return results;
}

function checkResult(command: Command, result: Result, position: number): void {
  const needs = (what: string) =>
    new HistoryError(`operation ${position} (${command.kind}) is ok and needs result.${what}`);
  if (command.kind === "get" && result.value === undefined) throw needs("value");
  const conditional =
    command.kind === "checkAndSet" || command.kind === "add" || command.kind === "txn";
  if (conditional && result.ok === undefined) throw needs("ok");
  if (command.kind !== "txn" || result.ok !== true || result.results === undefined) return;
  if (result.results.length !== command.commands.length)
    throw needs("results, one for each command");
  for (const [i, inner] of command.commands.entries())
    checkResult(inner, result.results[i] ?? {}, position);
}

function compileCommand(command: Command, keyIndex: (key: string) => number): Simple | Txn {
  if (command.kind !== "txn") return compileSimple(command, keyIndex);
  return {
    kind: "txn",
    checks: (command.checks ?? []).map((check) => ({
      key: keyIndex(check.key),
      expect: compileExpectation(check),
    })),
    commands: command.commands.map((inner) => compileSimple(inner, keyIndex)),
  };
}

function compileSimple(command: SimpleCommand, keyIndex: (key: string) => number): Simple {
  const key = keyIndex(command.key);
  switch (command.kind) {
    case "get":
      return { kind: "get", key };
    case "set":
      return { kind: "write", key, value: command.value };
    case "delete":
      return { kind: "write", key, value: null };
    case "checkAndSet":
      return {
        kind: "checkAndSet",
        key,
        expect: compileExpectation(command),
        newValue: command.newValue,
      };
    case "add": {
      const { delta, within } = command;
      return {
        kind: "add",
        key,
        delta: deltaOf(delta),
        within: within === undefined ? null : [deltaOf(within[0]), deltaOf(within[1])],
      };
    }
    default:
      throw new HistoryError(
        `unknown command ${JSON.stringify((command satisfies never as { kind: unknown }).kind)}`,
      );
  }
}

function compileExpectation(expect: Expectation): Condition {
  if ("expectVersion" in expect) return { version: expect.expectVersion };
  const isMet = "expectOneOf" in expect;
  return { values: new Set(isMet ? expect.expectOneOf : expect.expectNoneOf), isMet };
}

function deltaOf(delta: Delta): bigint {
  try {
    return BigInt(delta);
  } catch {
    throw new HistoryError(`delta ${String(delta)} is no integer`);
  }
}

function keysOf(command: Simple | Txn): number[] {
  return command.kind === "txn"
    ? [...command.checks, ...command.commands].map(({ key }) => key)
    : [command.key];
}

function isReadOnly({ command, result }: Part): boolean {
  switch (command.kind) {
    case "get":
      return true;
    case "write":
      return command.value === null && (result?.existed === false || result?.previous === null);
    case "txn":
      return result?.ok === false || command.commands.every(({ kind }) => kind === "get");
    default:
      return result?.ok === false;
  }
}
