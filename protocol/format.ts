/**
 * Cluster formats (RECONFIGURE 18 to 21). Records, commands and voting rules that older builds do
 * not know start a new format, and are used only in epochs of that format or later.
 */
import type { ChainLink, Command, Expectation } from "./types.ts";

/**
 * The first format of every kind of command, every kind of expectation, and every feature that
 * format 1 lacks.
 */
export const FIRST_FORMAT = {
  // Commands
  set: 1,
  checkAndSet: 1,
  delete: 1,
  add: 1,
  get: 1,
  txn: 1,
  closeBucket: 1,
  attach: 2,
  grantLease: 2,
  renewLease: 2,
  endLease: 2,
  deleteLeased: 2,
  addWithin: 3,
  above: 5,
  forget: 5,
  releaseLease: 8,

  // Expectations
  oneOf: 1,
  version: 1,
  listed: 3,
  permanent: 8,

  // Features
  /** Changes can include previous values. */
  previousValues: 3,
  /**
   * Responses include the time, so that idempotency keys can name their hour. Older servers refuse
   * such keys (KEYS 12).
   */
  timeInResponses: 3,
  /** Redis keeps record names in small sets (names.lua). */
  smallNameSets: 4,
  /** Epochs may purge tombstones (spec/TOMBSTONES.md). */
  purging: 5,
  /** A Commit may have a hash in place of a payload that was sent before (PROPOSAL 25b). */
  shortCommit: 6,
  /** Changes include their time and the deleted values. */
  changeDetails: 7,
  /** TTLs of more than an hour. */
  longLeases: 7,
  /**
   * The log is truncated past a lagging member. Older builds never truncate, and need Temporal to
   * resync (spec/TRUNCATION.md).
   */
  boundedLog: 9,
  /** Redis indexes tombstones apart from the live keys. */
  tombstoneIndex: 9,
} as const satisfies Record<Command["kind"] | Expectation["kind"], number> & Record<string, number>;

/**
 * The formats that a process supports. They are passed in, so that the simulator and tests can
 * stand in for an older build.
 */
export type Formats = { readonly newest: number };

export const defaultFormats: Formats = Object.freeze({
  /**
   * The newest format that this build knows. A new cluster begins with it, and an older one moves
   * to it by `epoxy members upgrade`.
   */
  newest: Math.max(...Object.values(FIRST_FORMAT)),
});

/**
 * Added to the format of an epoch that purges tombstones, so that a build without purging refuses
 * its link.
 */
const PURGING = 1_000;

/**
 * The format of the cluster in the epoch of this link. Without a link only format 1 may be used.
 */
export function formatOf(link: Pick<ChainLink, "format"> | null): number {
  return storedFormatNumber(link) % PURGING;
}

/** Whether tombstones are purged in the epoch of this link (TOMBSTONES 1). */
export function purgesTombstones(link: Pick<ChainLink, "format"> | null): boolean {
  return storedFormatNumber(link) > PURGING;
}

/**
 * The format number as it appears in the link's hash and in the stored chain, including the purge
 * flag.
 */
export function storedFormatNumber(link: Pick<ChainLink, "format"> | null): number {
  return link?.format ?? 1;
}

/** The number of a link of the newest format that may follow `link`. */
export function newestAfter(
  link: Pick<ChainLink, "format"> | null,
  formats: Formats,
  isPurging = purgesTombstones(link),
): number {
  return formats.newest + (isPurging ? PURGING : 0);
}

/** Every number of a link that this build knows. */
export function knownNumbers(formats: Formats): readonly number[] {
  const known = Array.from({ length: formats.newest }, (_, i) => i + 1);
  return [
    ...known,
    ...known.filter((format) => format >= FIRST_FORMAT.purging).map((format) => format + PURGING),
  ];
}

/**
 * Formats never go back, and purging cannot be turned off: versions must stay above those of purged
 * tombstones forever.
 */
export function mayFollow(
  last: Pick<ChainLink, "format"> | null,
  next: Pick<ChainLink, "format">,
): boolean {
  return formatOf(next) >= formatOf(last) && (purgesTombstones(next) || !purgesTombstones(last));
}

/**
 * The same link in another format. Format 1 has no field, so that such links are those of the first
 * version.
 */
export function withFormat<Link extends Omit<ChainLink, "hash" | "format">>(
  link: Link,
  format: number,
): Link & Pick<ChainLink, "format"> {
  const { format: _, ...rest }: Link & Pick<ChainLink, "format"> = link;
  return (format === 1 ? rest : { ...rest, format }) as Link;
}
