/** The summary and the findings of `epoxy status` and `epoxy doctor`, for the state that the frame polls. */
import { useMemo } from "preact/hooks";
import { type Assessment, assess } from "../../health/assess.ts";
import { useCluster } from "./cluster.ts";

/** Undefined until the first response. While `useCluster().error` is set, it is the last known health. */
export function useHealth(): Assessment | undefined {
  const { data } = useCluster();
  return useMemo(() => data && assess(data), [data]);
}
