import { bucketName, bucketOf, footprints, hoursOf } from "../../protocol/conflict.ts";
import { instanceName } from "../../protocol/ids.ts";
import type { InstanceId, Value } from "../../protocol/types.ts";
import type { Context } from "../core/context.ts";
import type { RecordRef } from "../ports.ts";

/**
 * The records that a transaction reads to register this value under this id, and those that the
 * value's execution reads. Loaded together, they cost one wait.
 */
export function touchedBy(id: InstanceId, value: Value): RecordRef[] {
  const refs: RecordRef[] = [{ kind: "instance", id: instanceName(id) }];
  if (value !== "nop")
    for (const footprint of footprints(value).keys()) refs.push({ kind: "index", id: footprint });
  return touchedByExecuting(value, refs);
}

/** Appends the records that the execution of this value reads and changes to `refs`. */
export function touchedByExecuting(value: Value | null, refs: RecordRef[] = []): RecordRef[] {
  if (value === null || value === "nop") return refs;
  for (const { commands, idempotency } of value.entries) {
    for (const command of commands) {
      if (command.kind === "closeBucket")
        refs.push({ kind: "bucket", id: bucketName(command.hour, command.bucket) });
      else if (command.kind === "txn")
        for (const part of [...command.checks, ...command.commands]) {
          refs.push({ kind: "value", id: part.key });
          if ("lease" in part) refs.push({ kind: "lease", id: part.lease });
        }
      else if ("key" in command) refs.push({ kind: "value", id: command.key });
    }
    for (const command of commands)
      if ("lease" in command) refs.push({ kind: "lease", id: command.lease });
    if (idempotency !== null) refs.push({ kind: "idempotency", id: idempotency.key });
  }
  for (const hour of hoursOf(value.entries))
    refs.push({ kind: "bucket", id: bucketName(hour, bucketOf(value.entries)) });
  return refs;
}

/**
 * The fraction of a transaction's limits that these records use. At 1 or more, the transaction is
 * full.
 */
export function shareOf(refs: readonly RecordRef[], { limits, shedder }: Context): number {
  const values = refs.reduce((count, { kind }) => count + Number(kind === "value"), 0);
  return Math.max(refs.length / limits.transactionRecordsMax, values / shedder.valuesMax());
}
