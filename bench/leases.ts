/**
 * `npm run bench -- leases`: the cost of many leases to three datacenters on this machine, and what
 * happens when all holders die at once. Each lease has one key and is renewed every third of its
 * TTL. Meanwhile other clients write fresh keys at a steady rate.
 *   --leases N   default 10000      --seconds N  of each phase; default 20
 *   --ttl-ms N   default 15000      --port N     the first of some hundred; default 17500
 */

import { setCommands } from "../cli/bench/keys.ts";
import { type Measured, poissonArrivals, runLoad } from "../cli/bench/load.ts";
import { type BenchCluster, startBenchCluster } from "../cli/bench/local-cluster.ts";
import { openRawClient, type RawClient } from "../cli/bench/raw-client.ts";
import { readOptions } from "../scripts/options.mjs";

const options = readOptions(import.meta.url, {
  leases: { type: "string", default: "10000" },
  "ttl-ms": { type: "string", default: "15000" },
  seconds: { type: "string", default: "20" },
  port: { type: "string", default: "17500" },
});
const count = Number(options.leases);
const ttlMs = Number(options["ttl-ms"]);
const seconds = Number(options.seconds);
/** The rate of the background writes at each datacenter. */
const ratePerSecond = 50;
const warmUpSeconds = 40;
const value = "v".repeat(64);
/** Keys that are attached in one request. */
const groupSize = 20;
/** Connections per datacenter. A renewal takes at least 50 ms, because it waits to be batched. */
const holdersEach = 100;
/** Connections per datacenter that grant leases. More would starve the renewals. */
const grantersEach = 10;

type Phase = { readonly writes: Measured; readonly coresEach: number | null };

/** Runs the background writes, and measures the CPU use of each datacenter's server and Redis. */
async function phase(
  cluster: BenchCluster,
  name: string,
  secondsOfIt: number,
  warmUp = 0,
): Promise<Phase> {
  const cpu = { before: 0 as number | null, after: 0 as number | null };
  const { all } = await runLoad({
    apis: cluster.apis,
    clients: 60,
    ratePerSecond,
    warmUpSeconds: warmUp,
    seconds: secondsOfIt,
    makeRequest: (fresh) => setCommands([`other/${name}/${fresh}`], value),
    onMeasuring: (isMeasuring) => {
      cpu[isMeasuring ? "before" : "after"] = cluster.cpuSeconds();
    },
  });
  const used = cpu.before === null || cpu.after === null ? null : cpu.after - cpu.before;
  const coresEach = used === null ? null : used / secondsOfIt / cluster.apis.length;
  console.log(
    `${name}: writes p50 ${all.p50Ms} ms, p99 ${all.p99Ms} ms, ${all.errors} errors; ${coresEach?.toFixed(3) ?? "?"} cores a datacenter`,
  );
  return { writes: all, coresEach };
}

async function send(connection: RawClient, path: string, body: object): Promise<string> {
  for (;;) {
    const response = await connection.request(path, JSON.stringify(body));
    if (response.status === 200) return response.body;
    if (response.status !== 429) throw new Error(`${path}: ${response.status} ${response.body}`);
    await new Promise((resolve) => setTimeout(resolve, 500));
  }
}

const connect = ({ apis }: BenchCluster, each: number): Promise<RawClient[]> =>
  Promise.all(apis.flatMap((api) => Array.from({ length: each }, () => openRawClient(api))));

/** Grants the leases, adds each to `ids` at once, and attaches a key to each. */
async function grantAll(cluster: BenchCluster, ids: string[]): Promise<void> {
  let left = count;
  const grant = async (connection: RawClient) => {
    while (left > 0) {
      const group = Math.min(groupSize, left);
      left -= group;
      const commands = [];
      for (let i = 0; i < group; i++) {
        const { id } = JSON.parse(await send(connection, "/v1/leases", { ttlMs })) as {
          id: string;
        };
        ids.push(id);
        commands.push({ kind: "set", key: `held/${id}`, value, lease: id });
      }
      await send(connection, "/v1/proposals", { commands });
    }
    connection.close();
  };
  await Promise.all((await connect(cluster, grantersEach)).map(grant));
}

/** How many keys with a lease this datacenter still has, at most `groupSize`. */
async function keysLeft(connection: RawClient): Promise<number> {
  const { body } = await connection.request(`/v1/kv?prefix=held%2F&limit=${groupSize}`);
  return (JSON.parse(body) as { entries: unknown[] }).entries.length;
}

const cluster = await startBenchCluster(3, Number(options.port));
try {
  const without = await phase(cluster, "without leases", seconds, warmUpSeconds);

  // Opened only now, because servers close idle connections.
  const connections = await connect(cluster, holdersEach);
  const ids: string[] = [];
  let isHeld = true;
  const failures = new Map<number, number>();
  let at = 0;
  const free = [...connections];
  // Renewals start with the first grant, because granting all leases can take longer than their
  // TTL.
  const renewing = poissonArrivals(
    (count * 3_000) / ttlMs,
    () => isHeld,
    () => {
      const id = ids[at++ % count];
      if (id === undefined) return;
      const connection = free.shift();
      if (connection === undefined) return void at--;
      void connection.request(`/v1/leases/${id}/renew`, "{}").then(({ status }) => {
        if (status !== 200) failures.set(status, (failures.get(status) ?? 0) + 1);
        free.push(connection);
      });
    },
  );
  const grantedFromMs = performance.now();
  await grantAll(cluster, ids);
  console.log(`granting took ${Math.round(performance.now() - grantedFromMs)} ms`);
  const held = await phase(cluster, `${count} leases of ${ttlMs} ms`, seconds, 10);
  for (const [status, times] of failures) console.log(`${times} renewals failed with ${status}`);
  if (failures.size === 0) console.log("no renewal failed");

  isHeld = false;
  await renewing;
  const diedMs = performance.now();
  const expiryPhaseMs = ttlMs + 5_000 + count;
  const dying = phase(cluster, "all holders have died", Math.ceil(expiryPhaseMs / 1_000));
  const gone = await Promise.all(
    cluster.apis.map(async (api) => {
      const connection = await openRawClient(api);
      while ((await keysLeft(connection)) > 0)
        await new Promise((resolve) => setTimeout(resolve, 200));
      connection.close();
      return Math.round(performance.now() - diedMs);
    }),
  );
  const died = await dying;
  console.log(`all keys are gone after ${Math.max(...gone)} ms`);
  if (held.coresEach !== null && without.coresEach !== null)
    console.log(
      `the leases cost ${(held.coresEach - without.coresEach).toFixed(3)} cores a datacenter`,
    );
  console.log(
    `p99 of other writes: ${without.writes.p99Ms}, ${held.writes.p99Ms}, ${died.writes.p99Ms} ms`,
  );
  for (const connection of connections) connection.close();
} finally {
  await cluster.stop();
}
