import type { Client } from "../../epoxy-client/src/client.ts";
import { toWire } from "../../epoxy-client/src/core/bytes.ts";
import { RequestError } from "../../epoxy-client/src/core/errors.ts";
import { quantity } from "../../lib/input/quantity.ts";
import { parseKeyArgument, withClient } from "../context.ts";
import { CommandError, type ExitCode, exit, exitCodeOf, UsageError } from "../exit.ts";
import { printable } from "../import/diff.ts";
import { io } from "../io.ts";
import { createJsonList } from "../json-list.ts";
import { absence, drained, json, line, note, showKey } from "../output.ts";
import { checkPrefix, type SplitNameOptions } from "../split-name.ts";
import { conditions } from "./put.ts";

type Options = SplitNameOptions & {
  readonly prefix?: boolean;
  readonly dryRun?: boolean;
  readonly ifExists?: boolean;
  readonly ifVersion?: string;
  readonly idempotencyKey?: string;
  readonly base64?: boolean;
};

export const del = withClient<Options>(async ({ client, options, json: asJson }, [text = ""]) => {
  const key = parseKeyArgument(text, options);
  if (options.prefix === true) return deletePrefix(client, key, options, asJson);
  if (options.dryRun === true)
    throw new UsageError("--dry-run needs --prefix. To see one key, use epoxy get");
  const given = conditions(options);
  // With an idempotency key, the response may be that of an earlier call, when the key still
  // existed.
  const absentAt =
    asJson || options.idempotencyKey !== undefined ? null : await absentVersion(client, key);
  const response = await client.delete(key, given);
  if (asJson) json(response);
  else line(`ok, version ${response.version}, instance ${response.instance}`);
  // Deleting an absent key does not change its version, and no version is used twice.
  if (response.version === absentAt || (!asJson && response.version === 0))
    note(`nothing was deleted: ${absence(key)}`);
  return exit.done;
});

async function deletePrefix(
  client: Client,
  prefix: string | Uint8Array,
  options: Options,
  asJson: boolean,
): Promise<ExitCode> {
  if (
    options.ifExists === true ||
    options.ifVersion !== undefined ||
    options.idempotencyKey !== undefined
  )
    throw new UsageError("--prefix takes no condition and no idempotency key");
  if (prefix.length === 0)
    throw new UsageError("give the first characters of the keys to delete, at least one");
  await checkPrefix(client, toWire(prefix), options);
  if (options.dryRun === true) return previewPrefix(client, prefix, options, asJson);
  const progress = (deleted: number) => {
    if (io().stderr.isTTY) note(`${quantity(deleted, "key")} deleted`);
  };
  let skipped = 0;
  const deleted = await client
    .deletePrefix(prefix, { progress, onSkipped: (count) => (skipped += count) })
    .catch((error: unknown) => {
      // A later page was rejected, so a rerun would fail too. This is a plain error, without the
      // exit code that suggests a retry.
      const isRejected =
        error instanceof RequestError &&
        exitCodeOf(error.cause) === exit.error &&
        error.outcome === "unknown";
      throw isRejected ? new CommandError(error.message, exit.error, { cause: error }) : error;
    });
  if (skipped > 0)
    note(
      `Not deleted: ${skipped} of the keys, which other clients wrote meanwhile. Run the command again to delete them.`,
    );
  if (asJson) json(skipped > 0 ? { deleted, skipped } : { deleted });
  else line(`ok, ${quantity(deleted, "key")} deleted`);
  return exit.done;
}

async function previewPrefix(
  client: Client,
  prefix: string | Uint8Array,
  options: Options,
  asJson: boolean,
): Promise<ExitCode> {
  const list = createJsonList("changes");
  let deleted = 0;
  for await (const entry of client.listAll({ prefix, read: "linearizable", keysOnly: true })) {
    if (asJson) await list.add([{ action: "delete", ...entry }]);
    else line(`delete ${printable(showKey(entry.key, options))}`);
    await drained();
    deleted++;
  }
  if (asJson) list.end({ deleted, dryRun: true });
  else line(`${quantity(deleted, "key")} would be deleted`);
  return exit.done;
}

/** The version of an absent key. null: the key exists, or that is not known. */
async function absentVersion(client: Client, key: string | Uint8Array): Promise<number | null> {
  try {
    await client.get(key, { read: "local", mustExist: true });
    return null;
  } catch (error) {
    // If no datacenter responds, the delete would fail too.
    if (!(error instanceof RequestError) || error.status === null) throw error;
    const { version } = error.details;
    return error.code === "notFound" && typeof version === "number" ? version : null;
  }
}
