/** Caches the coordinator's state for the console, which polls. Temporal Cloud bills each query. */

import { within } from "../../proposals/timers.ts";
import type { AppDeps, ReconfigurationView } from "../http/app-deps.ts";
import { logAndReturn } from "../telemetry/dropped-errors.ts";

/**
 * A change that was submitted elsewhere and has not altered the members yet is shown this much
 * later at most.
 */
const CACHED_MS = 10_000;
/** How long a response waits for Temporal. A later result still serves the next ones. */
const WAIT_MS = 1_000;

type View = ReconfigurationView | null;
/** @param isFresh bypasses the cache, and updates it */
export type GetReconfiguration = (isFresh: boolean) => Promise<View>;

/**
 * A settled state is cached, and so is a failure, while the epoch and the members stay the same. A
 * change in progress is never cached.
 */
export function cacheUnlessChanging({
  replica,
  clock,
  reconfiguration,
  log,
}: Pick<AppDeps, "replica" | "clock" | "reconfiguration" | "log">): GetReconfiguration {
  let cached: {
    readonly view: Promise<View>;
    readonly configuration: string;
    readonly untilMs: number;
  } | null = null;
  let isChanging = false;
  const query = async (): Promise<View> => {
    const view = await reconfiguration().catch(
      logAndReturn(log, "the coordinator could not be queried", null),
    );
    if (view !== null) isChanging = view.phase !== "settled";
    return view;
  };
  return (isFresh) => {
    const { epoch, frozen, members } = replica.report();
    const configuration = JSON.stringify([epoch, frozen, members]);
    const nowMs = clock.monotonicMs();
    if (isFresh || isChanging || cached?.configuration !== configuration || nowMs >= cached.untilMs)
      cached = { view: query(), configuration, untilMs: nowMs + CACHED_MS };
    return within(clock, WAIT_MS, cached.view);
  };
}
