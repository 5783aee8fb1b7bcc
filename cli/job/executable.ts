/** Predicts whether a program can be started. */
import { accessSync, closeSync, constants, openSync, readSync, statSync } from "node:fs";
import { delimiter, join } from "node:path";

/** Linux reads no more of a script's first line. */
const HEAD_BYTES = 256;

/** The file that the system would run, or undefined. */
export function findExecutable(program: string, path = "/usr/bin:/bin"): string | undefined {
  const candidates = program.includes("/")
    ? [program]
    : path.split(delimiter).map((folder) => join(folder, program));
  return candidates.find(isExecutable);
}

/** Whether this is a script whose `#!` line names no executable file. */
export function lacksInterpreter(file: string): boolean {
  const [, interpreter] = /^#![ \t]*([^ \t\n]+)/.exec(headOf(file)) ?? [];
  return interpreter !== undefined && !isExecutable(interpreter);
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

/** Empty for a program that may be run but not read. */
function headOf(file: string): string {
  let fd: number | undefined;
  try {
    fd = openSync(file, "r");
    const head = Buffer.alloc(HEAD_BYTES);
    return head.toString("utf8", 0, readSync(fd, head));
  } catch {
    return "";
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}
