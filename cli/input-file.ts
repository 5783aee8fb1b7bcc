/**
 * A FILE on the command line that is read twice, because nothing is written before all of it was
 * checked.
 */

import { createReadStream } from "node:fs";
import type { FileHandle } from "node:fs/promises";
import { tmpdir } from "node:os";
import type { Readable } from "node:stream";
import { whyUnreadable } from "../lib/input/unreadable.ts";
import { CommandError } from "./exit.ts";
import { standardInput } from "./io.ts";
import { inputName } from "./output.ts";
import { type Place, resolvePlace } from "./output-file.ts";
import { openTemporaryFile } from "./temporary-file.ts";

/** `read` begins at the start of the file each time. */
export type Source = {
  readonly name: string;
  readonly isPipe: boolean;
  read(): Readable;
  close(): Promise<void>;
};

/** @param file a path, or `-` for standard input. @throws CommandError */
export async function openSource(file: string): Promise<Source> {
  const place = await resolvePlace(file, 0);
  if (place.kind === "file")
    return {
      name: file,
      isPipe: false,
      read: () => createReadStream(file),
      close: async () => undefined,
    };
  const name = inputName(file);
  const copy = await copyOf(name, place);
  return {
    name,
    isPipe: true,
    read: () => copy.createReadStream({ start: 0, autoClose: false }),
    close: () => copy.close(),
  };
}

/** Copies a pipe or device to a temporary file. */
async function copyOf(name: string, place: Exclude<Place, { kind: "file" }>): Promise<FileHandle> {
  const copy = await openTemporaryFile();
  try {
    for await (const chunk of streamOf(place)) await copy.appendFile(chunk as Uint8Array);
    return copy;
  } catch (error) {
    await copy.close();
    const { syscall } = error as NodeJS.ErrnoException;
    const where =
      syscall === "write" ? `a copy of ${name} in ${tmpdir()} (TMPDIR names another folder)` : name;
    throw new CommandError(`${where}: ${whyUnreadable(error)}`);
  }
}

function streamOf(place: Exclude<Place, { kind: "file" }>): Readable {
  if (place.kind === "stream") return createReadStream(place.path);
  return place.fd === 0 ? standardInput() : createReadStream("", { fd: place.fd });
}
