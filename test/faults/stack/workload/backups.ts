/** Backups that are taken during the faults, and the check of a cluster that was restored from one. */
import { fromWire } from "../../../../epoxy-client/src/bytes.ts";
import type { Client } from "../../../../epoxy-client/src/client.ts";
import { createReader } from "../../../../server/backup/read.ts";
import type { Stack } from "../stack.ts";
import { type Actor, attempt, insist, listing } from "./work.ts";

/** Writes two keys in one transaction, and takes backups. Each must be a consistent snapshot. */
export function backups(keep: (backup: Uint8Array) => void): Actor {
  return async (work) => {
    const { stack, prefix } = work;
    const client = work.client();
    const pair = [`${prefix}left`, `${prefix}right`];
    let count = 0;
    const take = async (from: Client) => {
      const writing = attempt(from.txn({ checks: [], commands: pair.map((key) => ({ kind: "set", key, value: `${count}` })) }));
      const { bytes } = await from.raw("/v1/backup").finally(() => writing);
      const values = valuesOf(bytes);
      if (new Set(pair.map((key) => values.get(key))).size > 1) stack.violation("a backup has half of a transaction");
      stack.count("backup");
      count++;
      keep(bytes);
    };
    while (await work.rest(8_000)) await attempt(take(client));
    return async (healed) => {
      if (count === 0) await insist(stack, () => take(healed));
    };
  };
}

/** The restored cluster has exactly the values of the backup. Keys with leases are left out: they expire. */
export async function checkRestored(stack: Stack, client: Client, backup: Uint8Array): Promise<void> {
  const expected = valuesOf(backup);
  const stored = await listing(stack, client, "");
  for (const key of new Set([...expected.keys(), ...stored.keys()])) {
    const found = stored.get(key);
    const value = found && Buffer.from(fromWire(found.value)).toString("latin1");
    if (found?.lease === undefined && value !== expected.get(key))
      stack.violation(`after a restore ${key} is ${value?.slice(0, 40)}, and in the backup ${expected.get(key)?.slice(0, 40)}`);
  }
}

/** @throws EpoxyError if the backup is corrupt or truncated */
function valuesOf(backup: Uint8Array): ReadonlyMap<string, string> {
  const reader = createReader("the backup");
  const values = new Map<string, string>();
  for (const [key, { value, lease }] of reader.take(backup)) {
    if (value === null || lease !== undefined || key === "") values.delete(key);
    else values.set(key, Buffer.from(value).toString("latin1"));
  }
  reader.end();
  return values;
}
