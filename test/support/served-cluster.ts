/**
 * An in-process cluster on real sockets: real replicas over memory stores, each behind the two
 * ports of its server.
 */

import type { TestContext } from "node:test";
import type { Replica, ReplicaReport } from "../../proposals/api.ts";
import type { Members } from "../../protocol/types.ts";
import { Secret } from "../../server/access/secret.ts";
import { buildApp } from "../../server/app.ts";
import { closeAtOnce, startMemoryServer } from "../../server/test-server/memory-server.ts";
import { withSchemaCache } from "../../server/test-server/schema-cache.ts";
import { type DepsChange, fakeDeps, listenForPeers } from "../server/fake-replica.ts";
import { steadyClock } from "./steady-clock.ts";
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

/** The product's test server in this thread, for a test that needs one datacenter and no token. */
export async function testServer(t: TestContext) {
  const server = await startMemoryServer({ clock: steadyClock });
  t.after(server.close);
  return server;
}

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
  for (let datacenter = 1; datacenter <= (options?.datacenters ?? 3); datacenter++) {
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
  t.after(() => closeAtOnce(app));
  const apiUrl = await app.listen({ host: "127.0.0.1", port: 0 });
  return { apiUrl, peerUrl: await listenForPeers(t, deps) };
}
