/**
 * A brute-force reference for the checker: it runs every order of a small history through the
 * shipped state machine.
 */

import { defaultLimits as limits } from "../../protocol/limits.ts";
import { overlay } from "../../protocol/overlay.ts";
import { applyEntries } from "../../protocol/state-machine.ts";
import type {
  Bytes,
  Command,
  CommandResult,
  Expectation,
  InstanceId,
  Key,
  KeyState,
  SimpleCommand,
} from "../../protocol/types.ts";
import {
  commandsOf,
  type Operation,
  type Command as RecordedCommand,
  type Expectation as RecordedExpectation,
  type SimpleCommand as RecordedSimple,
  type Result,
  type Value,
} from "../../sim/checker/history.ts";

export type StoreState = ReadonlyMap<string, KeyState>;

const bytes = (value: Value): Bytes | null =>
  value === null ? null : new TextEncoder().encode(value);
const text = (value: Bytes | null): Value =>
  value === null ? null : new TextDecoder().decode(value);

/** The store's result for an operation, and its state afterwards. */
export function runOperation(
  state: StoreState,
  operation: Operation,
): { readonly state: StoreState; readonly result: Result } {
  const after = new Map(state);
  const commands = commandsOf(operation).map(toCommand);
  const view = {
    get: (kind: string, id: string) => (kind === "value" ? (after.get(id) ?? null) : null),
  };
  const written = overlay(view as never);
  const [outcome] = applyEntries(
    written,
    1 as InstanceId,
    [{ commands, idempotency: null }],
    limits,
  );
  for (const write of written.writes)
    if (write.kind === "value") after.set(write.id, write.record as KeyState);
  if (outcome?.kind !== "results") throw new Error("an entry without idempotency key has results");
  const results = outcome.results.map(toResult);
  return {
    state: after,
    result: operation.op === "proposal" ? { results } : (results[0] as Result),
  };
}

/**
 * Linearizability by its definition: some order of all completed and some unknown operations agrees
 * with the responses and real time.
 */
export function hasOrder(
  history: readonly Operation[],
  { versions = false }: { readonly versions?: boolean } = {},
): boolean {
  const ops = history.filter(({ status }) => status !== "fail");
  const isOpen = ({ status }: Operation) => status === "info";
  const search = (state: StoreState, left: readonly Operation[]): boolean => {
    if (left.every(isOpen)) return true;
    return left.some((op) => {
      if (
        left.some(
          (other) =>
            other !== op && !isOpen(other) && (other.endNs as number) < (op.startNs as number),
        )
      )
        return false;
      const after = runOperation(state, op);
      if (!isOpen(op) && !agrees(op.result ?? {}, after.result, versions)) return false;
      return search(
        after.state,
        left.filter((other) => other !== op),
      );
    });
  };
  return search(new Map(), ops);
}

/** Whether every recorded field matches the store's result. */
function agrees(recorded: Result, actual: Result, versions: boolean): boolean {
  return Object.entries(recorded).every(([field, value]) => {
    if (field === "results") {
      const results = value as readonly Result[];
      return (
        actual.results?.length === results.length &&
        results.every((each, i) => agrees(each, actual.results?.[i] ?? {}, versions))
      );
    }
    return (field === "version" && !versions) || value === actual[field as keyof Result];
  });
}

function toCommand(command: RecordedCommand): Command {
  if (command.kind !== "txn") return toSimple(command);
  const checks = (command.checks ?? []).map((check) => ({
    key: check.key as Key,
    expect: toExpectation(check),
  }));
  return { kind: "txn", checks, commands: command.commands.map(toSimple) };
}

function toSimple(command: RecordedSimple): SimpleCommand {
  const key = command.key as Key;
  switch (command.kind) {
    case "set":
      return { kind: "set", key, value: bytes(command.value) };
    case "checkAndSet":
      return {
        kind: "checkAndSet",
        key,
        expect: toExpectation(command),
        newValue: bytes(command.newValue),
      };
    case "add": {
      const delta = BigInt(command.delta);
      if (command.within === undefined) return { kind: "add", key, delta };
      return {
        kind: "addWithin",
        key,
        delta,
        min: BigInt(command.within[0]),
        max: BigInt(command.within[1]),
      };
    }
    default:
      return { kind: command.kind, key };
  }
}

function toExpectation(expect: RecordedExpectation): Expectation {
  if ("expectVersion" in expect) return { kind: "version", version: expect.expectVersion };
  if ("expectOneOf" in expect) return { kind: "oneOf", values: expect.expectOneOf.map(bytes) };
  return { kind: "listed", isListed: false, values: expect.expectNoneOf.map(bytes), versions: [] };
}

function toResult(result: CommandResult): Result {
  switch (result.kind) {
    case "written":
      return { ok: true, version: result.version };
    case "value":
      return { ok: true, value: text(result.value), version: result.version };
    case "added":
      return { ok: true };
    case "txn":
      return { ok: true, results: result.results.map(toResult) };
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
