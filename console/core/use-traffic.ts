/**
 * The traffic history of this tab. It is recorded on every screen, and kept in `sessionStorage` so
 * that it survives a reload.
 */
import { useMemo } from "preact/hooks";
import type { ClusterState } from "./cluster.ts";
import { API_URL } from "./session.ts";
import { type History, NO_HISTORY, type Sample, withSample } from "./traffic.ts";

/** Rename it when `History` changes, since a reload may load a newer console. */
const ITEM = `epoxy-traffic ${API_URL}`;

let history: History = JSON.parse(sessionStorage.getItem(ITEM) ?? "null") ?? NO_HISTORY;
let recorded: ClusterState | undefined;

/** Records each state once, however many components call this. */
export function useTraffic(state: ClusterState | undefined): readonly Sample[] {
  return useMemo(() => {
    if (state !== undefined && state !== recorded) {
      recorded = state;
      history = withSample(history, state.cluster.clusterId, state.datacenters, Date.now());
      sessionStorage.setItem(ITEM, JSON.stringify(history));
    }
    return history.samples;
  }, [state]);
}
