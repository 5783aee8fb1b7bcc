/** The destinations of `epoxy backup`: a file that is replaced atomically, or a stream. */

import { randomBytes } from "node:crypto";
import { createReadStream, createWriteStream, rmSync } from "node:fs";
import { readdir, rename, rm, stat } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import type { Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import {
  type Backup,
  checkBackup,
  createBackupParser,
  readBackupHead,
} from "../../server/backup/read.ts";
import type { Head } from "../../server/backup/write.ts";
import { CommandError, exit } from "../exit.ts";
import { io } from "../io.ts";
import { keepStdoutForBytes, note } from "../output.ts";
import type { Place } from "../output-file.ts";

/** A partial file that has not changed for this long belongs to a run that was killed. */
const ABANDONED_MS = 12 * 3_600_000;
/**
 * Of a new file: only its owner may read all keys and values. A file that is replaced keeps its
 * mode.
 */
const MODE_OF_NEW = 0o600;
const STOP_SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/** The destination of a backup. */
export type Target = {
  /** Writes all bytes and checks them. @param from the name of the source, for messages */
  keep(chunks: AsyncIterable<Uint8Array>, from: string): Promise<Backup>;
  /** Whether a failed attempt has left nothing behind, so that another one can start. */
  isClean(): boolean;
  /** A sentence about what was not checked, for the user. */
  readonly proviso: string;
};

/**
 * Writes to a file beside the target, reads it back, and renames it. So only a complete backup
 * replaces an older one.
 */
export function fileTarget({ path, mode }: Extract<Place, { kind: "file" }>): Target {
  // Runs may overlap, so each has its own partial file.
  const part = `${path}.${randomBytes(4).toString("hex")}.part`;
  const onSignal = (signal: NodeJS.Signals) => {
    rmSync(part, { force: true });
    process.kill(process.pid, signal);
  };
  return {
    proviso: "",
    isClean: () => true,
    async keep(chunks, from) {
      for (const signal of STOP_SIGNALS) process.once(signal, onSignal);
      try {
        // Best effort, since the folder may be writable but not readable.
        await removeAbandoned(path).catch(() => {});
        const before = await readBackupHead(path);
        await pipeline(chunks, createWriteStream(part, { flush: true, mode: mode ?? MODE_OF_NEW }));
        const found = await checkBackup({
          name: `what ${from} sent`,
          read: () => createReadStream(part),
        });
        if (await mayReplace(path, found.head, before)) await rename(part, path);
        return found;
      } finally {
        await rm(part, { force: true });
        for (const signal of STOP_SIGNALS) process.off(signal, onSignal);
      }
    },
  };
}

async function removeAbandoned(path: string): Promise<void> {
  const folder = dirname(path);
  const file = basename(path);
  for (const name of await readdir(folder)) {
    if (!name.startsWith(file) || !/^(\.[0-9a-f]{8})?\.part$/.test(name.slice(file.length)))
      continue;
    const part = join(folder, name);
    if (Date.now() - (await stat(part)).mtimeMs > ABANDONED_MS) await rm(part, { force: true });
  }
}

/**
 * @param before the header that the file had when the download began
 * @throws CommandError if the file is a backup that may be the only copy of its data
 */
async function mayReplace(path: string, head: Head, before: Head | null): Promise<boolean> {
  const current = await readBackupHead(path);
  if (current === null) return true;
  // The older file may have the only copy of the lost records.
  if (head.incomplete === true)
    throw new CommandError(
      `${path} is a backup already, which an incomplete one never replaces: choose another file`,
      exit.conditionNotMet,
    );
  if (current.clusterId !== head.clusterId)
    throw new CommandError(
      `${path} is a backup of another cluster (${current.clusterId}, not ${head.clusterId}), so it was kept: move it, or choose another file`,
      exit.conditionNotMet,
    );
  const isOvertaken =
    current.takenAt !== before?.takenAt && current.takenAt > head.takenAt && current.stale !== true;
  if (isOvertaken)
    note(`Another run has written a newer backup to ${path} meanwhile, which is kept.`);
  return !isOvertaken;
}

/** Pipes and most devices cannot be read back, so each chunk is checked before it is written. */
export function streamTarget(place: Exclude<Place, { kind: "file" }>): Target {
  keepStdoutForBytes();
  let hasBytes = false;
  return {
    proviso: ". Every byte was checked before it was written, but could not be read back",
    isClean: () => !hasBytes,
    async keep(chunks, from) {
      const reader = createBackupParser(`what ${from} sent`);
      async function* checked() {
        for await (const chunk of chunks) {
          reader.take(chunk);
          hasBytes = true;
          yield chunk;
        }
      }
      const isStdout = place.kind === "descriptor" && place.fd === 1;
      await pipeline(checked, isStdout ? io().stdout : opened(place), { end: !isStdout });
      if (isStdout) await new Promise((resolve) => io().stdout.write("", resolve));
      return reader.end();
    },
  };
}

function opened(place: Exclude<Place, { kind: "file" }>): Writable {
  return place.kind === "stream"
    ? createWriteStream(place.path)
    : createWriteStream("", { fd: place.fd });
}
