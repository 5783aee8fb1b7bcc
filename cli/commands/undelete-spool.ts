/**
 * The spool of `epoxy undelete`: one file for each batch. Values may be secrets, so only the user
 * can access their folder.
 */
import { createHash, randomUUID } from "node:crypto";
import {
  closeSync,
  fsyncSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmdirSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, isAbsolute, join } from "node:path";
import type { DeletedKey } from "../../admin/bulk/undelete.ts";
import type { Spool } from "../../admin/bulk/undelete-all.ts";
import { InputError } from "../../lib/input/input-error.ts";
import { whyUnreadable } from "../../lib/input/unreadable.ts";
import { CommandError } from "../exit.ts";
import { io } from "../io.ts";

/** The id of a batch is the path of its file. Nothing is created before the first batch. */
export function openFileSpool(name: string, note: (text: string) => void): Spool {
  const folders = foldersOf(name);
  const writable = [...folders];
  let announced: string | null = null;
  return {
    async ids() {
      const paths = folders
        .filter(isPrivate)
        .flatMap((folder) => readdirSync(folder).map((file) => join(folder, file)));
      // A run that left a partial file had not begun to restore.
      for (const path of paths) if (path.endsWith(".part")) remove(path);
      const ids = paths.filter((path) => path.endsWith(".json"));
      for (const folder of new Set(ids.map(dirname)))
        note(`Resuming an interrupted undelete from ${folder}.`);
      return ids;
    },
    async add(batch) {
      for (const folder of [...writable]) {
        try {
          const path = writeDurably(folder, JSON.stringify(batch));
          if (announced !== folder)
            note(
              `The values are kept in ${folder}, unencrypted, until they are restored. After an interruption, run the command again.`,
            );
          announced = folder;
          return path;
        } catch (error) {
          writable.shift();
          if (writable.length === 0)
            note(
              `Cannot write to ${folder}: ${whyUnreadable(error)}. The values are kept in memory, so an interruption may lose some. To avoid that, set XDG_STATE_HOME to a writable folder.`,
            );
        }
      }
      return null;
    },
    async read(path) {
      try {
        return JSON.parse(readFileSync(path, "utf8")) as DeletedKey[];
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
        // The message of a SyntaxError quotes the file.
        const why = error instanceof SyntaxError ? "it is corrupt" : whyUnreadable(error);
        throw new CommandError(
          `cannot read the values in ${path}: ${why}. Move the file away, and run the command again`,
        );
      }
    },
    remove: async (path) => remove(path),
  };
}

/**
 * The state folder survives a reboot. The temporary folder is for containers with a read-only root
 * file system.
 */
function foldersOf(name: string): string[] {
  const { XDG_STATE_HOME, HOME = "", TMPDIR } = io().env;
  const hash = createHash("sha256")
    .update(`${process.getuid?.()}/${name}`)
    .digest("hex")
    .slice(0, 32);
  const state = XDG_STATE_HOME || join(HOME, ".local", "state");
  return [
    ...(isAbsolute(state) ? [join(state, "epoxy", `undelete-${hash}`)] : []),
    join(TMPDIR || tmpdir(), `epoxy-undelete-${hash}`),
  ];
}

/**
 * The name is predictable, so another user may have created the folder, to read the values or to
 * supply others.
 */
function isPrivate(folder: string): boolean {
  try {
    const stats = lstatSync(folder);
    return stats.isDirectory() && stats.uid === process.getuid?.() && (stats.mode & 0o077) === 0;
  } catch {
    return false;
  }
}

function writeDurably(folder: string, text: string): string {
  const isNew = mkdirSync(folder, { recursive: true, mode: 0o700 }) !== undefined;
  if (!isPrivate(folder)) throw new InputError("other users have access to it");
  if (isNew) sync(dirname(folder));
  const path = join(folder, `${randomUUID()}.json`);
  const partial = `${path}.part`;
  try {
    writeFileSync(partial, text, { flag: "wx", mode: 0o600 });
    sync(partial);
    renameSync(partial, path);
    sync(folder);
    return path;
  } catch (error) {
    for (const each of [partial, path]) remove(each);
    throw error;
  }
}

function sync(path: string): void {
  const descriptor = openSync(path, "r");
  try {
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

function remove(path: string): void {
  rmSync(path, { force: true });
  try {
    rmdirSync(dirname(path));
  } catch {
    // The folder has other batches.
  }
}
