/**
 * The summary and the findings of `epoxy status` and `epoxy doctor`, for the state that the frame
 * polls.
 */
import { useMemo } from "preact/hooks";
import { type Assessment, assess } from "../../admin/health/assess.ts";
import { type ClusterState, useCluster } from "./cluster.ts";

/**
 * Undefined until the first response. While `useCluster().error` is set, it is the last known
 * health.
 */
export function useHealth(): Assessment | undefined {
  const { data } = useCluster();
  return useMemo(() => data && assess(withStore(data)), [data]);
}

/**
 * `epoxy doctor` gets the kind of store from `/v1/cluster`. The overview has it in the serving
 * datacenter's report.
 */
function withStore(state: ClusterState): ClusterState {
  const store = state.datacenters.find(({ id }) => id === state.cluster.replica.id)?.own?.store;
  return store === undefined ? state : { ...state, cluster: { ...state.cluster, store } };
}
