/** `epoxy history` and `epoxy rollback`. */
import { fromWire } from "../../epoxy-client/src/core/bytes.ts";
import { NothingHappened } from "../../epoxy-client/src/core/errors.ts";
import {
  describeReach,
  type HistoryEntry,
  type HistoryOptions,
  type KeyHistory,
  readHistory,
} from "../../epoxy-client/src/history/history.ts";
import { type RollbackResponse, rollBack } from "../../epoxy-client/src/history/rollback.ts";
import { integer, parseKeyArgument, withClient } from "../context.ts";
import { exit } from "../exit.ts";
import { createJsonList } from "../json-list.ts";
import { json, line, note, quote, type Row, showStored, table } from "../output.ts";
import { printValue } from "./get.ts";

type Options = Pick<HistoryOptions, "read"> & {
  readonly [Name in "limit" | "version" | "to" | "ifVersion"]?: string;
} & {
  readonly [Name in "base64" | "permanent" | "leased"]?: boolean;
};

const LIMIT_MAX = 10_000;
/** By the reason of a refusal, or else by its code. */
const REMEDIES: Readonly<Record<string, string>> = {
  version:
    "`epoxy history` lists the kept versions. Another datacenter or a backup may have older ones",
  leased: "If it is not a lock, give --leased",
  permanent: "To write it without a lease, give --permanent",
  preconditionFailed: "The key has changed: check `epoxy history` before you try again",
};

export const history = withClient<Options>(
  async ({ client, options, json: isJson }, [text = ""]) => {
    const limit =
      options.limit === undefined
        ? undefined
        : integer("--limit", options.limit, { min: 1, max: LIMIT_MAX });
    const version =
      options.version === undefined ? undefined : versionOf("--version", options.version, 1);
    const preview = !isJson && version === undefined;
    const found = await readHistory(client, parseKeyArgument(text, options), {
      limit,
      version,
      preview,
      read: options.read,
    });
    const { versions, ...rest } = found;
    const value = versions[0]?.value ?? null;
    if (isJson) {
      // All values together may exceed the longest string.
      const output = createJsonList("versions");
      for (const each of versions) await output.add([each]);
      output.end(rest);
    } else if (version === undefined || versions.length === 0) {
      if (versions.length > 0)
        line(table(["version", "time", "origin", "change", "value"], versions.map(rowOf)));
      note(
        `${endOf(found, version)} This datacenter's change stream ${describeReach(found.reachMs)}.`,
      );
    } else if (value === null) note(`Version ${version} of ${quote(found.key)} is a deletion.`);
    else printValue(value);
    return (version === undefined ? versions.length > 0 : value !== null)
      ? exit.done
      : exit.conditionNotMet;
  },
);

function rowOf({ version, atMs, isHourOnly, origin, value, valueBytes, lease }: HistoryEntry): Row {
  const time = atMs === null ? "-" : new Date(atMs).toISOString();
  const start = [version, isHourOnly ? time.replace(/:.*/, "Z") : time, origin ?? "-"];
  if (value === null) return [...start, "delete", ""];
  // A terminal shortens the text too, and would report the length of the preview as that of the
  // value.
  const shown = showStored(value);
  const isWhole = fromWire(value).length === valueBytes;
  return [
    ...start,
    lease ? "put with lease" : "put",
    isWhole ? shown : `${shown.replace(/… \(\d+ characters\)/, "")}… (${valueBytes} bytes)`,
  ];
}

function endOf({ key, versions, more }: KeyHistory, wanted: number | undefined): string {
  const oldest = versions.at(-1)?.version;
  if (oldest === undefined)
    return `No version ${wanted === undefined ? "" : `${wanted} `}of ${quote(key)} was found.`;
  if (more) return "Older versions may be kept: raise --limit to see them.";
  return oldest === 1 ? "The history is complete." : `No version before ${oldest} is kept.`;
}

export const rollback = withClient<Options>(
  async ({ client, options, json: isJson }, [text = ""]) => {
    const to = versionOf("--to", options.to ?? "", 1);
    const { ifVersion, permanent, leased } = options;
    const condition =
      ifVersion === undefined ? {} : { ifVersion: versionOf("--if-version", ifVersion, 0) };
    const result = await rollBack(client, parseKeyArgument(text, options), to, {
      ...condition,
      permanent,
      leased,
    }).catch((error: unknown) => {
      if (!(error instanceof NothingHappened)) throw error;
      const remedy = remedyOf(error);
      throw remedy === undefined
        ? error
        : new NothingHappened({ ...error, message: `${error.message}. ${remedy}` });
    });
    if (isJson) json(result);
    else line(describe(result, to));
    if (result.lease !== null)
      note(
        `Warning: ${quote(result.key)} will expire with its lease. To keep the key, roll back with --to ${result.version} --permanent.`,
      );
    return exit.done;
  },
);

function remedyOf({
  code,
  details: { reason, newestVersion },
}: NothingHappened): string | undefined {
  if (code !== "rollbackRefused") return REMEDIES[code];
  if (newestVersion === undefined) return REMEDIES[String(reason)];
  if (newestVersion === 0)
    return "Check the key's name. If it was deleted and its tombstone purged, a backup may have its value";
  return "Choose one of the versions that `epoxy history` lists";
}

function describe(
  { version, previousVersion, deleted, lease }: RollbackResponse,
  to: number,
): string {
  const start = version === previousVersion ? "unchanged" : "ok";
  if (deleted) return `${start}, version ${version}: the key is deleted, as in version ${to}`;
  return `${start}, version ${version}: the key has the value of version ${to}, and ${lease === null ? "is permanent" : `keeps the lease ${lease}`}`;
}

function versionOf(option: string, text: string, min: number): number {
  return integer(option, text, { min, max: Number.MAX_SAFE_INTEGER });
}
