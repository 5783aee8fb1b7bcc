/**
 * The header and the trailer of an export. JSON lines that are cut after any line are still valid,
 * so the header announces a trailer, which counts the entries. A checksum would forbid editing
 * or reformatting them. It also runs in browsers.
 */
import { type Fields, isObject } from "../../lib/input/entry-formats.ts";
import { InputError } from "../../lib/input/input-error.ts";
import { quantity } from "../../lib/input/quantity.ts";

const FORMAT = 1;
const NO_TRAILER = "its trailer is missing, so it was truncated or the export failed";

/** @param takenAtMs the time from which the export's TTLs count */
export function exportHeader(takenAtMs: number): string {
  return `${JSON.stringify({ epoxyExport: FORMAT, takenAt: new Date(takenAtMs).toISOString() })}\n`;
}

/** @param stale whether any read was local */
export function exportTrailer(keys: number, stale: boolean): string {
  return `${JSON.stringify({ end: { keys, stale } })}\n`;
}

/** Call `take` with each object of one file, which may have several exports. */
export class ExportFrames {
  /** The number of entries since the header, or null outside of an export. */
  #entries: number | null = null;
  #damage: string | null = null;
  #hasTrailer = false;
  #hasUnframed = false;
  #isStale = false;
  #takenAtMs: number | undefined;

  /** Why the file is known to be incomplete, or null. */
  get damage(): string | null {
    return this.#damage ?? (this.#entries === null ? null : NO_TRAILER);
  }

  /** Whether trailers account for every entry. */
  get isComplete(): boolean {
    return this.#hasTrailer && !this.#hasUnframed && this.damage === null;
  }

  get isStale(): boolean {
    return this.#isStale;
  }

  /** The time in the header of the current export. Releases up to 0.7.0 wrote none. */
  get takenAtMs(): number | undefined {
    return this.#takenAtMs;
  }

  /** @returns whether the object is a header or a trailer, and so no entry. @throws InputError */
  take(fields: Fields): boolean {
    const { epoxyExport, takenAt, end, key } = fields;
    if (key === undefined && epoxyExport !== undefined) this.#open(epoxyExport, takenAt);
    else if (key === undefined && isObject(end)) this.#close(end);
    else {
      if (this.#entries === null) this.#hasUnframed = true;
      else this.#entries++;
      return false;
    }
    return true;
  }

  #open(format: unknown, takenAt: unknown): void {
    if (format !== FORMAT)
      throw new InputError(
        "it is an export in an unknown format. Import it with the version of Epoxy that wrote it",
      );
    if (this.#entries !== null) this.#damage ??= NO_TRAILER;
    this.#entries = 0;
    this.#takenAtMs = takenAt === undefined ? undefined : timeOf(takenAt);
  }

  #close({ keys, stale }: Fields): void {
    if (typeof keys !== "number" || typeof stale !== "boolean")
      throw new InputError(
        'the trailer of an export must have the number "keys" and the boolean "stale". Export it again',
      );
    if (this.#entries === null) this.#damage ??= "it has a trailer, but its header is missing";
    else if (this.#entries !== keys)
      this.#damage ??= `its trailer counts ${quantity(keys, "key")}, but it has ${this.#entries}`;
    this.#entries = null;
    this.#takenAtMs = undefined;
    this.#hasTrailer = true;
    this.#isStale ||= stale;
  }
}

/** A time without a zone would depend on the machine that imports it. */
function timeOf(takenAt: unknown): number {
  const hasZone = typeof takenAt === "string" && /T[\d:.]{5,18}(Z|[+-]\d\d:\d\d)$/.test(takenAt);
  const ms = hasZone ? Date.parse(takenAt) : Number.NaN;
  if (!Number.isNaN(ms)) return ms;
  throw new InputError('"takenAt" must be a time such as 2026-03-01T14:05:00Z. Export it again');
}
