/**
 * Admission control for a full store (store/README.md, "A full store"). Freeing space
 * takes writes: the log is pruned only after its instances are committed and executed, and the
 * progress is stored. So those writes may exceed the database's limit, by a bounded reserve.
 */

import type { SpacePriority } from "../proposals/ports.ts";
import { EpoxyError } from "../protocol/errors.ts";
import type { Backend, BatchTransaction, Quota } from "./backend.ts";

/** The size of the reserve, as a share of the limit. */
const RESERVE_SHARE = 1 / 16;
/**
 * Hysteresis: a store counts as full until it is below this share of its limit. Otherwise the state
 * would flap with each freed buffer.
 */
export const FULL_ABOVE_SHARE = 0.98;

export const FULL_REMEDY =
  "raise it with 'CONFIG SET maxmemory SIZE' and in its configuration file. If a member is down or behind, start or remove it, which frees the log";

/** One measurement: whether the store has room for transactions of each priority. */
export type Room = Readonly<Record<SpacePriority, boolean>>;

export type Reserve = {
  /**
   * As of the last measurement. Until then, transactions are sent without one, and the database
   * enforces its limit.
   */
  isFull(): boolean;
  /**
   * Concurrent calls share a measurement. Null if the database has no reserve, or cannot be
   * measured.
   */
  measure(): Promise<Room | null>;
};

export function createReserve(backend: Pick<Backend, "quota">): Reserve {
  /** The lowest usage since the store became full under this limit. */
  let lowest: Quota | null = null;
  let pending: Promise<Room | null> | null = null;

  async function measure(): Promise<Room | null> {
    // The transaction is sent without a measurement, and reports the failure of the store itself.
    const quota = await backend.quota?.().catch(() => undefined);
    pending = null;
    if (quota === undefined) return null;
    const { usedBytes, limitBytes, reserveBytesMin } = quota;
    if (usedBytes <= limitBytes * FULL_ABOVE_SHARE) lowest = null;
    else if (lowest === null || lowest.limitBytes !== limitBytes || usedBytes < lowest.usedBytes)
      lowest = quota;
    // The smallest reserve starts at the usage that was found, which is far above a limit that has
    // been lowered.
    const baseBytes = Math.max(limitBytes, lowest?.usedBytes ?? 0);
    const isWithin = (part: number) =>
      usedBytes <=
      Math.max(limitBytes * (1 + part * RESERVE_SHARE), baseBytes + part * reserveBytesMin);
    return {
      write: usedBytes <= limitBytes,
      maintenance: isWithin(0.5),
      renewal: isWithin(0.75),
      replication: isWithin(1),
      essential: true,
    };
  }

  return { isFull: () => lowest !== null, measure: () => (pending ??= measure()) };
}

/**
 * Only new instances and the pages of a snapshot can grow a store without bound. Any other
 * transaction finishes an instance that was admitted, rewrites metadata or deletes, so it is never
 * refused. An execution differs from a page in that it appends a change.
 *
 * @throws EpoxyError storageFull
 */
export function assertRoom(
  room: Room,
  { open, state, appends }: BatchTransaction,
  priority: SpacePriority = "replication",
): void {
  const addsData = open.adds.length > 0 || (state.adds.length > 0 && appends.length === 0);
  if (addsData && !room[priority]) throw storageFull();
}

export function storageFull(options?: ErrorOptions): EpoxyError {
  return new EpoxyError(
    "storageFull",
    `Redis has reached its maxmemory: ${FULL_REMEDY}`,
    {},
    options,
  );
}
