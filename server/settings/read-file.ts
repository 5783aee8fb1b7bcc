/**
 * Reads the files that settings name. A pipe yields its content only once, so this process keeps it
 * for later reads.
 */
import { readFileSync, statSync } from "node:fs";

const kept = new Map<string, Uint8Array>();

export function readSettingsFile(path: string): Uint8Array {
  const known = kept.get(path);
  if (known !== undefined) return known;
  const bytes = readFileSync(path);
  if (statSync(path, { throwIfNoEntry: false })?.isFile() === false) kept.set(path, bytes);
  return bytes;
}

/** Whether the content of this path is fixed until the process ends. */
export function isKept(path: string): boolean {
  return kept.has(path);
}

/** Fixes the content of a path that only the parent process could read. */
export function keep(path: string, bytes: Uint8Array): void {
  kept.set(path, bytes);
}
