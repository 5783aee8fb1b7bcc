/** What an import writes. */
import type { Entry, EntryFormat } from "../../../lib/input/entry-formats.ts";

/** After decompression. The tab holds all entries in memory. */
export const IMPORT_BYTES_MAX: number = 32 * 1024 * 1024;
export const ALLOW_INCOMPLETE = "Accept an incomplete export";
export const STRIP_PREFIX = "Prefix to remove";
export const ALLOW_STALE = "Accept a stale export";

export type ImportOptions = {
  readonly format: EntryFormat | undefined;
  readonly allowIncomplete: boolean;
  readonly allowStale: boolean;
  /** It is removed from every key before `prefix` is added. */
  readonly stripPrefix: string;
  readonly prefix: string;
};
/** `entries` has each key once, and no key with a lease. `warnings`: what cannot be kept. */
export type ImportPlan = {
  readonly entries: readonly Entry[];
  readonly warnings: readonly string[];
};
