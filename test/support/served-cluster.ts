/**
 * An in-process cluster on real sockets: real replicas over memory stores, each behind the two
 * ports of its server.
 */

import type { TestContext } from "node:test";
import type { Replica, ReplicaReport } from "../../proposals/api.ts";
import type { Members } from "../../protocol/types.ts";
import { Secret } from "../../server/access/secret.ts";
import { buildApp } from "../../server/app.ts";
import { type DepsChange, fakeDeps, listenForPeers } from "../server/fake-replica.ts";
import { withSchemaCache } from "../server/schema-cache.ts";
import { formed } from "./steady-cluster.ts";
import { useSteadyTimeouts } from "./steady-server.ts";
import type { MemoryCluster } from "./virtual-cluster.ts";

export const adminToken = "the-administrators-token";
export const peerSecret = new Secret("the secret of this cluster's datacenters");
const tokens = [{ scope: "admin" as const, token: new Secret(adminToken) }];

/**
 * Where the members' list says that a datacenter is. A test may change it, as anyone can who may
 * change the members.
 */
export type Place = { peerUrl: string; apiUrl: string };

export async function servedCluster(
  t: TestContext,
  change: DepsChange = {},
  options?: Parameters<typeof formed>[1],
  apiTls?: Parameters<typeof buildApp>[1],
) {
  useSteadyTimeouts(t);
  const cluster = await formed(t, options);
  const places: Place[] = [];
  /** As the servers have them. A test may replace a method that needs Temporal. */
  const replicas: Replica[] = [];
  const placedIn = (members: Members) => ({
    ...members,
    members: members.members.map((member) => ({ ...member, ...places[member.id - 1] })),
  });
  const placed = (report: ReplicaReport): ReplicaReport => ({
    ...report,
    members: report.members && placedIn(report.members),
  });
  for (const datacenter of [1, 2, 3]) {
    const real = cluster.replica(datacenter);
    const replica: Replica = {
      ...real,
      report: () => placed(real.report()),
      reportNow: async () => placed(await real.reportNow()),
      changeMembers: async (change, timeoutMs) =>
        placedIn(await real.changeMembers(change, timeoutMs)),
    };
    replicas.push(replica);
    places.push(await serveDatacenter(t, cluster, datacenter, { ...change, replica }, apiTls));
  }
  return { cluster, replicas, places: places as [Place, Place, Place] };
}

/** Opens the API port and the peer port of a datacenter until the test ends. */
export async function serveDatacenter(
  t: TestContext,
  cluster: MemoryCluster,
  datacenter: number,
  change: DepsChange,
  apiTls?: Parameters<typeof buildApp>[1],
): Promise<Place> {
  const { limits, formats } = cluster;
  const { replica, store } = cluster.process(datacenter);
  const deps = fakeDeps({
    limits,
    formats,
    tokens,
    peerSecrets: [peerSecret],
    replica,
    store,
    ...change,
  });
  const app = withSchemaCache(buildApp(deps, apiTls));
  t.after(() => {
    // A browser tab may still be open, and `close` would wait for its connections.
    app.server.on("connection", (socket) => socket.destroy()).closeAllConnections();
    return app.close();
  });
  const apiUrl = await app.listen({ host: "127.0.0.1", port: 0 });
  return { apiUrl, peerUrl: await listenForPeers(t, deps) };
}
