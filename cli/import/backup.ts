/** Takes one prefix from a backup. The whole file is streamed and verified, and only that prefix is kept in memory. */

import { toWire } from "../../epoxy-client/src/core/bytes.ts";
import { isConsulRecord } from "../../input/consul-entries.ts";
import { InputError } from "../../input/input-error.ts";
import { quantity } from "../../input/quantity.ts";
import { uncompressed } from "../../input/uncompressed.ts";
import { whyUnreadable } from "../../input/unreadable.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { createReader } from "../../server/backup/read.ts";
import { CommandError, exit, UsageError } from "../exit.ts";
import type { Source } from "../input-file.ts";
import { createKeySet, type KeySet, type Name, warnOfJoinedNames } from "./key-set.ts";

/** @param prefix is put before each key. @throws UsageError, CommandError */
export async function readBackup({ name, read }: Source, only: Name, prefix: Name): Promise<KeySet> {
  const keys = createKeySet();
  const reader = createReader(name);
  try {
    for await (const chunk of uncompressed(read()))
      for (const [key, { value, lease }] of reader.take(chunk))
        if (key.startsWith(only)) keys.set(prefix + key, value && toWire(value), lease !== undefined || isConsulRecord(key));
    const { stale, takenAt } = reader.end().head;
    if (stale === true) keys.warnings.push(`This backup is marked as stale, and may lack writes from long before ${takenAt}.`);
  } catch (error) {
    if (error instanceof EpoxyError || error instanceof UsageError) throw new UsageError(error.message);
    if (error instanceof InputError) throw new UsageError(`${name}: ${error.message}`);
    throw new CommandError(`${name} cannot be read: ${whyUnreadable(error)}`, exit.error, { cause: error });
  }
  for (const { length } of keys.values.keys())
    if (length > fixedLimits.keyBytesMax)
      throw new UsageError(`a key would have ${length} bytes, and a key has at most ${fixedLimits.keyBytesMax}: give a shorter --prefix`);
  if (keys.leased.size > 0)
    keys.warnings.push(
      `${quantity(keys.leased.size, "key")} with a lease or of the Consul gateway left out: such keys are written by their owners.`,
    );
  if (prefix !== "" && only.startsWith(prefix))
    keys.warnings.push("The keys begin with --prefix already, so it is doubled. To restore them under their own names, leave it out.");
  warnOfJoinedNames(keys, prefix);
  return keys;
}
