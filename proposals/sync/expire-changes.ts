/**
 * Finds the changes that are older than `changesAgeMaxMs`, for the store to trim (spec/KEYS.md,
 * "The maximum age"). The change that closes an hour serves as a checkpoint in the stream, since no
 * single clock can close an hour early.
 */
import { BUCKET_MS } from "../../protocol/conflict.ts";
import { closedHourOf } from "../../protocol/idempotency.ts";
import type { Change } from "../../protocol/types.ts";
import type { Context } from "../core/context.ts";
import { changeBytes, READ_TOGETHER } from "../core/page-size.ts";
import { parsePosition, writePosition } from "../core/position.ts";

/** A step reads about as much as one batch trims. */
const STEP_BYTES = 16 * 1024 * 1024;
/** The cost of a skipped entry. It ends a step that chases the trim of a busy stream. */
const SKIP_BYTES = STEP_BYTES / 32;

type Checkpoint = { readonly hour: number; readonly atMs: number | undefined };

/** Valid for one session, since a store that is rolled back reuses its positions. */
type Scan = {
  readonly session: number | null;
  /** The last position that was scanned. */
  position: number;
  /** The checkpoint at `position`, while it has not expired. */
  checkpoint: Checkpoint | null;
  /** The position of the newest expired checkpoint. */
  expired: number;
  /** The end of the stream at the previous step. Readers get one step to pass a new change. */
  end: number;
};

/** @param closedHour the newest closed hour, or null while it is not known */
export function createExpiryStep(
  ctx: Pick<Context, "store" | "clock">,
  closedHour: () => number | null,
  ageMs: number,
): () => Promise<void> {
  const { store, clock } = ctx;
  const reads = store.scans ?? store;
  /** A time in the future is from a wrong clock, and must not hold back the trim. */
  const isYoung = (atMs: number | undefined): boolean =>
    atMs !== undefined && atMs <= clock.wallMs() && atMs > clock.wallMs() - ageMs;
  const isExpired = ({ hour, atMs }: Checkpoint): boolean =>
    ((closedHour() ?? 0) - hour) * BUCKET_MS >= ageMs && !isYoung(atMs);

  /** Scans on to the first checkpoint that has not expired, for at most `STEP_BYTES`. */
  async function advance(scan: Scan): Promise<void> {
    let page: Change[] = [];
    for (let limit = 1, bytesLeft = STEP_BYTES; ; ) {
      if (scan.checkpoint !== null) {
        if (!isExpired(scan.checkpoint)) return;
        scan.expired = scan.position;
        scan.checkpoint = null;
      }
      if (scan.position >= scan.end || bytesLeft <= 0) return;
      if (page.length === 0) {
        const found = await reads.changes(writePosition(scan.position), limit, bytesLeft);
        page = found?.changes.map(({ change }) => change) ?? [];
        limit = Math.min(2 * limit, READ_TOGETHER.most);
      }
      const change = page.shift();
      if (change === undefined) {
        // The next entry is trimmed, corrupt or a mark.
        scan.position = Math.max(scan.position + 1, (await store.firstPosition()) - 1);
        bytesLeft -= SKIP_BYTES;
        continue;
      }
      scan.position++;
      bytesLeft -= changeBytes(change);
      const hour = closedHourOf(change);
      const atMs = change.details?.atMs;
      if (hour !== null) scan.checkpoint = { hour, atMs };
      // Otherwise a busy replica would read all its changes, although their size trims them first.
      else if (isYoung(atMs)) return;
    }
  }

  let scan: Scan | null = null;
  return async () => {
    const session = store.session();
    if (scan === null || scan.session !== session)
      scan = { session, position: 0, checkpoint: null, expired: 0, end: 0 };
    await advance(scan);
    scan.end = parsePosition(await reads.lastChange());
    if (scan.expired >= (await store.firstPosition())) store.expireChanges(scan.expired, session);
  };
}
