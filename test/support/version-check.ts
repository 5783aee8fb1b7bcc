/**
 * Checks per-key linearizability from the versions in responses. A version counts the key's
 * changes, so each response gives its position in the order, and only real time has to agree with
 * it. Values must be unique.
 */
import { isWeak, type Operation, type Value } from "../../sim/checker/history.ts";

type Seen = {
  readonly version: number;
  readonly value: Value;
  /** Whether the operation created this version, rather than read it. */
  readonly writes: boolean;
  readonly operation: Operation;
};

/** Returns the violations. Keys with adds, and commands over several keys, are skipped. */
export function checkVersions(operations: readonly Operation[]): string[] {
  const byKey = new Map<string, Operation[]>();
  const counters = new Set(
    operations.flatMap((operation) => (operation.op === "add" ? [operation.key] : [])),
  );
  for (const operation of operations) {
    if (!("key" in operation) || counters.has(operation.key)) continue;
    if (!byKey.has(operation.key)) byKey.set(operation.key, []);
    byKey.get(operation.key)?.push(operation);
  }
  return [...byKey].flatMap(([key, all]) =>
    [...checkValues(all), ...checkClock(all)].map((what) => `${key}: ${what}`),
  );
}

/**
 * Each value has one writer and one version, each version has one value, and each check-and-set
 * follows a value that it expected.
 */
function checkValues(all: readonly Operation[]): string[] {
  const wrong: string[] = [];
  const at = new Map<number, Value>([[0, null]]);
  const versionOf = new Map<string, number>();
  const writerOf = new Map(
    all.flatMap((operation) => {
      const value = writtenBy(operation);
      return value === null ? [] : [[value, operation] as const];
    }),
  );
  for (const { version, value, operation } of all.flatMap(seenBy)) {
    const known = at.get(version);
    if (known !== undefined && known !== value)
      wrong.push(`version ${version} is both ${known} and ${value}; ${describe(operation)}`);
    at.set(version, value);
    if (value === null) continue;
    if ((versionOf.get(value) ?? version) !== version)
      wrong.push(
        `${value} is at versions ${versionOf.get(value)} and ${version}; ${describe(operation)}`,
      );
    versionOf.set(value, version);
    const writer = writerOf.get(value);
    if (writer === undefined) wrong.push(`nobody wrote ${value}; ${describe(operation)}`);
    else if (writer.status === "fail")
      wrong.push(
        `${value} was refused and seen after all; ${describe(writer)}; ${describe(operation)}`,
      );
    else if (writer.startNs > (operation.endNs ?? writer.startNs))
      wrong.push(`${value} was seen before it was written; ${describe(operation)}`);
    else if (writer.status === "ok" && writer.result?.ok === false)
      wrong.push(`${value} was not written and is seen; ${describe(writer)}`);
  }
  for (const operation of all) {
    if (
      operation.op !== "checkAndSet" ||
      operation.status !== "ok" ||
      !("expectOneOf" in operation.args)
    )
      continue;
    const { result, args } = operation;
    if (result?.ok === false) {
      if (args.expectOneOf.includes(result.current ?? null))
        wrong.push(`its condition was met, but it failed; ${describe(operation)}`);
      continue;
    }
    const before = at.get((result?.version ?? 0) - 1);
    // Making an absent key absent changes nothing, so that its version says nothing of the one
    // before.
    if (before !== undefined && args.newValue !== null && !args.expectOneOf.includes(before))
      wrong.push(`it changed ${before}; ${describe(operation)}`);
  }
  return wrong;
}

/**
 * Real-time order: an operation sees at least the version of every operation that ended before it
 * began, and writes a higher one.
 */
function checkClock(all: readonly Operation[]): string[] {
  const wrong: string[] = [];
  const seen = all.filter((operation) => !isWeak(operation)).flatMap(seenBy);
  const byEnd = [...seen].sort((a, b) => compare(a.operation.endNs ?? 0n, b.operation.endNs ?? 0n));
  const byStart = [...seen].sort((a, b) => compare(a.operation.startNs, b.operation.startNs));
  let ended = 0;
  let newest: Seen | null = null;
  for (const one of byStart) {
    for (; ended < byEnd.length; ended++) {
      const earlier = byEnd[ended] as Seen;
      if ((earlier.operation.endNs ?? 0n) >= one.operation.startNs) break;
      if (newest === null || earlier.version > newest.version) newest = earlier;
    }
    if (newest === null) continue;
    const isBehind = one.writes ? one.version <= newest.version : one.version < newest.version;
    if (isBehind)
      wrong.push(`${describe(one.operation)} began after the end of ${describe(newest.operation)}`);
  }
  return wrong;
}

/** The versions that a successful operation observed. */
function seenBy(operation: Operation): Seen[] {
  const { result } = operation;
  if (operation.status !== "ok" || result === null || result === undefined) return [];
  const version = result.version ?? 0;
  switch (operation.op) {
    case "get":
    case "getLocal":
    case "getOptimistic":
      return [{ version, value: result.value ?? null, writes: false, operation }];
    case "set":
      return [{ version, value: operation.args.value, writes: true, operation }];
    case "delete":
      // Of an absent key it is none.
      return [{ version, value: null, writes: false, operation }];
    case "checkAndSet":
      if (result.ok === false)
        return [{ version, value: result.current ?? null, writes: false, operation }];
      return [
        {
          version,
          value: operation.args.newValue,
          writes: operation.args.newValue !== null,
          operation,
        },
      ];
    default:
      return [];
  }
}

function writtenBy(operation: Operation): Value {
  if (operation.op === "set") return operation.args.value;
  return operation.op === "checkAndSet" ? operation.args.newValue : null;
}

function compare(a: bigint | number, b: bigint | number): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

function describe(operation: Operation): string {
  const { client, op, status, result, startNs, endNs } = operation;
  const args = "args" in operation ? JSON.stringify(operation.args) : "";
  return `${client} ${op} ${args} ${status} ${JSON.stringify(result)} [${Number(startNs) / 1e6}, ${Number(endNs ?? 0) / 1e6}] ms`;
}
