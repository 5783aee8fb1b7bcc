/**
 * Takes one prefix from a backup. The whole file is streamed and verified, and only that prefix is
 * kept in memory.
 */

import { SplitNameSearch } from "../../admin/bulk/split-name.ts";
import type { Client } from "../../epoxy-client/src/client.ts";
import { queryOf, toWire } from "../../epoxy-client/src/core/bytes.ts";
import { clusterIdOf } from "../../epoxy-client/src/transport/cluster-id.ts";
import { isConsulRecord } from "../../lib/input/consul-entries.ts";
import { inUtf8 } from "../../lib/input/decode.ts";
import { InputError } from "../../lib/input/input-error.ts";
import { quantity } from "../../lib/input/quantity.ts";
import { uncompressed } from "../../lib/input/uncompressed.ts";
import { whyUnreadable } from "../../lib/input/unreadable.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { createBackupParser } from "../../server/backup/read.ts";
import type { Head } from "../../server/backup/write.ts";
import { CommandError, exit, UsageError } from "../exit.ts";
import type { Source } from "../input-file.ts";
import { printable } from "./diff.ts";
import { createKeySet, type KeySet, keyNamed, type Name, warnOfJoinedNames } from "./key-set.ts";
import { splitNameProblems } from "./wrong-names.ts";

/** @param prefix is put before each key. @throws UsageError, CommandError, RequestError */
export async function readBackup(
  client: Client,
  { name, read }: Source,
  only: Name,
  prefix: Name,
): Promise<KeySet> {
  const keys = createKeySet();
  const reader = createBackupParser(name);
  let head: Head;
  try {
    for await (const chunk of inUtf8(uncompressed(read())))
      for (const [key, { value, lease }] of reader.take(chunk))
        if (key.startsWith(only))
          keys.set(
            prefix + key,
            value && toWire(value),
            lease !== undefined || isConsulRecord(key),
          );
    head = reader.end().head;
  } catch (error) {
    if (error instanceof EpoxyError || error instanceof UsageError)
      throw new UsageError(error.message);
    if (error instanceof InputError) throw new UsageError(`${name}: ${error.message}`);
    throw new CommandError(`${name} cannot be read: ${whyUnreadable(error)}`, exit.error, {
      cause: error,
    });
  }
  for (const { length } of keys.values.keys())
    if (length > fixedLimits.keyBytesMax)
      throw new UsageError(
        `a key would have ${length} bytes, and a key has at most ${fixedLimits.keyBytesMax}: give a shorter --prefix`,
      );
  if (keys.leased.size > 0)
    keys.warnings.push(
      `${quantity(keys.leased.size, "key")} with a lease or of the Consul gateway left out: such keys are written by their owners.`,
    );
  if (keys.values.size + keys.leased.size === 0)
    keys.problems.push({
      code: "empty",
      message: "The backup has no keys with the prefix of --only.",
    });
  if (prefix !== "" && only.startsWith(prefix))
    keys.problems.push({
      code: "doubledPrefix",
      message:
        "The keys begin with --prefix already, so it is doubled. To restore them under their own names, leave it out.",
    });
  warnOfJoinedNames(keys, prefix);
  checkBoundary(keys, only, prefix);
  await checkOrigin(client, keys, head);
  return keys;
}

function checkBoundary({ values, problems }: KeySet, only: Name, prefix: Name): void {
  const names = new SplitNameSearch(keyNamed(only));
  for (const name of values.keys()) names.add(keyNamed(name.slice(prefix.length)));
  problems.push(...splitNameProblems("--only", names));
}

async function checkOrigin(
  client: Client,
  { values, warnings, problems }: KeySet,
  head: Head,
): Promise<void> {
  const { cluster, clusterId, takenAt, stale } = head;
  warnings.unshift(
    printable(
      `The backup is of the cluster "${cluster}" (${clusterId}), and was taken at ${takenAt}.`,
    ),
  );
  if (head.incomplete === true)
    problems.push({
      code: "stale",
      message:
        "This backup is marked as incomplete: if its datacenter had lost records, it lacks them.",
    });
  else if (stale === true)
    problems.push({
      code: "stale",
      message: `This backup is marked as stale, and may lack writes from long before ${takenAt}.`,
    });
  const [first] = values.keys();
  if (first === undefined) return;
  // Every response names its cluster, and every token that may import a key may list it.
  const destination = clusterIdOf(
    await client.raw(`/v1/kv?${queryOf({ prefix: keyNamed(first), limit: "1", read: "local" })}`),
  );
  if (destination === undefined || destination === clusterId) return;
  const message = `The backup is of another cluster than the destination (${destination}), or from before its restore. Check the file and --api.`;
  problems.push({ code: "otherCluster", message });
}
