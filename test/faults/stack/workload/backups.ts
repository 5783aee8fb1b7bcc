/**
 * Backups that are taken during the faults, and the check of a cluster that was restored from one.
 */

import type { Client } from "../../../../epoxy-client/src/client.ts";
import { fromWire } from "../../../../epoxy-client/src/core/bytes.ts";
import { createBackupParser } from "../../../../server/backup/read.ts";
import type { Stack } from "../stack.ts";
import type { States } from "./states.ts";
import { type Actor, attempt, insist, listing } from "./work.ts";

/**
 * Writes two keys in one transaction, and takes backups. Each must be a consistent snapshot, with
 * every write that was acknowledged before it, at any datacenter.
 */
export function backups(keep: (backup: Uint8Array) => void, states: States): Actor {
  return async (work) => {
    const { stack, prefix } = work;
    const client = work.client();
    const pair = [`${prefix}left`, `${prefix}right`];
    let count = 0;
    let writes = 0;
    const acknowledged: string[] = [];
    const take = async (from: Client) => {
      const written = `${prefix}write/${writes++}`;
      if ((await attempt(work.client().put(written, "before"))).status === "ok")
        acknowledged.push(written);
      const writing = attempt(
        from.txn({
          checks: [],
          commands: pair.map((key) => ({ kind: "set", key, value: `${count}` })),
        }),
      );
      const { bytes } = await from.raw("/v1/backup").finally(() => writing);
      const values = contentsOf(bytes);
      const missing = acknowledged.filter((key) => !values.has(key));
      if (missing.length > 0)
        stack.violation(`a backup lacks the acknowledged write of ${missing[0]}`);
      if (new Set(pair.map((key) => values.get(key))).size > 1)
        stack.violation("a backup has half of a transaction");
      states.check("a backup", values);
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

/**
 * The restored cluster has exactly the values of the backup. Keys with leases are left out: they
 * expire.
 */
export async function checkRestored(
  stack: Stack,
  client: Client,
  backup: Uint8Array,
): Promise<void> {
  const expected = contentsOf(backup);
  const stored = await listing(stack, client, "");
  for (const key of new Set([...expected.keys(), ...stored.keys()])) {
    const found = stored.get(key);
    const value = found && Buffer.from(fromWire(found.value)).toString("latin1");
    if (found?.lease === undefined && value !== expected.get(key))
      stack.violation(
        `after a restore ${key} is ${value?.slice(0, 40)}, and in the backup ${expected.get(key)?.slice(0, 40)}`,
      );
  }
}

/** @throws EpoxyError if the backup is corrupt or truncated */
function contentsOf(backup: Uint8Array): ReadonlyMap<string, string> {
  const reader = createBackupParser("the backup");
  const values = new Map<string, string>();
  for (const [key, { value, lease }] of reader.take(backup)) {
    if (value === null || lease !== undefined || key === "") values.delete(key);
    else values.set(key, Buffer.from(value).toString("latin1"));
  }
  reader.end();
  return values;
}
