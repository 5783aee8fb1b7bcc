import { existsSync, readFileSync } from "node:fs";

/**
 * A file's text, or "" if it is missing. Each process polls 50 times a second, so an existence
 * check is cheaper than an exception.
 */
export function textOf(file) {
  try {
    return existsSync(file) ? readFileSync(file, "utf8") : "";
  } catch {
    return ""; // The file was deleted after the check.
  }
}
