/** Converts the simulator's history for the linearizability checker, and runs it. */
import { unreachable } from "../protocol/assert.ts";
import { parseCounter } from "../protocol/counter.ts";
import type {
  Check,
  Command,
  CommandResult,
  EntryOutcome,
  Expectation,
  KeyState,
} from "../protocol/types.ts";
import { checkHistory } from "./checker/check-history.ts";
import * as checker from "./checker/history.ts";
import type { Operation } from "./history.ts";
import type { Ledger } from "./invariants/ledger.ts";
import { inferOutcomes, type Outcome, type Request } from "./unknown-outcomes.ts";

/** The limit on search steps. Unlike a timeout, it gives the same verdict on every machine. */
const CONFIGURATIONS_MAX = 2_000_000;

export type HistoryVerdict =
  | { readonly kind: "ok" }
  | { readonly kind: "unknown"; readonly reason: string }
  | { readonly kind: "violation"; readonly reason: string };

/**
 * @param versions whether versions count a key's changes, which is false if tombstones are purged
 */
export function verifyHistory(
  history: readonly Operation[],
  ledger: Ledger,
  versions = true,
): HistoryVerdict {
  const operations: checker.Operation[] = [];
  const requests = [...requestsOf(history).values()];
  const outcomeOf = inferOutcomes(ledger, requests);
  const keys = keysOf(history);
  for (const attempts of requests) {
    const outcomes = new Set(
      attempts.flatMap(({ response }) =>
        response.kind === "done" ? [describe(response.outcome)] : [],
      ),
    );
    if (outcomes.size > 1)
      return {
        kind: "violation",
        reason: `one idempotency key, two outcomes: ${[...outcomes].join(" and ")} (#${attempts.map(({ number }) => number).join(", #")})`,
      };
    const [first] = attempts;
    const { request, number } = first;
    if (request.kind === "list") {
      operations.push(...readsOfList(first, keys));
      continue;
    }
    const inferred = outcomeOf(attempts);
    if (attempts.every(({ response }) => response.kind === "refused") && inferred.kind === "by")
      return {
        kind: "violation",
        reason: `#${number} was refused, so nothing may come of it, and was executed: ${describeRequest(request)}`,
      };
    operations.push(operationOf(attempts, request, inferred));
  }
  if (!operations.some(({ status }) => status === "ok"))
    return { kind: "unknown", reason: "no request got a response" };
  return verdictOf(operations, versions);
}

function verdictOf(operations: readonly checker.Operation[], versions: boolean): HistoryVerdict {
  let verdict: ReturnType<typeof checkHistory>;
  try {
    verdict = checkHistory(operations, {
      timeoutMs: 600_000,
      configurationsMax: CONFIGURATIONS_MAX,
      versions,
    });
  } catch (error) {
    if (!(error instanceof checker.HistoryError)) throw error;
    return { kind: "violation", reason: `a malformed response: ${error.message}` };
  }
  switch (verdict.verdict) {
    case "ok":
      return { kind: "ok" };
    case "unknown":
      return { kind: "unknown", reason: verdict.reason };
    case "violation":
      return {
        kind: "violation",
        reason: `keys ${verdict.keys.join(", ")}: ${verdict.reason}\n${verdict.window}`,
      };
  }
}

/** Attempts with one idempotency key are one request. */
function requestsOf(history: readonly Operation[]): Map<string, [Operation, ...Operation[]]> {
  const requests = new Map<string, [Operation, ...Operation[]]>();
  for (const operation of history) {
    const { request, number } = operation;
    const name =
      request.kind === "propose" && request.idempotencyKey !== null
        ? request.idempotencyKey
        : `#${number}`;
    const before = requests.get(name);
    if (before === undefined) requests.set(name, [operation]);
    else before.push(operation);
  }
  return requests;
}

/** Every key that some request has named. */
function keysOf(history: readonly Operation[]): ReadonlySet<string> {
  const keys = new Set<string>();
  for (const { request } of history) {
    if (request.kind === "read") keys.add(request.key);
    if (request.kind !== "propose") continue;
    for (const command of request.commands) {
      if ("key" in command) keys.add(command.key);
      if (command.kind === "txn")
        for (const { key } of [...command.checks, ...command.commands]) keys.add(key);
    }
  }
  return keys;
}

/** A page is a read of each key in its range, also of those that it does not have: PROPOSAL 61b. */
function readsOfList(operation: Operation, keys: ReadonlySet<string>): checker.Operation[] {
  const { request, response, client, startMs, endMs, skipsCounters = false } = operation;
  if (request.kind !== "list" || response.kind !== "listed") return [];
  const { entries, next } = response.page;
  const found = new Map<string, KeyState>(entries.map(({ key, ...state }) => [key, state]));
  const isCovered = (key: string) =>
    key.startsWith(request.prefix) &&
    (request.after === null || key > request.after) &&
    (next === null || key <= next);
  const isChecked = (key: string) =>
    !skipsCounters || !found.has(key) || parseCounter(found.get(key)?.value ?? null) === null;
  return [...keys]
    .filter((key) => isCovered(key) && isChecked(key))
    .map((key) => {
      const state = found.get(key);
      const result =
        state === undefined
          ? { value: null }
          : { value: text(state.value), version: state.version };
      const times = { startNs: nanoseconds(startMs), endNs: nanoseconds(endMs ?? startMs) };
      return { client, status: "ok", ...times, op: "get", key, result: { ok: true, ...result } };
    });
}

/**
 * The operation lasts from its first attempt to its first response. Without a response, its outcome
 * is inferred from storage.
 */
function operationOf(
  attempts: Request,
  request: Exclude<Operation["request"], { kind: "list" }>,
  inferred: Outcome,
): checker.Operation {
  const [first] = attempts;
  const done = attempts
    .filter(({ response }) => response.kind === "done" || response.kind === "read")
    .sort((a, b) => (a.endMs ?? 0) - (b.endMs ?? 0))[0];
  const refused = attempts.every(({ response }) => response.kind === "refused");
  const base = {
    client: first.client,
    status:
      done !== undefined
        ? "ok"
        : refused || inferred.kind === "never"
          ? "fail"
          : inferred.kind === "by"
            ? "happened"
            : "info",
    startNs: nanoseconds(first.startMs),
    endNs: nanoseconds(done?.endMs ?? (inferred.kind === "by" ? inferred.atMs : first.startMs)),
    ...(inferred.kind === "by" ? { likely: inferred.place } : {}),
  } as const;
  if (request.kind === "read") {
    const state = done?.response.kind === "read" ? done.response.state : null;
    return {
      ...base,
      op: "get",
      key: request.key,
      result:
        state === null ? null : { ok: true, value: text(state.value), version: state.version },
    };
  }
  const outcome = done?.response.kind === "done" ? done.response.outcome : null;
  const results = outcome?.kind === "results" ? outcome.results.map(resultOf) : [];
  return {
    ...base,
    op: "proposal",
    args: { commands: request.commands.map(commandOf) },
    result: outcome === null ? null : { ok: true, results },
  };
}

function describeRequest(request: Operation["request"]): string {
  return request.kind !== "propose"
    ? `${request.kind} ${"key" in request ? request.key : request.prefix}`
    : JSON.stringify(request.commands.map(commandOf), (_key, inner) =>
        typeof inner === "bigint" ? `${inner}` : inner,
      );
}

function nanoseconds(ms: number): number {
  return Math.floor(ms * 1_000_000);
}

function describe(outcome: EntryOutcome): string {
  return JSON.stringify(outcome.kind === "results" ? outcome.results.map(resultOf) : outcome.kind);
}

function text(bytes: Uint8Array | null): string | null {
  return bytes === null ? null : Buffer.from(bytes).toString("latin1");
}

function expectation(expect: Expectation): checker.Expectation {
  if (expect.kind === "version") return { expectVersion: expect.version };
  // The keys of a history never have a lease.
  if (expect.kind === "permanent") return { expectNoneOf: [] };
  return expect.kind === "oneOf"
    ? { expectOneOf: expect.values.map(text) }
    : { expectNoneOf: expect.values.map(text) };
}

function commandOf(command: Command): checker.Command {
  if (command.kind !== "txn") return simpleOf(command);
  return {
    kind: "txn",
    checks: command.checks.map(({ key, expect }: Check) => ({ key, ...expectation(expect) })),
    commands: command.commands.map(simpleOf),
  };
}

function simpleOf(command: Exclude<Command, { kind: "txn" }>): checker.SimpleCommand {
  switch (command.kind) {
    case "set":
      return { kind: "set", key: command.key, value: text(command.value) };
    case "checkAndSet":
      return {
        kind: "checkAndSet",
        key: command.key,
        newValue: text(command.newValue),
        ...expectation(command.expect),
      };
    case "add":
    case "delete":
    case "get":
      return command;
    case "addWithin":
      return {
        kind: "add",
        key: command.key,
        delta: command.delta,
        within: [command.min, command.max],
      };
    case "attach":
    case "grantLease":
    case "renewLease":
    case "endLease":
    case "releaseLease":
    case "deleteLeased":
    case "closeBucket":
    case "above":
    case "forget":
      throw new Error(`no client of a history sends ${command.kind}`);
    default:
      return unreachable(command);
  }
}

function resultOf(result: CommandResult): checker.Result {
  switch (result.kind) {
    case "written":
      return { ok: true, version: result.version };
    case "value":
      return { ok: true, value: text(result.value), version: result.version };
    case "added":
      return { ok: true };
    case "txn":
      return { ok: true, results: result.results.map(resultOf) };
    case "expectedValueDoesNotMatch":
      return {
        ok: false,
        error: result.kind,
        current: text(result.current),
        version: result.version,
      };
    case "checkFailed":
      return {
        ok: false,
        error: result.kind,
        failed: result.failed,
        current: text(result.current),
        version: result.version,
      };
    default:
      return { ok: false, error: result.kind };
  }
}
