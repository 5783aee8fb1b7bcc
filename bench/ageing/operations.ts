/** The operations whose CPU time is compared. */
import type { Datacenter } from "../../cli/dev/datacenter.ts";
import { addAll, untilSettled } from "../../cli/dev/join.ts";
import { apiUrl, consulUrl } from "../../cli/dev/layout.ts";
import type { Client } from "../../epoxy-client/src/client.ts";
import { untilReady } from "../paired/ready.ts";
import { keyOf, value } from "../write-keys.ts";
import {
  cpuMsOf,
  cpuMsPerCall,
  DELETED_PREFIX,
  LIVE_PREFIX,
  type Measured,
  TIMEOUT_MS,
  vacuum,
} from "./cluster.ts";

const KEY = keyOf(LIVE_PREFIX, 0);
const JSON_BODY = { "content-type": "application/json" };
const LIST_OPTIONS = [
  "",
  "&read=linearizable",
  "&maxAgeMs=1000",
  "&countOnly=true",
  "&contains=v",
  "&tombstones=true",
];
const NATIVE_PATHS = [
  ...["read=linearizable", "read=local", "read=optimistic", "maxAgeMs=1000"].map(
    (query) => `/v1/kv/{key}?${query}`,
  ),
  ...LIST_OPTIONS.map((query) => `/v1/kv?prefix=jobs/${query}`),
  "/v1/kv?delimiter=/",
  "/v1/deletions?prefix=jobs/",
  "/v1/history?key={key}",
  ...["/v1/leases", "/v1/leases/{lease}", "/v1/cluster", "/readyz", "/metrics"],
  ...["session", "overview", "leases", "token-base"].map((path) => `/console/${path}`),
  ...["prefix=jobs/", "search=open", "contains=v"].map((query) => `/console/keys?${query}`),
  ...["key", "key/history", "key/datacenters"].map((path) => `/console/${path}?key={key}`),
  "/v1/backup",
];
const CONSUL_PATHS = [
  "/v1/kv/{key}",
  "/v1/kv/jobs/?recurse",
  "/v1/kv/?keys&separator=/",
  "/v1/session/list",
  "/v1/session/info/{session}",
];

/** @returns the CPU time of each operation in milliseconds, by its name */
export async function measureOperations(measured: Measured): Promise<Map<string, number>> {
  const { cluster, first, scope } = measured;
  const waiting = {
    deadlineMs: performance.now() + TIMEOUT_MS,
    signal: scope.signal,
    say: () => {},
  };
  const datacenter = cluster.datacenters()[0] as Datacenter;
  const { servers } = datacenter.parts();
  const costs = new Map<string, number>();
  await vacuum(measured);
  // The restart comes first, so that the JIT compiler has no head start in the aged cluster.
  await datacenter.stopGateway();
  for (const server of servers) await server.stop();
  const start = (): Promise<void> => {
    for (const server of servers) server.start();
    return untilReady([apiUrl(first)], scope.signal);
  };
  costs.set("a server's start", await cpuMsOf(measured, start));
  await datacenter.startGateway(waiting);
  await untilReady([consulUrl(first)], scope.signal);

  for (const [name, call] of await requestsOf(measured))
    costs.set(name, await cpuMsPerCall(measured, call));
  // An instance is pruned after a minute, so each of these routes gets a new one.
  for (const path of ["/v1/instances", "/console/instances"]) {
    const { instance } = await measured.client.propose([
      { kind: "set", key: keyOf(LIVE_PREFIX, 1), value },
    ]);
    costs.set(
      `GET ${path}/{instance}`,
      await cpuMsPerCall(measured, () => measured.native("GET", `${path}/${instance}`)),
    );
  }

  const place = await cluster.startAnother();
  const join = (): Promise<void> =>
    addAll(first, [place], waiting).then(() =>
      untilSettled(place, "active", [place.name], waiting),
    );
  return costs.set("a join", await cpuMsOf(measured, join));
}

async function requestsOf({
  client,
  native,
  gateway,
}: Measured): Promise<Map<string, () => Promise<unknown>>> {
  const parameters: Record<string, string> = {
    key: KEY,
    lease: JSON.parse(
      (await native("POST", "/v1/leases", `{"ttlMs":${TIMEOUT_MS}}`, JSON_BODY)).text,
    ).id,
    session: JSON.parse((await gateway("PUT", "/v1/session/create", '{"TTL":"3600s"}')).text).ID,
  };
  const fill = (path: string): string =>
    path.replace(/\{(\w+)\}/, (_, name: string) => parameters[name] as string);
  return new Map<string, () => Promise<unknown>>([
    ...NATIVE_PATHS.map((path) => [`GET ${path}`, () => native("GET", fill(path))] as const),
    ...CONSUL_PATHS.map(
      (path) => [`Consul: GET ${path}`, () => gateway("GET", fill(path))] as const,
    ),
    [
      "POST /v1/reads",
      () => native("POST", "/v1/reads", JSON.stringify({ keys: [KEY] }), JSON_BODY),
    ],
    ["GET /v1/watch, to its first event", () => openWatch(client)],
    ["a lock's status", () => client.lockStatus(keyOf("jobs/lock-", 0))],
    [
      "DELETE /v1/kv of a prefix without live keys",
      () => native("DELETE", `/v1/kv?prefix=${DELETED_PREFIX}`),
    ],
  ]);
}

async function openWatch(client: Client): Promise<void> {
  for await (const _ of client.watch({ prefix: "jobs/", gapFirst: true })) return;
}
