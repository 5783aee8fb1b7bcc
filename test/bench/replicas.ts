/**
 * The cost of a proposal for three replicas without HTTP and Redis: `node --max-semi-space-size=64 --import tsx test/bench/replicas.ts`.
 */
import { packBatch } from "../../proposals/store/redis/pack.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import { readOptions } from "../../scripts/options.mjs";
import { createMemoryCluster, set } from "../support/memory-cluster.ts";

const options = readOptions(import.meta.url, {
  callers: { type: "string", default: "80" },
  windows: { type: "string", default: "16" },
  "window-ms": { type: "string", default: "2000" },
});
const DATACENTERS = [1, 2, 3];
/** A durable write and the way to it. */
const STORE_MS = 4;
const packOptions = { prefix: "", wasSent: false, argumentBytesMax: defaultLimits.redisArgumentBytesMax };
const value = "v".repeat(64);
const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

const cluster = await createMemoryCluster({ datacenters: DATACENTERS.length });
await cluster.form(DATACENTERS.length);
for (const number of DATACENTERS) {
  const datacenter = cluster.datacenter(number);
  datacenter.hooks = { latency: async () => void (await pause(STORE_MS)) };
  datacenter.disk.watch = (transaction) => void packBatch({ number: 1, transactions: [transaction] }, packOptions);
}

let proposals = 0;
const instances = new Set<number>();
async function propose(datacenter: number, caller: number): Promise<never> {
  for (let count = 0; ; count++) {
    const { instance } = await cluster.propose(datacenter, set(`${datacenter}/${caller}/${count}`.padEnd(16, "."), value), 10_000);
    instances.add(instance);
    proposals++;
  }
}
for (const datacenter of DATACENTERS) for (let caller = 0; caller < Number(options.callers); caller++) void propose(datacenter, caller);

const costs: number[] = [];
for (let window = 0; window < Number(options.windows); window++) {
  const [usage, before] = [process.cpuUsage(), proposals];
  for (let left = Number(options["window-ms"]); left > 0; left -= 20) {
    await pause(20);
    // The in-memory store keeps this set as an array, whose growth would dominate the measurement.
    for (const datacenter of DATACENTERS) for (const index of ["state", "live"]) cluster.datacenter(datacenter).disk[index].length = 0;
  }
  const { user, system } = process.cpuUsage(usage);
  costs.push(Math.round((user + system) / Math.max(1, proposals - before)));
}
// The compiler needs the first third.
const warm = costs.slice(Math.ceil(costs.length / 3)).sort((a, b) => a - b);
console.log(
  `${warm[0]} us of CPU a proposal at the least, ${warm[warm.length >> 1]} in the middle; ${(proposals / instances.size).toFixed(1)} share an instance; all: ${costs.join(" ")}`,
);
process.exit(0);
