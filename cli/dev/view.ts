/**
 * Describes a running local cluster, as `epoxy dev --json` prints it. Scripts rely on these fields.
 */
import { RequestError } from "../../epoxy-client/src/core/errors.ts";
import { caFile } from "./certificates.ts";
import type { Datacenter } from "./datacenter.ts";
import { clientOf } from "./join.ts";
import {
  apiUrl,
  consulUrl,
  type DatacenterPlace,
  host,
  type Layout,
  peerUrl,
  storeUrl,
} from "./layout.ts";
import { namespace } from "./processes.ts";

export type DatacenterView = {
  readonly id: number;
  readonly name: string;
  readonly status: string;
  readonly api: string;
  readonly peer: string;
  /** The URL of its Redis or PostgreSQL. */
  readonly store: string;
  /** The same as `store`. Absent with PostgreSQL. */
  readonly redis?: string;
  /** With --consul: the URL of its Consul gateway. */
  readonly consul?: string;
  readonly pids: {
    readonly server: readonly number[];
    readonly worker: readonly number[];
    readonly store: number | null;
    /** The same as `store`. Absent with PostgreSQL. */
    readonly redis?: number | null;
    readonly consul?: number | null;
  };
};
export type ClusterView = {
  readonly datacenters: readonly DatacenterView[];
  readonly temporal: {
    readonly address: string;
    readonly ui: string;
    readonly namespace: string;
    readonly pid: number | null;
  };
  readonly console: string;
  /** With --tls: the file with the CA certificate that clients must trust. */
  readonly ca?: string;
};

export async function describeCluster(
  layout: Layout,
  all: readonly Datacenter[],
  temporalPid: number | null,
): Promise<ClusterView> {
  const datacenters = await Promise.all(all.map(describeDatacenter));
  const temporal = {
    address: `${host}:${layout.temporalPort}`,
    ui: `http://${host}:${layout.uiPort}`,
    namespace,
    pid: temporalPid,
  };
  const tlsFolder = all[0]?.place.tlsFolder ?? null;
  return {
    datacenters,
    temporal,
    console: `${datacenters[0]?.api}/`,
    ...(tlsFolder === null ? {} : { ca: caFile(tlsFolder) }),
  };
}

export async function describeDatacenter({
  place,
  pids,
  isStopped,
}: Datacenter): Promise<DatacenterView> {
  const { id, status } = isStopped()
    ? { id: place.number, status: "stopped" }
    : await identityOf(place);
  const gateway = place.consulPort === null ? {} : { consul: consulUrl(place) };
  const view = {
    id,
    name: place.name,
    status,
    api: apiUrl(place),
    peer: peerUrl(place),
    store: storeUrl(place),
    ...gateway,
    pids: pids(),
  };
  return place.store === "redis"
    ? { ...view, redis: view.store, pids: { ...view.pids, redis: view.pids.store } }
    : view;
}

async function identityOf(place: DatacenterPlace): Promise<{ id: number; status: string }> {
  const client = clientOf(place, [...place.servers.keys()], { timeoutMs: 30_000, maxAttempts: 3 });
  try {
    const { replica } = await client.cluster();
    return { id: replica.id ?? place.number, status: replica.status };
  } catch (error) {
    if (!(error instanceof RequestError)) throw error;
    return { id: place.number, status: "unreachable" };
  } finally {
    await client.close();
  }
}
