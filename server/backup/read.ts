/**
 * Reads the files of write.ts. `checkBackup` checks every byte of a file before any of it is used.
 */
import { createHash } from "node:crypto";
import { createReadStream } from "node:fs";
import { inUtf8 } from "../../lib/input/decode.ts";
import { uncompressed } from "../../lib/input/uncompressed.ts";
import { whyUnreadable } from "../../lib/input/unreadable.ts";
import type { BackupEntry } from "../../proposals/backup/take.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { VERSIONS_OF_A_RESTORE } from "../../protocol/members.ts";
import { TOKEN_BASE_MAX } from "../../protocol/tokens.ts";
import type { LeaseId } from "../../protocol/types.ts";
import { keyFromJson, pooledValueFromJson } from "../http/json.ts";
import { type End, type EntryLine, type FloorLine, FORMAT, type Head } from "./write.ts";

const HEAD_BYTES_MAX = 4_096;

/** `keys` is the number of keys without those that were created while the backup was taken. */
export type Backup = {
  readonly head: Head;
  readonly keys: number;
  /**
   * An upper bound on the versions of all purged tombstones. null: the cluster does not purge
   * tombstones.
   */
  readonly floor: number | null;
};
/** A file's path, or a stream that can be read several times, with its name for messages. */
export type Source =
  string | { readonly name: string; readonly read: () => AsyncIterable<Uint8Array> };

/**
 * Verifies the whole backup without keeping it in memory.
 *
 * @throws EpoxyError badRequest if the file is corrupt or is not a backup
 */
export async function checkBackup(source: Source): Promise<Backup> {
  const { batches, end } = openBackup(source);
  for await (const _ of batches);
  return end();
}

/**
 * The header of a backup file, without verifying the rest. null if the file cannot be read or is
 * not a backup.
 */
export async function readBackupHead(file: string): Promise<Head | null> {
  try {
    let start = Buffer.alloc(0);
    for await (const chunk of inUtf8(uncompressed(createReadStream(file)))) {
      start = Buffer.concat([start, chunk]);
      if (start.length >= HEAD_BYTES_MAX || start.includes("\n")) break;
    }
    const [line = ""] = new TextDecoder().decode(start).split("\n");
    return headOf(file, JSON.parse(line));
  } catch {
    return null;
  }
}

/**
 * Yields all entries. A key may have several, and the last one wins. Corruption may show only at
 * the end, so call `checkBackup` first.
 *
 * @throws EpoxyError badRequest if the file is corrupt or is not a backup
 */
export async function* readBackupEntries(source: Source): AsyncGenerator<BackupEntry, Backup> {
  const { batches, end } = openBackup(source);
  for await (const entries of batches) yield* entries;
  return end();
}

/** Each chunk gives one batch, since awaiting an entry costs more than parsing it. */
function openBackup(source: Source): {
  readonly batches: AsyncIterable<readonly BackupEntry[]>;
  end(): Backup;
} {
  const { name, read } =
    typeof source === "string" ? { name: source, read: () => createReadStream(source) } : source;
  const { take, end } = createBackupParser(name);
  async function* batches(): AsyncGenerator<readonly BackupEntry[]> {
    try {
      for await (const chunk of inUtf8(uncompressed(read()))) yield take(chunk);
    } catch (error) {
      if (error instanceof EpoxyError) throw error;
      throw new EpoxyError("badRequest", `${name}: ${whyUnreadable(error)}`);
    }
  }
  return { batches: batches(), end };
}

/**
 * An incremental parser, for streams that can be read only once. `take` consumes a chunk and
 * returns the entries that it completes. `end` verifies the whole file. Both throw EpoxyError
 * badRequest.
 */
export function createBackupParser(name: string): {
  take(chunk: Uint8Array): readonly BackupEntry[];
  end(): Backup;
} {
  const hash = createHash("sha256");
  const decoder = new TextDecoder();
  let rest = "";
  /** The lines of a chunk are hashed together, because each `update` has a high fixed cost. */
  let unhashed = "";
  let head = null as Head | null;
  let end = null as End["end"] | null;
  let floor: number | null = null;
  let entries = 0;
  let number = 0;
  function takeLine(line: string): BackupEntry | null {
    number++;
    if (end !== null && line.trim() === "") return null;
    if (end !== null) throw corrupt(name, `something follows its end, in line ${number}`);
    const parsed = parse(name, line, number);
    if ("end" in parsed && number > 1) {
      end = (parsed as End).end;
      return null;
    }
    // git or an editor may have converted the line ends to CRLF.
    unhashed += `${line.trimEnd()}\n`;
    if (number === 1) {
      head = headOf(name, parsed as Head);
      return null;
    }
    if ("floor" in parsed) {
      floor = (parsed as FloorLine).floor;
      return null;
    }
    entries++;
    return entryOf(name, parsed as EntryLine, number);
  }
  return {
    take(chunk) {
      // Not `readline`: from Node 24 on it also ends lines at U+2028, which JSON strings may
      // contain.
      const lines = decoder.decode(chunk, { stream: true }).split("\n");
      // `rest` is not searched again, which would take quadratic time for a long line.
      lines[0] = `${rest}${lines[0]}`;
      rest = lines.pop() ?? "";
      const taken = lines.map(takeLine).filter((entry) => entry !== null);
      hash.update(unhashed);
      unhashed = "";
      return taken;
    },
    end() {
      const last = rest + decoder.decode();
      if (last !== "") takeLine(last);
      if (head === null) throw corrupt(name, "it is empty");
      if (end === null) throw corrupt(name, "its end is missing: it was truncated");
      if (end.entries !== entries || end.sha256 !== hash.update(unhashed).digest("hex"))
        throw corrupt(name, "its checksum does not fit");
      if (head.epoxyBackup === FORMAT && !Number.isSafeInteger(floor))
        throw corrupt(name, "its floor is missing");
      return { head, keys: end.keys, floor };
    },
  };
}

function entryOf(
  file: string,
  { key, value, version, lease }: EntryLine,
  number: number,
): BackupEntry {
  if (!Number.isSafeInteger(version) || version < 0)
    throw corrupt(file, `line ${number} has no version`);
  const where = `line ${number}`;
  const state = { value: value === null ? null : pooledValueFromJson(value, where), version };
  if (lease === undefined) return [keyFromJson(key, where), state, 0];
  if (!/^[0-9a-f]{32}$/.test(lease.id) || !Number.isSafeInteger(lease.ttlMs))
    throw corrupt(file, `line ${number} has no lease`);
  return [keyFromJson(key, where), { ...state, lease: lease.id as LeaseId }, lease.ttlMs];
}

function parse(file: string, line: string, number: number): object {
  try {
    const parsed: unknown = JSON.parse(line);
    if (typeof parsed === "object" && parsed !== null) return parsed;
  } catch {
    // The error is thrown below.
  }
  if (number === 1)
    throw new EpoxyError(
      "badRequest",
      `${file} is not a backup of Epoxy in UTF-8 or gzip: if it is one, decompress or convert it first`,
    );
  throw corrupt(file, `line ${number} is not a JSON object`);
}

function headOf(file: string, head: Head): Head {
  if (typeof head.epoxyBackup !== "number")
    throw new EpoxyError("badRequest", `${file} is not a backup of Epoxy`);
  if (head.epoxyBackup > FORMAT)
    throw new EpoxyError(
      "badRequest",
      `${file} has format ${head.epoxyBackup}, and this version reads formats up to ${FORMAT}`,
    );
  const { restores = 0, tokenBase = 0 } = head;
  const isInRange = (count: number, unit: number): boolean =>
    Number.isInteger(count) && count >= 0 && count * unit <= TOKEN_BASE_MAX;
  if (!isInRange(restores, VERSIONS_OF_A_RESTORE) || !isInRange(tokenBase, 1))
    throw corrupt(file, `its base of fencing tokens is not an integer from 0 to ${TOKEN_BASE_MAX}`);
  return head;
}

function corrupt(file: string, why: string): EpoxyError {
  return new EpoxyError("badRequest", `${file} is corrupt, so nothing of it is used: ${why}`);
}
