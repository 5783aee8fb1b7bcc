/**
 * Cluster formats (RECONFIGURE steps 18 to 21). Records, commands and voting rules that older builds do not know start a new format, and
 * are used only in epochs of that format or later. Format 1 is that of the first version. Format 2 adds leases. Format 3 adds the
 * expectation `listed`, adds with limits, previous values in changes, and the time in responses (KEYS rule 12). Format 4 keeps record names
 * in small sets (names.lua). Format 5 allows epochs that purge tombstones (spec/TOMBSTONES.md). Format 6 adds the short Commit
 * (PROPOSAL 25b). Format 7 adds deleted values in changes, and long leases. Format 8 adds the release of unused leases, and the
 * expectation `permanent`. Format 9 bounds the log, and indexes tombstones apart from the live keys in Redis.
 */
import type { ChainLink } from "./types.ts";

/** The formats that a process supports. They are passed in, so that the simulator and tests can stand in for an older build. */
export type Formats = { readonly newest: number };

export const defaultFormats: Formats = Object.freeze({
  /** The newest format that this build knows. A new cluster begins with it, and an older one moves to it by `epoxy members upgrade`. */
  newest: 9,
});

/** Added to the format of an epoch that purges tombstones, so that a build without purging refuses its link. */
const PURGING = 1_000;
export const FIRST_PURGING_FORMAT = 5;
export const FIRST_SHORT_COMMIT_FORMAT = 6;
export const FIRST_DELETED_VALUES_FORMAT = 7;
export const FIRST_RELEASE_FORMAT = 8;
export const FIRST_EXPECT_PERMANENT_FORMAT = 8;
export const FIRST_BOUNDED_LOG_FORMAT = 9;
export const FIRST_TOMBSTONE_INDEX_FORMAT = 9;

/** The format of the cluster in the epoch of this link. Without a link only format 1 may be used. */
export function formatOf(link: Pick<ChainLink, "format"> | null): number {
  return numberOf(link) % PURGING;
}

/** Whether tombstones are purged in the epoch of this link (TOMBSTONES step 1). */
export function purgesTombstones(link: Pick<ChainLink, "format"> | null): boolean {
  return numberOf(link) > PURGING;
}

/** The format number as it appears in the link's hash and in the stored chain, including the purge flag. */
export function numberOf(link: Pick<ChainLink, "format"> | null): number {
  return link?.format ?? 1;
}

/** The number of a link of the newest format that may follow `link`. */
export function newestAfter(link: Pick<ChainLink, "format"> | null, formats: Formats, isPurging = purgesTombstones(link)): number {
  return formats.newest + (isPurging ? PURGING : 0);
}

/** Every number of a link that this build knows. */
export function knownNumbers(formats: Formats): readonly number[] {
  const known = Array.from({ length: formats.newest }, (_, i) => i + 1);
  return [...known, ...known.filter((format) => format >= FIRST_PURGING_FORMAT).map((format) => format + PURGING)];
}

/** Formats never go back, and purging cannot be turned off: versions must stay above those of purged tombstones forever. */
export function mayFollow(last: Pick<ChainLink, "format"> | null, next: Pick<ChainLink, "format">): boolean {
  return formatOf(next) >= formatOf(last) && (purgesTombstones(next) || !purgesTombstones(last));
}

/** The same link in another format. Format 1 has no field, so that such links are those of the first version. */
export function withFormat<Link extends Omit<ChainLink, "hash" | "format">>(link: Link, format: number): Link & Pick<ChainLink, "format"> {
  const { format: _, ...rest }: Link & Pick<ChainLink, "format"> = link;
  return (format === 1 ? rest : { ...rest, format }) as Link;
}
