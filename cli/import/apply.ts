/**
 * Writes the plan of an import. Each command is conditional on the version that was read, so it
 * destroys no write, lock or lease that the plan has not seen, however late it is executed.
 */

import { inParallel } from "../../admin/formats/import-writes.ts";
import type { Client } from "../../epoxy-client/src/client.ts";
import { fromWire, toShortWire, type WireBytes } from "../../epoxy-client/src/core/bytes.ts";
import { NothingHappened } from "../../epoxy-client/src/core/errors.ts";
import type { SimpleCommandJson, TxnJson } from "../../epoxy-client/src/core/types.ts";
import { ttlAt } from "../../lib/input/entry-formats.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { CommandError, exit } from "../exit.ts";
import { quote } from "../output.ts";
import { printable } from "./diff.ts";
import { keyNamed } from "./key-set.ts";
import type { Step } from "./plan.ts";

type Check = TxnJson["checks"][number];
/**
 * `bytes`: the size of its commands and their holders' checks in JSON. `storedBytes`: the size of
 * the values that they replace or delete.
 */
export type Batch = { readonly steps: Step[]; bytes: number; storedBytes: number };

/** The body of a request has at most 4 MiB, including the JSON around the commands. */
const BATCH_BYTES_MAX = 4 * 2 ** 20 - 1_024;
/**
 * A replica records the old values of a change only within `codecBytesMax`. The margin is for the
 * framing, and for other writes that are executed together with it.
 */
const UNDOABLE_BYTES_MAX = fixedLimits.codecBytesMax - 4 * 2 ** 20;
/**
 * Replicas load the stored values of a transaction at once, which delays other writes. Only
 * atomicity justifies loading more.
 */
const SPLIT_STORED_BYTES_MAX = 16 * 2 ** 20;

function isWrite({ action }: Step): boolean {
  return action === "create" || action === "update";
}

/** Only a `put` can grant a key's own lease, so these are written outside of the batches. */
export function writesWithTtl(plan: readonly Step[]): readonly Step[] {
  return plan.filter((step) => isWrite(step) && step.ttlMs !== undefined);
}

/**
 * The changes in one transaction if they fit, and otherwise in several, with the deletes after all
 * writes.
 *
 * @param split gives up atomicity if one transaction could not be undone
 */
export function batchesOf(plan: readonly Step[], split = false): readonly Batch[] {
  const writes = plan.filter((step) => isWrite(step) && step.ttlMs === undefined);
  const changes = [...writes, ...plan.filter(({ action }) => action === "delete")];
  if (changes.length <= fixedLimits.commandsMax) {
    const batches = pack(changes, Number.POSITIVE_INFINITY);
    if (batches.length === 1 && (!split || batches.every(isUndoable))) return batches;
  }
  return pack(changes, SPLIT_STORED_BYTES_MAX);
}

export function isUndoable({ bytes, storedBytes }: Omit<Batch, "steps">): boolean {
  return bytes + storedBytes <= UNDOABLE_BYTES_MAX;
}

function pack(changes: readonly Step[], storedBytesMax: number): Batch[] {
  const batches: Batch[] = [];
  for (const [at, step] of changes.entries()) {
    const { holderCheck } = step;
    const bytes = sizeOf(commandOf(step)) + (holderCheck === undefined ? 0 : sizeOf(holderCheck));
    // The holders' checks must leave room for that of the next batch.
    const stepsMax = fixedLimits.commandsMax - Number(holderCheck !== undefined);
    // If the batch ends with this step, it must have room to check the next one.
    const next = changes[at + 1];
    const reserved = next === undefined ? 0 : sizeOf(checkOf(next));
    const last = batches.at(-1);
    if (
      last !== undefined &&
      last.steps.length < stepsMax &&
      last.bytes + bytes + reserved <= BATCH_BYTES_MAX &&
      last.storedBytes + step.storedBytes <= storedBytesMax
    ) {
      last.steps.push(step);
      last.bytes += bytes;
      last.storedBytes += step.storedBytes;
    } else batches.push({ steps: [step], bytes, storedBytes: step.storedBytes });
  }
  return batches;
}

/**
 * Sends each transaction after the previous one has succeeded, so nothing is deleted unless all
 * writes are known to be applied.
 *
 * Replicas agree only on the order of conflicting commands. So each transaction also checks the
 * first key that the next one writes, and no replica executes a delete before the writes, even
 * after a failover or in a second run.
 *
 * @param onProgress called with the number of changes that are applied so far
 * @returns the steps that were left out, because their TTL ran out before their turn
 * @throws CommandError if a key has changed since it was read, RequestError
 */
export async function applyPlan(
  client: Pick<Client, "txn" | "put">,
  plan: readonly Step[],
  batches: readonly Batch[] = batchesOf(plan),
  onProgress?: (applied: number) => void,
): Promise<ReadonlySet<Step>> {
  const same = equalKeysWithin(
    plan,
    batches.length === 1 ? UNDOABLE_BYTES_MAX : SPLIT_STORED_BYTES_MAX,
  );
  let applied = 0;
  let changed: WireBytes | undefined;
  const expired = new Set<Step>();
  await inParallel(writesWithTtl(plan), async (step) => {
    const { name, value = "", version } = step;
    const ttlMs = ttlAt(step, Date.now());
    if (ttlMs === null) expired.add(step);
    if (ttlMs === null || changed !== undefined) return;
    try {
      await client.put(keyNamed(name), value, { ifVersion: version, ttlMs });
      applied++;
      onProgress?.(applied);
    } catch (error) {
      if (!(error instanceof NothingHappened && error.code === "preconditionFailed")) throw error;
      changed = keyNamed(name);
    }
  });
  if (changed !== undefined) throw conflict(changed, applied);
  for (const [at, { steps, bytes }] of batches.entries()) {
    const next = batches[at + 1]?.steps.slice(0, 1) ?? [];
    // Checks of the equal keys prevent write skew between two imports. Those of its own keys only
    // make a failure name its key.
    const holders = steps.flatMap(({ holderCheck }) => holderCheck ?? []);
    const others = checksWithin([...next, ...same, ...steps], BATCH_BYTES_MAX - bytes);
    const checks = [...holders, ...others].slice(0, fixedLimits.commandsMax);
    const [result] = (await client.txn({ checks, commands: steps.map(commandOf) })).results;
    if (result?.ok !== true) {
      const key = result?.error === "checkFailed" ? checks[result.failed]?.key : undefined;
      throw conflict(key, applied);
    }
    applied += steps.length;
    onProgress?.(applied);
  }
  return expired;
}

function conflict(key: WireBytes | undefined, applied: number): CommandError {
  const effect = applied === 0 ? "nothing was written" : "the import stopped";
  return new CommandError(
    `${key === undefined ? "a key" : printable(quote(key))} changed after it was read, so ${effect}. Review the difference with --dry-run, and run the import again`,
    exit.conditionNotMet,
  );
}

/** A check loads the stored value, so the largest values are left out. */
function equalKeysWithin(plan: readonly Step[], storedBytesMax: number): Step[] {
  const same = plan.filter(({ action }) => action === "same").slice(0, fixedLimits.commandsMax);
  let bytes = 0;
  const fits = ({ storedBytes }: Step): boolean => {
    bytes += storedBytes;
    return bytes <= storedBytesMax;
  };
  return same.sort((a, b) => a.storedBytes - b.storedBytes).filter(fits);
}

function checksWithin(steps: readonly Step[], bytesMax: number): Check[] {
  let bytes = 0;
  const fits = (check: Check): boolean => {
    bytes += sizeOf(check);
    return bytes <= bytesMax;
  };
  return steps.slice(0, fixedLimits.commandsMax).map(checkOf).filter(fits);
}

function checkOf({ name, version }: Step): Check {
  return {
    key: keyNamed(name),
    ...(version === null ? { expectOneOf: [null] } : { expectVersion: version }),
  };
}

function commandOf(step: Step): SimpleCommandJson {
  return {
    kind: "checkAndSet",
    ...checkOf(step),
    newValue: step.value === undefined ? null : toShortWire(fromWire(step.value)),
  };
}

function sizeOf(element: object): number {
  return Buffer.byteLength(`${JSON.stringify(element)},`);
}
