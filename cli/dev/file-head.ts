import { closeSync, existsSync, openSync, readSync } from "node:fs";

const headBytes = 64 * 1024;

/**
 * The beginning of a file of any size, with one character for each byte. It is empty if the file
 * does not exist.
 */
export function headOf(path: string): string {
  if (!existsSync(path)) return "";
  const file = openSync(path, "r");
  try {
    const bytes = Buffer.alloc(headBytes);
    return bytes.toString("latin1", 0, readSync(file, bytes));
  } finally {
    closeSync(file);
  }
}
