/**
 * The linearizability checker. It gives one verdict for a whole history, whose format is in
 * history.ts.
 */
import { compile, nanosecondsSince, type Op } from "./compile.ts";
import { type Component, type Placed, splitIntoComponents } from "./components.ts";
import { decide, type Subject, shrink } from "./decide.ts";
import { Budget } from "./engine.ts";
import {
  commandsOf,
  HistoryError,
  isWeak,
  type Nanoseconds,
  type Operation,
  type Value,
} from "./history.ts";
import { describeOperation, type Row, windowText } from "./report.ts";
import { Sightings, seenIn } from "./sightings.ts";
import type { Cell } from "./space.ts";

export type CheckOptions = {
  /** The timeout for the whole history. Default: 60,000. */
  readonly timeoutMs?: number;
  /** A machine-independent bound on the search steps for the whole history. Default: unlimited. */
  readonly configurationsMax?: number;
  /**
   * The initial state. Other keys are absent. A bare value has version 1, and an absent key has
   * version 0.
   */
  readonly initial?: Readonly<
    Record<string, Value | { readonly value: Value; readonly version: number }>
  >;
  /**
   * Also compare the versions in results. This is valid for everything that consensus ordered: a
   * version counts the key's executed changes, and commuting adds give the same count in any order.
   * It is not valid for a replica's local state (local reads, watches), where one version may stand
   * for different partial sums, so weak reads are never compared. The history must begin before
   * the key's first write, or `initial` must give its version.
   */
  readonly versions?: boolean;
};

export type Violation = {
  readonly verdict: "violation";
  /** The keys that were checked together because transactions connect them. */
  readonly keys: readonly string[];
  /** One sentence. */
  readonly reason: string;
  /** The smallest non-linearizable set of operations that was found, one per line. */
  readonly window: string;
  readonly operations: readonly Operation[];
};
export type Verdict =
  | { readonly verdict: "ok" }
  | Violation
  /** Undecided, which never counts as a pass. A history without any response is undecided too. */
  | { readonly verdict: "unknown"; readonly reason: string };

type History = {
  readonly base: Nanoseconds;
  readonly sightings: Sightings;
  readonly options: CheckOptions;
};

/** @throws HistoryError if the history is malformed */
export function checkHistory(
  operations: readonly Operation[],
  options: CheckOptions = {},
): Verdict {
  const placed = operations.map((operation, position) => ({ operation, position }));
  if (!operations.some(({ status }) => status === "ok"))
    return { verdict: "unknown", reason: "no operation got a response: nothing was checked" };
  const base = firstStart(operations);
  const history: History = { base, sightings: new Sightings(placed), options };
  const invented = checkWeakReads(placed, history);
  if (invented !== null) return invented;
  const budget = new Budget({
    timeoutMs: options.timeoutMs ?? 60_000,
    configurationsMax: options.configurationsMax ?? Infinity,
  });
  let unknown: Verdict | null = null;
  for (const component of splitIntoComponents(
    placed.filter(({ operation }) => saysSomething(operation)),
  )) {
    const subject = subjectOf(component, history);
    const outcome = decide(subject, budget);
    if (outcome.kind === "violation") return describe(component, subject, outcome.at, history);
    if (outcome.kind === "ok") continue;
    const about = `${component.operations.length} operations on ${nameKeys(component.keys)}`;
    unknown ??= { verdict: "unknown", reason: `${about}: ${outcome.reason}` };
  }
  return unknown ?? { verdict: "ok" };
}

function firstStart(operations: readonly Operation[]): Nanoseconds {
  let first = operations[0]?.startNs ?? 0;
  // Math.min does not accept bigints.
  for (const { startNs } of operations) if (startNs < first) first = startNs;
  return first;
}

/**
 * Whether the operation constrains the order. Failed operations, weak reads and reads without a
 * response do not.
 */
function saysSomething(operation: Operation): boolean {
  if (!["ok", "happened", "fail", "info"].includes(operation.status))
    throw new HistoryError(`unknown status ${JSON.stringify(operation.status)}`);
  if (operation.status === "fail" || isWeak(operation)) return false;
  const commands = commandsOf(operation).flatMap((each) =>
    each.kind === "txn" ? each.commands : [each],
  );
  return operation.status === "ok" || commands.some(({ kind }) => kind !== "get");
}

function subjectOf({ keys, operations }: Component, { base, options }: History): Subject {
  const indices = new Map(keys.map((key, i) => [key, i]));
  const keyIndex = (key: string) => indices.get(key) as number;
  return {
    ops: operations.map(({ operation, position }) => compile(operation, position, base, keyIndex)),
    initial: keys.map((key) => initialCell(key, options)),
    comparesVersions: options.versions ?? false,
  };
}

function initialCell(key: string, { initial = {} }: CheckOptions): Cell {
  const given = Object.hasOwn(initial, key) ? (initial[key] ?? null) : null;
  return given === null || typeof given === "string"
    ? { value: given, version: given === null ? 0 : 1 }
    : given;
}

function checkWeakReads(operations: readonly Placed[], history: History): Violation | null {
  for (const { operation } of operations) {
    if (!isWeak(operation) || operation.status !== "ok") continue;
    const why = whyImpossible(operation, history);
    if (why === null) continue;
    const row = {
      operation,
      fromNs: nanosecondsSince(history.base, operation.startNs),
      toNs: nanosecondsSince(history.base, operation.endNs ?? operation.startNs),
    };
    return {
      verdict: "violation",
      keys: seenIn(operation).map(({ key }) => key),
      reason: `client ${operation.client} got an impossible response to ${describeOperation(operation)}: ${why}`,
      window: windowText([row], []),
      operations: [operation],
    };
  }
  return null;
}

function whyImpossible(operation: Operation, { sightings, options }: History): string | null {
  for (const { key, value } of seenIn(operation)) {
    const why = sightings.whyImpossible(
      key,
      value,
      initialCell(key, options).value,
      operation.endNs,
    );
    if (why !== null) return why;
  }
  return null;
}

function describe({ keys }: Component, subject: Subject, at: Op, history: History): Violation {
  const { core, around } = shrink(subject, at);
  const reported = at.source;
  const why = whyImpossible(reported, history);
  const involved = new Set(core.flatMap((op) => op.keys));
  return {
    verdict: "violation",
    keys: keys.filter((_, i) => involved.has(i)),
    reason: `no order explains the response that client ${reported.client} got to ${describeOperation(reported)}${why === null ? "" : `: ${why}`}`,
    window: windowText(
      core.map(rowOf),
      around.map((op) => ({ ...rowOf(op), fromNs: null, toNs: null })),
    ),
    operations: [...around, ...core]
      .sort((a, b) => a.position - b.position)
      .map(({ source }) => source),
  };
}

function rowOf({ source, call, ret }: Op): Row {
  return {
    operation: source,
    fromNs: Number.isFinite(call) ? call : null,
    toNs: Number.isFinite(ret) ? ret : null,
  };
}

function nameKeys(keys: readonly string[]): string {
  const shown = keys.slice(0, 5).map((key) => JSON.stringify(key));
  return keys.length > shown.length
    ? `${shown.join(", ")} and ${keys.length - shown.length} more keys`
    : shown.join(", ");
}
