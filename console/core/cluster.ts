/** The state of all datacenters. The frame polls it once for all screens. */
import { createContext } from "preact";
import { useContext } from "preact/hooks";
import type { ClusterResponse } from "../../epoxy-client/src/client.ts";
import type { Overview } from "../../server/console/overview.ts";
import type { Loaded } from "./use-load.ts";

export type ClusterState = Omit<Overview, "cluster"> & { readonly cluster: ClusterResponse };

export const ClusterContext = createContext<Loaded<ClusterState> | null>(null);

/** It has no data if the token is restricted to some keys. */
export function useCluster(): Loaded<ClusterState> {
  return useContext(ClusterContext) as Loaded<ClusterState>;
}
