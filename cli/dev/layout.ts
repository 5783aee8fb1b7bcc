/** The ports and folders of a local cluster, computed from four numbers. */
import { join } from "node:path";
import { type StoreKind, storeOf, storeTitles } from "./stores.ts";

export type ServerPlace = {
  readonly apiPort: number;
  readonly peerPort: number;
  /**
   * The port to which peers send, if the caller forwards their messages. null: peers send to the
   * peer port itself.
   */
  readonly relayPort: number | null;
};
export type DatacenterPlace = {
  /** Its number on this machine, from 1. In a new cluster it gets the same id. */
  readonly number: number;
  readonly name: string;
  readonly voter: boolean;
  readonly folder: string;
  /**
   * The folder of the certificates that all datacenters have. null: they speak HTTP without TLS.
   */
  readonly tlsFolder: string | null;
  readonly store: StoreKind;
  readonly storePort: number;
  /**
   * The port of the load balancer for the peer ports of several servers. null: there is only one
   * server.
   */
  readonly balancerPort: number | null;
  /** Members list the address of the first one for clients. */
  readonly servers: readonly ServerPlace[];
  /** The port of its worker's metrics. */
  readonly workerPort: number;
  /** The port of its Consul gateway. null: it has none. */
  readonly consulPort: number | null;
};
export type Layout = {
  readonly folder: string;
  readonly datacenters: readonly DatacenterPlace[];
  readonly temporalPort: number;
  readonly uiPort: number;
};
export type Size = {
  readonly datacenters: number;
  readonly learners: number;
  readonly servers: number;
  readonly port: number;
  readonly tls?: boolean;
  /**
   * The store of each datacenter, in order. The last one also applies to all later datacenters.
   * Default: Redis.
   */
  readonly stores?: readonly StoreKind[];
};
/** Gateways keep no state, so the folder does not remember `consul`. */
type Plan = Size & { readonly consul?: boolean | undefined };

export const host = "127.0.0.1";
export const limits = { datacenters: 9, learners: 20, servers: 3 } as const;
export const defaultPort = 7_100;
export const portsPerDatacenter = 10;

/** Voters come first, then learners, then the `added` voters of `epoxy dev add`. */
export function layoutOf(size: Plan, folder: string, relayed = false, added = 0): Layout {
  const initial = size.datacenters + size.learners;
  const numbers = Array.from({ length: initial + added }, (_, index) => index + 1);
  const datacenters = numbers.map((number) =>
    layOutDatacenter(number, number <= size.datacenters || number > initial, size, folder, relayed),
  );
  return { folder, datacenters, temporalPort: size.port + 1, uiPort: size.port + 2 };
}

export function layOutDatacenter(
  number: number,
  voter: boolean,
  size: Plan,
  folder: string,
  relayed = false,
): DatacenterPlace {
  const base = size.port + portsPerDatacenter * number;
  const balancerPort = size.servers > 1 && !relayed ? base + 1 : null;
  const servers = Array.from({ length: size.servers }, (_, index): ServerPlace => {
    const k = index + 1;
    const ports =
      k === 1
        ? { apiPort: base, peerPort: balancerPort === null ? base + 1 : base + 4 }
        : { apiPort: base + 2 * k + 1, peerPort: base + 2 * k + 2 };
    return { ...ports, relayPort: relayed && k === 1 ? base + 3 : null };
  });
  const storePort = base + 2;
  const workerPort = base + 9;
  // A second server has offset 5. Offset 3 is then free without a relay, and offset 4 with one.
  const consulOffset = size.servers === 1 ? 5 : relayed ? 4 : 3;
  const tlsFolder = size.tls === true ? join(folder, "tls") : null;
  return {
    number,
    name: `dc-${number}`,
    voter,
    folder: join(folder, `dc-${number}`),
    tlsFolder,
    store: storeOf(size.stores, number),
    storePort,
    balancerPort,
    servers,
    workerPort,
    consulPort: size.consul === true ? base + consulOffset : null,
  };
}

export function apiUrl(place: DatacenterPlace, server = 0): string {
  return `${schemeOf(place)}://${host}:${place.servers[server]?.apiPort}`;
}
/** The URL at which the other datacenters reach it. */
export function peerUrl(place: DatacenterPlace): string {
  const { balancerPort, servers } = place;
  return `${schemeOf(place)}://${host}:${balancerPort ?? servers[0]?.relayPort ?? servers[0]?.peerPort}`;
}
export function consulUrl(place: DatacenterPlace): string {
  return `${schemeOf(place)}://${host}:${place.consulPort}`;
}
function schemeOf({ tlsFolder }: DatacenterPlace): string {
  return tlsFolder === null ? "http" : "https";
}
export function redisUrl(place: DatacenterPlace): string {
  return `redis://${host}:${place.storePort}`;
}
/** The URL of its database, without a password. `redis-cli` and `psql` connect with it. */
export function storeUrl(place: DatacenterPlace): string {
  return place.store === "redis"
    ? redisUrl(place)
    : `postgres://epoxy@${host}:${place.storePort}/epoxy`;
}
/** Without this folder, its database starts empty. */
export function storeFolder(place: DatacenterPlace): string {
  return join(place.folder, place.store);
}

/** Every port that the cluster uses, with its purpose. */
export function portsOf(layout: Layout): Map<number, string> {
  const ports = new Map([
    [layout.temporalPort, "Temporal"],
    [layout.uiPort, "Temporal's UI"],
  ]);
  for (const place of layout.datacenters)
    for (const [port, what] of portsOfDatacenter(place)) ports.set(port, what);
  return ports;
}

export function portsOfDatacenter(place: DatacenterPlace): Map<number, string> {
  const ports = new Map([
    [place.storePort, `${place.name}'s ${storeTitles[place.store]}`],
    [place.workerPort, `${place.name}'s worker`],
  ]);
  if (place.balancerPort !== null) ports.set(place.balancerPort, `${place.name}'s peer API`);
  if (place.consulPort !== null) ports.set(place.consulPort, `${place.name}'s Consul gateway`);
  for (const server of place.servers) {
    ports.set(server.apiPort, `${place.name}'s client API`);
    ports.set(server.peerPort, `${place.name}'s peer API`);
  }
  return ports;
}
