/** Reads an export of Epoxy, Consul or etcd, and finds out whether it is complete. */
import { SplitNameSearch } from "../../admin/bulk/split-name.ts";
import { EntryDecoder, STALE_EXPORT } from "../../admin/formats/entries.ts";
import { jsonValuesOf } from "../../admin/formats/json-values.ts";
import { repeatedKeysWarning } from "../../admin/formats/repeated-keys.ts";
import { toWire } from "../../epoxy-client/src/core/bytes.ts";
import { exhaustedHeapMib } from "../../epoxy-client/src/core/heap.ts";
import {
  type Entry,
  type EntryFormat,
  type Fields,
  withoutPrefix,
  withPrefix,
} from "../../lib/input/entry-formats.ts";
import { InputError } from "../../lib/input/input-error.ts";
import { NotJsonAtAll } from "../../lib/input/json.ts";
import { uncompressed } from "../../lib/input/uncompressed.ts";
import { whyUnreadable } from "../../lib/input/unreadable.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { parseKeyArgument } from "../context.ts";
import { CommandError, exit, UsageError } from "../exit.ts";
import type { Source } from "../input-file.ts";
import { beyondHeap, binaryName, createKeySet, type KeySet } from "./key-set.ts";
import { splitNameProblems } from "./wrong-names.ts";

export type ExportOptions = {
  readonly format?: EntryFormat;
  readonly allowIncomplete?: boolean;
  readonly strict?: boolean;
  readonly strictSource?: boolean;
  readonly prefix?: string;
  readonly stripPrefix?: string;
  readonly prune?: boolean;
  readonly base64?: boolean;
};

const HOW_TO_EXPORT =
  ". Import the output of `epoxy export`, `consul kv export` or `etcdctl get -w json`";
const UNVERIFIABLE =
  "The file cannot prove that it is complete and not stale, because it has no trailer. Write it with epoxy export, or as one JSON array.";
const MAY_BE_TRUNCATED =
  "--prune cannot tell whether a pipe has delivered all entries, unless they end with the trailer of epoxy export, or are one JSON array or one response of etcd. Save them to a file, and import it if their writer has succeeded";
const UNTERMINATED =
  "its last line has no newline, as after an export that failed, so --prune could delete the keys that are missing. Export it again, or add the newline if it is complete";
const EMPTY =
  "The input has no keys. Check that the export succeeded, and that its prefix and credentials are right.";
const DOUBLED =
  "Every key of the file begins with --prefix already, so it is doubled. To keep the names, also give it as --strip-prefix, or leave it out.";
const CLOSING_BRACE = 0x7d;

export async function readExport(source: Source, options: ExportOptions): Promise<KeySet> {
  const keys = createKeySet();
  let repeated = 0;
  for await (const entries of readExportEntries(source, options, keys))
    for (const { key, value, isLeased, ttlMs, expiresAtMs } of entries) {
      const name = binaryName(key);
      const isRepeated = keys.values.has(name);
      // As in a streamed import, an entry that is left out supersedes no other.
      if (isLeased && isRepeated) continue;
      repeated += Number(isRepeated);
      keys.set(name, toWire(value), isLeased, { ttlMs, expiresAtMs });
    }
  if (repeated > 0) keys.warnings.push(repeatedKeysWarning(repeated));
  return keys;
}

function checkMemory(neededBytes: number): string | null {
  const heapMib = exhaustedHeapMib({ heldBytes: () => 0, neededBytes });
  return heapMib === null ? null : beyondHeap(heapMib);
}

/**
 * Adds to the warnings and problems at the end of the file.
 * @param nowMs two readings with the same time leave out the same expired keys
 * @throws UsageError, CommandError
 */
export async function* readExportEntries(
  { name, isPipe, read }: Source,
  options: ExportOptions,
  { warnings, problems }: Pick<KeySet, "warnings" | "problems">,
  nowMs = Date.now(),
): AsyncGenerator<readonly Entry[]> {
  const prefix = toWire(parseKeyArgument(options.prefix ?? "", options));
  const stripPrefix = options.stripPrefix && toWire(parseKeyArgument(options.stripPrefix, options));
  const names = new SplitNameSearch(stripPrefix ?? "");
  const decoder = new EntryDecoder({
    limits: fixedLimits,
    format: options.format,
    allowIncomplete: options.allowIncomplete,
    mustBeComplete: options.prune || options.strictSource,
    nowMs,
    prefix,
    stripPrefix,
    onStrip: (key) => names.add(key),
  });
  let count = 0;
  let isEmpty = true;
  const doubled = withPrefix(prefix, prefix);
  // Unknown until there is a key to write.
  let isDoubled = options.prefix === undefined || stripPrefix !== undefined ? false : undefined;
  let isDelimited = true;
  let lastByte: number | undefined;
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for await (const chunk of uncompressed(read())) {
      lastByte = chunk.at(-1) ?? lastByte;
      yield chunk;
    }
  }
  try {
    for await (const values of jsonValuesOf(chunks(), undefined, checkMemory)) {
      const entries = values.flatMap((value) => decoder.decode(value));
      isEmpty &&= entries.length === 0;
      for (const { key, isLeased } of entries)
        if (isDoubled !== false && !isLeased) isDoubled = withoutPrefix(doubled, key) !== null;
      yield entries;
      count += values.length;
      isDelimited &&=
        count <= 1 &&
        values.every(({ json }) => Array.isArray(json) || "header" in (json as Fields));
    }
    warnings.push(...decoder.finish());
    problems.push(...splitNameProblems("--strip-prefix", names));
    if (isDoubled) problems.push({ code: "doubledPrefix", message: DOUBLED });
    const { isComplete, isStale } = decoder.frames;
    if (isStale && options.prune)
      throw new InputError(`--prune could delete newer keys. ${STALE_EXPORT}`);
    if (isStale) problems.push({ code: "stale", message: STALE_EXPORT });
    // An export that fails in a pipeline may leave an empty input.
    if (isEmpty && (!isComplete || options.strict))
      problems.push({ code: "empty", message: EMPTY });
    if (isComplete) return;
    // Plain JSON lines have no trailer, so a writer that fails between two lines leaves a valid
    // input.
    if (options.prune && isPipe && !isDelimited) throw new InputError(MAY_BE_TRUNCATED);
    if (options.prune && !isDelimited && lastByte === CLOSING_BRACE)
      throw new InputError(UNTERMINATED);
    if ((options.prune || options.strictSource) && !isDelimited)
      problems.push({ code: "unverifiable", message: UNVERIFIABLE });
  } catch (error) {
    if (error instanceof InputError)
      throw new UsageError(
        `${name}: ${error.message}${error instanceof NotJsonAtAll ? HOW_TO_EXPORT : ""}`,
      );
    throw new CommandError(`${name} cannot be read: ${whyUnreadable(error)}`, exit.error, {
      cause: error,
    });
  }
}
