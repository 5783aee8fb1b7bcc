/** Indexes the possible writers of each value, to check weak reads and to explain violations. */
import type { Placed } from "./components.ts";
import { commandsOf, type Operation, type Result, type Value } from "./history.ts";
import { counterOf } from "./space.ts";

type Writers = {
  readonly begun: Map<Value, Operation["startNs"]>;
  readonly failed: Set<Value>;
  adds: boolean;
};

export class Sightings {
  private readonly byKey = new Map<string, Writers>();

  constructor(operations: readonly Placed[]) {
    for (const { operation } of operations) this.addWriter(operation);
  }

  private addWriter(operation: Operation): void {
    for (const outer of commandsOf(operation)) {
      for (const command of outer.kind === "txn" ? outer.commands : [outer]) {
        if (command.kind === "get" || command.kind === "delete") continue;
        const writers = this.writersOf(command.key);
        if (command.kind === "add") {
          writers.adds ||= operation.status !== "fail";
          continue;
        }
        const value = command.kind === "set" ? command.value : command.newValue;
        const begun = writers.begun.get(value);
        if (operation.status === "fail") writers.failed.add(value);
        else if (begun === undefined || operation.startNs < begun)
          writers.begun.set(value, operation.startNs);
      }
    }
  }

  private writersOf(key: string): Writers {
    const known = this.byKey.get(key);
    if (known !== undefined) return known;
    const writers: Writers = { begun: new Map(), failed: new Set(), adds: false };
    this.byKey.set(key, writers);
    return writers;
  }

  /**
   * Why a response at that time cannot have had this value, or null if some operation may have
   * written it.
   */
  whyImpossible(
    key: string,
    value: Value,
    initial: Value,
    endNs: Operation["endNs"],
  ): string | null {
    if (value === null || value === initial) return null;
    const writers = this.writersOf(key);
    if (writers.adds && counterOf(value) !== null) return null;
    const begun = writers.begun.get(value);
    if (begun === undefined) {
      return writers.failed.has(value)
        ? "its only write was reported as failed (aborted read)"
        : "no request ever wrote it (invented or torn)";
    }
    return endNs !== undefined && endNs !== null && begun > endNs
      ? "it was seen before its write began"
      : null;
  }
}

/** The existing values that the response revealed. */
export function seenIn({
  op,
  status,
  result,
  ...operation
}: Operation): { readonly key: string; readonly value: Value }[] {
  if (status !== "ok" || !("key" in operation)) return [];
  const reported: Result = result ?? {};
  const value =
    op === "get" || op === "getLocal" || op === "getOptimistic"
      ? reported.value
      : (reported.current ?? reported.previous);
  return value === undefined ? [] : [{ key: operation.key, value }];
}
