/**
 * Makes the stores of three voters that were stopped in the middle of their work. Copy this file
 * into `test/stored/` of a checkout of the commit, and run `node --import tsx
 * test/stored/make-interrupted.ts unexecuted|frozen redis|postgres FILE`.
 */
import { writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { brotliCompressSync } from "node:zlib";
import { instanceName } from "../../protocol/ids.ts";
import type { ReplicaId } from "../../protocol/types.ts";
import { ONCE, openDatacenters } from "./datacenters.ts";

const [state, store, file] = process.argv.slice(2);
const { startDatabase } = await (store === "postgres"
  ? import("./postgres.ts")
  : import("./redis.ts"));
const empty = async () => {};
const ends: (() => Promise<void>)[] = [];
const takenMs = Date.now();
const t = { after: (end: () => Promise<void>) => ends.push(end) };
const { cluster, datacenters } = await openDatacenters(
  t,
  [empty, empty, empty],
  Date.now,
  startDatabase,
);
const [one, two] = datacenters;
const setVoters = (...ids: number[]) =>
  cluster.replica(1).changeVoters(ids as ReplicaId[], { timeoutMs: 15_000 });

await cluster.begin();
for (const datacenter of [2, 3]) {
  await cluster.join(datacenter);
  for (let cursor = "", done = false; !done; )
    ({ cursor, done } = await cluster
      .replica(datacenter)
      .learnPage({ source: 1 as ReplicaId, cursor }));
}
await setVoters(1, 2, 3);
await one.client.add("counter", 1);
for (const { client } of datacenters) await client.get("counter");

// The second datacenter is cut off while it proposes a read of the counter, and nobody can recover
// that instance. The next write depends on it, so it commits and cannot execute.
cluster.intercept(({ from, to, request: { kind } }) => {
  if (from === 2) return kind === "preAccept" && to === 1 ? "replyLost" : "lost";
  return to === 2 || kind === "recover" || kind === "closePrepare" ? "lost" : "deliver";
});
const propose = (url: string, commands: object[], headers = {}) =>
  fetch(`${url}/v1/proposals`, {
    method: "POST",
    headers: { "content-type": "application/json", "epoxy-timeout-ms": "2000", ...headers },
    body: JSON.stringify({ commands }),
  });
await propose(two.url, [
  { kind: "get", key: "counter" },
  { kind: "set", key: "undecided", value: "1" },
]);
await propose(one.url, [{ kind: "add", key: "counter", delta: 10 }], { "idempotency-key": ONCE });
const open = (await one.store.openInstances(null, 100)).map(instanceName);
const records = await one.store.read("instance", open);
const instance = open.find((_, i) => records[i].phase === "committed" && !records[i].executed);
if (instance === undefined) throw new Error("no committed instance waits to execute");

if (state === "frozen") {
  // The end of the epoch is never decided.
  setVoters(1, 3).catch(() => undefined);
  for (const { store } of [one, datacenters[2]])
    while (!(await store.read("replica", [""]))[0].frozen) await sleep(20);
}
await cluster.stop();

const dumps = await Promise.all(datacenters.map(({ database }) => database.dump()));
const stores = dumps.map((dump) => Buffer.from(dump).toString("latin1"));
writeFileSync(file, brotliCompressSync(JSON.stringify({ takenMs, instance, stores })));
for (const end of ends) await end();
