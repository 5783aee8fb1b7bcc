/**
 * Writes the plan of an import. Each command is conditional on the version that was read, so it destroys no write, lock or lease that the
 * plan has not seen, however late it is executed.
 */

import type { Client } from "../../epoxy-client/src/client.ts";
import { fromWire, toShortWire } from "../../epoxy-client/src/core/bytes.ts";
import type { SimpleCommandJson, TxnJson } from "../../epoxy-client/src/core/types.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { CommandError, exit } from "../exit.ts";
import { quote } from "../output.ts";
import { printable } from "./diff.ts";
import { keyNamed } from "./key-set.ts";
import type { Step } from "./plan.ts";

type Check = TxnJson["checks"][number];
/** `bytes`: the size of its commands in JSON. */
export type Batch = { readonly steps: Step[]; bytes: number };

/** The body of a request has at most 4 MiB, including the JSON around the commands. */
const BATCH_BYTES_MAX = 4 * 2 ** 20 - 1_024;

/** The changes in as few transactions as possible, with the deletes after all writes. */
export function batchesOf(plan: readonly Step[]): readonly Batch[] {
  const writes = plan.filter(({ action }) => action === "create" || action === "update");
  const batches: Batch[] = [];
  for (const step of [...writes, ...plan.filter(({ action }) => action === "delete")]) {
    const [last, bytes] = [batches.at(-1), sizeOf(commandOf(step))];
    if (last !== undefined && last.steps.length < fixedLimits.commandsMax && last.bytes + bytes <= BATCH_BYTES_MAX) {
      last.steps.push(step);
      last.bytes += bytes;
    } else batches.push({ steps: [step], bytes });
  }
  return batches;
}

/**
 * Sends each transaction after the previous one has succeeded, so nothing is deleted unless all writes are known to be applied.
 *
 * @param onProgress called with the number of changes that are applied so far
 * @throws CommandError if a key has changed since it was read, RequestError
 */
export async function applyPlan(
  client: Pick<Client, "txn">,
  plan: readonly Step[],
  batches: readonly Batch[] = batchesOf(plan),
  onProgress?: (applied: number) => void,
): Promise<void> {
  const same = plan.filter(({ action }) => action === "same").slice(0, fixedLimits.commandsMax);
  let applied = 0;
  for (const { steps, bytes } of batches) {
    // Checks of the equal keys prevent write skew between two imports. Those of the others only make a failure name its key.
    const checks = checksWithin([...same, ...steps], BATCH_BYTES_MAX - bytes);
    const [result] = (await client.txn({ checks, commands: steps.map(commandOf) })).results;
    if (result?.ok !== true) {
      const key = result?.error === "checkFailed" ? checks[result.failed]?.key : undefined;
      const effect = applied === 0 ? "nothing was written" : "the import stopped";
      throw new CommandError(
        `${key === undefined ? "a key" : printable(quote(key))} changed after it was read, so ${effect}. Review the difference with --dry-run, and run the import again`,
        exit.conditionNotMet,
      );
    }
    applied += steps.length;
    onProgress?.(applied);
  }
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
  return { key: keyNamed(name), ...(version === null ? { expectOneOf: [null] } : { expectVersion: version }) };
}

function commandOf(step: Step): SimpleCommandJson {
  return { kind: "checkAndSet", ...checkOf(step), newValue: step.value === undefined ? null : toShortWire(fromWire(step.value)) };
}

function sizeOf(element: object): number {
  return Buffer.byteLength(`${JSON.stringify(element)},`);
}
