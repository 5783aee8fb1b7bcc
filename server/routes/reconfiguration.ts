/**
 * Queries the state of a membership change: from this datacenter's Temporal first, then from the
 * coordinator's datacenter.
 */

import { within } from "../../proposals/timers.ts";
import type { Others } from "../console/others.ts";
import type { AppDeps, ReconfigurationView } from "../http/app-deps.ts";
import { logAndReturn } from "../telemetry/dropped-errors.ts";

/** How long `/v1/cluster` waits for the coordinator before it responds without this state. */
const WAIT_MS = 1_000;
/** If the datacenters share one Temporal, it responds within this time. */
const SHARED_MS = 200;

type View = ReconfigurationView | null;

/**
 * From this datacenter's Temporal; null if the coordinator is not there, or does not respond in
 * time.
 */
export function reconfigurationSoon(deps: AppDeps): Promise<View> {
  return within(deps.clock, WAIT_MS, orUnknown(deps, deps.reconfiguration()));
}

/** null if neither this datacenter's Temporal nor the coordinator's datacenter responds in time. */
export async function reconfigurationAnywhere(deps: AppDeps, others: Others): Promise<View> {
  const { self, members } = deps.replica.report();
  const coordinator = members?.members.find(({ id }) => id === members.coordinator);
  if (coordinator === undefined || coordinator.id === self) return reconfigurationSoon(deps);
  const here = orUnknown(deps, deps.reconfiguration());
  const early = await within(deps.clock, SHARED_MS, here);
  if (early !== null) return early;
  const there = orUnknown(
    deps,
    others.viewNow(coordinator).then((view) => view.reconfiguration),
  );
  return within(deps.clock, WAIT_MS - SHARED_MS, firstKnown(here, there));
}

function orUnknown({ log }: AppDeps, query: Promise<View>): Promise<View> {
  return query.catch(logAndReturn(log, "the coordinator could not be queried", null));
}

/** The first result that is not null; null if there is none. */
function firstKnown(...queries: readonly Promise<View>[]): Promise<View> {
  const known = queries.map((each) =>
    each.then((view) => view ?? Promise.reject(new Error("not known"))),
  );
  // It rejects only with the errors that stand for null here.
  return Promise.any(known).catch(() => null);
}
