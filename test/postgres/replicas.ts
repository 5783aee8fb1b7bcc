/** A cluster of three replicas in this process, of which some keep their state in PostgreSQL. */
import type { Replica } from "../../proposals/api.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import type { DatabaseStore } from "../../store/database.ts";
import { runCli } from "../cli/api-stub.ts";
import { createMemoryCluster } from "../support/steady-cluster.ts";
import { set } from "../support/virtual-cluster.ts";
import { openStore, retried, type Test } from "./stores.ts";

const env = { EPOXY_STORE: "", EPOXY_REDIS: "", REDIS_URL: "", EPOXY_FAILOVER: "" };

export const acceptTimeline = (url: string, ...more: string[]) =>
  runCli(["accept-timeline", "--store", url, ...more], { env });
/** As the guide runs it, with the store in the environment. */
export const acceptTimelineFromEnv = (url: string) =>
  runCli(["accept-timeline"], { env: { ...env, EPOXY_STORE: url } });

/** @param urls the stores by datacenter. The other datacenters have theirs in memory */
export async function formReplicas(t: Test, urls: Readonly<Record<number, string>>) {
  const cluster = await createMemoryCluster({ datacenters: 3 });
  t.after(() => cluster.stop());
  const stores = new Map<number, DatabaseStore>();
  const stop = async (number: number) => {
    await cluster.process(number).stop();
    await stores.get(number)?.close();
  };
  const start = async (number: number) => {
    let replica: Replica | null = null;
    const store = await openStore(t, urls[number], {
      onStateChange: (isReachable) => void (isReachable && replica?.verifyStorage()),
    });
    stores.set(number, store);
    replica = (await cluster.start(number, { store: () => store })).replica;
  };
  for (const number of Object.keys(urls).map(Number)) {
    await stop(number);
    await start(number);
  }
  await cluster.form(3);
  return {
    cluster,
    stop,
    start,
    write: (number: number, value: string) =>
      retried(() => cluster.propose(number, set("k", value))),
    read: (number: number) => retried(() => cluster.read(number, "k")),
  };
}

/**
 * Retries a request that gets `noQuorum`, and so had no effect. Only for a test that has taken a
 * majority down.
 */
export function retryNoQuorum<T>(request: () => Promise<T>): Promise<T> {
  return retried(() =>
    request().catch((error) =>
      Promise.reject(error.code === "noQuorum" ? new EpoxyError("notReady", error.message) : error),
    ),
  );
}
