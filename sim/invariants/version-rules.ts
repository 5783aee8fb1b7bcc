/**
 * I23: a key's version is never reused, even after its tombstone was purged (spec/TOMBSTONES.md).
 */
import { keyFootprint } from "../../protocol/conflict.ts";
import { instanceName } from "../../protocol/ids.ts";
import type { Change, CommandResult, Key } from "../../protocol/types.ts";
import type { Operation } from "../history.ts";
import { violate, type World } from "../world.ts";
import { broken, footprintsOf, type Ledger, type Mirror } from "./ledger.ts";

/**
 * Reads one executed change of a replica. Adds commute, so a version may stand for different adds
 * at two replicas.
 */
export function checkVersions(ledger: Ledger, mirror: Mirror, { instance, writes }: Change): void {
  const { value } = ledger.decided.get(instance) ?? { value: "nop" as const };
  const touched = value === "nop" ? null : footprintsOf(ledger, instance, value);
  for (const write of writes) {
    if (write.kind !== "value") continue;
    if (write.record === null) {
      ledger.world.coverage.count("tombstone", "purged");
      continue;
    }
    const key = write.id;
    const { version } = write.record;
    const top = mirror.versions.get(key) ?? 0;
    if (version <= top)
      broken(
        ledger,
        mirror,
        "I23",
        `${instanceName(instance)} gives ${JSON.stringify(key)} version ${version} after ${top}`,
        [instance],
      );
    mirror.versions.set(key, version);
    if (touched?.get(keyFootprint(key as Key)) !== "write") continue;
    const name = `${version} ${key}`;
    const first = ledger.versions.get(name) ?? instance;
    ledger.versions.set(name, first);
    if (first !== instance)
      broken(
        ledger,
        mirror,
        "I23",
        `version ${version} of ${JSON.stringify(key)} is of two instances`,
        [first, instance],
      );
  }
}

type Observed = {
  readonly key: Key;
  readonly version: number;
  readonly isNew: boolean;
  readonly operation: Operation;
};

/**
 * Checks the clients' view. After a response with some version, a later write gets a higher one,
 * and a later read no lower one, except 0.
 */
export function verifyVersions(world: World, history: readonly Operation[]): void {
  const byKey = new Map<Key, Observed[]>();
  for (const operation of history)
    for (const observed of observedIn(operation))
      byKey.set(observed.key, [...(byKey.get(observed.key) ?? []), observed]);
  for (const [key, all] of byKey) {
    const begun = [...all].sort((a, b) => a.operation.startMs - b.operation.startMs);
    const ended = [...all].sort((a, b) => (a.operation.endMs ?? 0) - (b.operation.endMs ?? 0));
    let highest: Observed | null = null;
    let next = 0;
    for (const observed of begun) {
      for (; (ended[next]?.operation.endMs ?? Infinity) < observed.operation.startMs; next++)
        if (highest === null || (ended[next] as Observed).version > highest.version)
          highest = ended[next] as Observed;
      if (highest === null || observed.version > highest.version) continue;
      if (!observed.isNew && (observed.version === 0 || observed.version === highest.version))
        continue;
      const a = highest.operation.number;
      const b = observed.operation.number;
      violate(
        world,
        "I23",
        `${key}: #${a} got version ${highest.version}, and #${b}, which began later, ${observed.version}`,
        [],
      );
    }
  }
}

function observedIn(operation: Operation): Observed[] {
  const { request, response } = operation;
  if (request.kind === "read" && response.kind === "read")
    return [{ key: request.key, version: response.state.version, isNew: false, operation }];
  if (request.kind !== "propose" || response.kind !== "done" || response.outcome.kind !== "results")
    return [];
  // A retry gets the response of the first attempt, whose version may be old.
  if (request.idempotencyKey !== null) return [];
  const { results } = response.outcome;
  const observed = (command: object, result: CommandResult | undefined): Observed[] => {
    if (!("key" in command) || result === undefined || !("version" in result)) return [];
    const isDelete =
      "kind" in command &&
      (command.kind === "delete" || ("value" in command && command.value === null));
    const isNew =
      result.kind === "written" &&
      !isDelete &&
      !("newValue" in command && command.newValue === null);
    return [{ key: command.key as Key, version: result.version, isNew, operation }];
  };
  return request.commands.flatMap((command, i) => {
    const result = results[i];
    if (command.kind !== "txn") return observed(command, result);
    return result?.kind === "txn"
      ? command.commands.flatMap((inner, at) => observed(inner, result.results[at]))
      : [];
  });
}
