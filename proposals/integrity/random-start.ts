/**
 * Picks where a process begins the background comparison, so that frequent restarts leave no keys
 * unchecked (INTEGRITY 11).
 */
import { stateName } from "../../protocol/state-names.ts";
import type { Context } from "../core/context.ts";

/** The scan sleeps this many times as long as each page took, so it needs 2 % of the time. */
const SLEEP_FACTOR = 50;

/**
 * The start of a uniformly chosen page of `limit` records, from `first` on. Keys share long
 * prefixes, so a random name would nearly always sort before or after all of them. This scans the
 * names instead, without reading their records, and uses reservoir sampling.
 */
export async function randomPageStart(
  { store, clock, random, stop }: Context,
  first: string,
  limit: number,
): Promise<string> {
  const source = store.scans ?? store;
  let chosen = first;
  let after = first;
  for (let pages = 2; !stop.signal.aborted; pages++) {
    const startMs = clock.monotonicMs();
    const last = (await source.scanState({ after, limit }))[limit - 1];
    // The attachments of leases follow the last record.
    if (last?.ref == null) break;
    if (random.next() < 1 / pages) chosen = stateName(last.ref.kind, last.ref.id);
    after = last.cursor;
    await clock.sleep(SLEEP_FACTOR * (clock.monotonicMs() - startMs), stop.signal);
  }
  return chosen;
}
