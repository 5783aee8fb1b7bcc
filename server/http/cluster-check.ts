/**
 * Fences clients of one cluster off from another. After a restore, servers of the old cluster may
 * still run, or restart, at addresses that the clients know. Writes sent there would be missing in
 * the restored cluster.
 */
import type { IncomingHttpHeaders } from "node:http";
import type { Replica } from "../../proposals/api.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import type { Guard } from "../access/guards.ts";

/** In a response: the cluster's id. In a request: the id from earlier responses. */
const CLUSTER_HEADER = "epoxy-cluster";

type Named = Pick<Replica, "header">;

/**
 * Adds the cluster's id to every response, including errors. It must precede any guard that may
 * refuse a request.
 */
export function clusterHeader(replica: Named): Guard {
  return (_request, reply) => {
    const { clusterId } = replica.header(0);
    if (clusterId !== "") reply.header(CLUSTER_HEADER, clusterId);
  };
}

export function refuseOtherClusters(replica: Named): Guard {
  return ({ headers }) => void checkCluster(headers, replica);
}

/** A client that sends no id, such as curl, is served. @throws EpoxyError otherCluster */
export function checkCluster(headers: IncomingHttpHeaders, replica: Named): void {
  const wanted = headers[CLUSTER_HEADER];
  if (wanted === undefined) return;
  const { clusterId } = replica.header(0);
  if (wanted !== clusterId && clusterId !== "")
    throw new EpoxyError(
      "otherCluster",
      `this server is in another cluster (${clusterId}); nothing was done`,
    );
}
