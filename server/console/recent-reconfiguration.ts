/** Caches the coordinator's state for the console, which polls every second. Temporal Cloud bills each query. */
import type { AppDeps, ReconfigurationView } from "../http/app-deps.ts";

/** A change that has not altered the members yet, such as the health check of a new datacenter, is shown this much later at most. */
const SETTLED_MS = 5_000;

export type GetReconfiguration = () => Promise<ReconfigurationView | null>;

/** Only a settled state is cached, and only while the epoch and the members stay the same. */
export function cacheSettled({ replica, clock }: Pick<AppDeps, "replica" | "clock">, query: GetReconfiguration): GetReconfiguration {
  let cached: { readonly view: ReconfigurationView; readonly configuration: string; readonly untilMs: number } | null = null;
  return async () => {
    const { epoch, frozen, members } = replica.report();
    const configuration = JSON.stringify([epoch, frozen, members]);
    const nowMs = clock.monotonicMs();
    if (cached?.configuration === configuration && nowMs < cached.untilMs) return cached.view;
    const view = await query();
    cached = view?.phase === "settled" ? { view, configuration, untilMs: nowMs + SETTLED_MS } : null;
    return view;
  };
}
