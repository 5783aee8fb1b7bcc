/**
 * The workload of every run: clients at every datacenter, most of them on few keys, each write with
 * a value of its own.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Operation } from "../../../sim/checker/history.ts";
import type { Rng } from "../../../sim/random.ts";
import { type Api, apiAt } from "../../support/api.ts";
import type { Recorder } from "../../support/recorder.ts";
import { eventually } from "../../support/wait.ts";
import { type Server, serversOf, type TortureCluster } from "./cluster.ts";
import { sendUntilKnown } from "./retry.ts";

export const clientTimeoutMs = 2_000;
const clientsEach = 3;
const hotShare = 0.8;
/**
 * Between two operations of one client: with nine clients some 200 operations a second, which two
 * slow cores can carry.
 */
const restMsUsual = 40;
/** The backoff after a rejection. */
const refusedMs = 100;
const largeBytes = 64 * 1024;
const readTogether = 8;
const kinds = {
  get: 34,
  getLocal: 4,
  getOptimistic: 4,
  set: 24,
  checkAndSet: 14,
  cas: 10,
  delete: 10,
} as const;

export type Load = {
  /**
   * Redirects one datacenter's clients to another. Resolves when none of their requests is in
   * flight at the old one.
   */
  move(from: number, to: number): Promise<void>;
  /** Resolves when all requests now in flight have finished. */
  drain(): Promise<void>;
  stop(): Promise<void>;
};

export function keysOf(prefix: string): {
  readonly hot: string[];
  readonly cold: string[];
  readonly counters: string[];
} {
  const named = (name: string, count: number) =>
    Array.from({ length: count }, (_, i) => `${prefix}${name}/${i}`);
  return { hot: named("hot", 5), cold: named("cold", 15), counters: named("counter", 2) };
}

type LoadInput = {
  readonly cluster: TortureCluster;
  readonly recorder: Recorder;
  readonly prefix: string;
  readonly rng: Rng;
  readonly restMsMax?: number | undefined;
};

export function startLoad({
  cluster,
  recorder,
  prefix,
  rng,
  restMsMax = restMsUsual,
}: LoadInput): Load {
  const going = { is: true };
  const drivers = cluster.datacenters.flatMap((datacenter) =>
    Array.from({ length: clientsEach }, (_, k): Driver => {
      const retries = k === clientsEach - 1;
      // A retrying client uses several datacenters, so its responses must not count for one of
      // them.
      const name = retries ? `again-${datacenter}` : `dc-${datacenter}.${k}`;
      const own = rng.fork(`${datacenter}.${k}`);
      return {
        cluster,
        recorder,
        prefix,
        name,
        number: datacenter * clientsEach + k,
        rng: own,
        restMsMax,
        going,
        retries,
        server: retries ? null : k,
        target: datacenter,
        inFlightAt: null,
        done: 0,
      };
    }),
  );
  const clients = drivers.map(drive);
  return {
    async move(from, to) {
      const moved = drivers.filter(({ target }) => target === from);
      for (const driver of moved) driver.target = to;
      while (moved.some(({ inFlightAt }) => inFlightAt === from)) await sleep(5);
    },
    async drain() {
      const before = drivers.map(({ done }) => done);
      while (drivers.some(({ done, inFlightAt }, i) => inFlightAt !== null && done === before[i]))
        await sleep(5);
    },
    async stop() {
      going.is = false;
      await Promise.all(clients);
    },
  };
}

type Driver = {
  readonly cluster: TortureCluster;
  readonly recorder: Recorder;
  readonly prefix: string;
  readonly name: string;
  readonly rng: Rng;
  /** Among all clients of a run. */
  readonly number: number;
  readonly restMsMax: number;
  readonly going: { is: boolean };
  /**
   * Whether it retries a write with an unknown outcome at the other servers, with the same
   * idempotency key.
   */
  readonly retries: boolean;
  /**
   * The server that it is pinned to, so that a paused server does not block the clients of its
   * sibling. null: round robin.
   */
  readonly server: number | null;
  /** The datacenter of its next operation, and that of the one in flight. */
  target: number;
  inFlightAt: number | null;
  /** Operations so far. */
  done: number;
};

function urlsBut(cluster: TortureCluster, own: Api): string[] {
  return cluster.datacenters
    .flatMap((each) => cluster.endpoints(each).map(({ url }) => url))
    .filter((url) => url !== own.url);
}

/** One outstanding operation after the other. */
async function drive(driver: Driver): Promise<void> {
  const { cluster, recorder, prefix, name, rng, going } = driver;
  const { hot, cold, counters } = keysOf(prefix);
  const seen = new Map<string, { readonly value: string | null; readonly version: number }>();
  for (let n = 0; going.is; n++) {
    const key = rng.pick(rng.chance(hotShare) ? hot : cold);
    const value = `${name}#${n}${n % 60 === 59 ? "x".repeat(largeBytes) : ""}`;
    driver.inFlightAt = driver.target;
    const apis = cluster.endpoints(driver.target);
    const own = apis[(driver.server ?? n) % apis.length] as Api;
    const api = driver.retries
      ? apiAt(own.url, sendUntilKnown(rng.shuffle(urlsBut(cluster, own)), cluster.send))
      : own;
    const last = seen.get(key) ?? { value: null, version: 0 };
    const done = await (async (): Promise<Operation> => {
      // Deltas are unique, so that an add executed twice cannot pass for another one whose outcome
      // is unknown.
      if (rng.chance(0.06))
        return recorder.add(name, api, rng.pick(counters), n * 100 + driver.number);
      if (rng.chance(0.03)) return recorder.get(name, api, rng.pick(counters));
      switch (rng.weighted(kinds)) {
        case "get":
          return recorder.get(name, api, key);
        case "getLocal":
          return recorder.get(name, own, key, "local");
        case "getOptimistic":
          return recorder.get(name, api, key, "optimistic");
        case "set":
          return recorder.set(name, api, key, value);
        case "checkAndSet":
          return recorder.checkAndSet(name, api, key, {
            expectOneOf: [null, last.value],
            newValue: value,
          });
        case "cas":
          return recorder.checkAndSet(name, api, key, {
            expectVersion: last.version,
            newValue: value,
          });
        case "delete":
          return recorder.delete(name, api, key);
      }
    })();
    driver.inFlightAt = null;
    driver.done++;
    if (done.op === "get" && done.status === "ok")
      seen.set(done.key, { value: done.result?.value ?? null, version: done.result?.version ?? 0 });
    await sleep(done.status === "fail" ? refusedMs : rng.between(0, driver.restMsMax));
  }
}

/**
 * Readiness does not prove service. At each server of these datacenters, retries a read of a hot
 * key and a write of a separate key until both succeed.
 * @throws Error after `withinMs`
 */
export async function untilServed(
  cluster: TortureCluster,
  recorder: Recorder,
  prefix: string,
  which: readonly number[],
  withinMs: number,
): Promise<void> {
  const key = keysOf(prefix).hot[0] as string;
  let writes = 0;
  const serves = async (datacenter: number, api: Api) => {
    const client = `final.served-${datacenter}`;
    const read = await recorder.get(client, api, key);
    const written = await recorder.set(
      client,
      api,
      `${prefix}served/${datacenter}`,
      `served ${++writes}`,
    );
    return read.status === "ok" && written.status === "ok";
  };
  await Promise.all(
    serversOf(cluster, which).map(({ datacenter, name, api }) =>
      eventually(`${name} serves a linearizable read and a write`, withinMs, () =>
        serves(datacenter, api),
      ),
    ),
  );
}

/**
 * Reads every used key from every server, so that the history exposes lost writes. It retries,
 * because a restarted server may need seconds to catch up.
 * @returns the reads that never succeeded
 */
export async function readAll(
  cluster: TortureCluster,
  recorder: Recorder,
  which: readonly number[],
): Promise<string[]> {
  const keys = [
    ...new Set(
      recorder.operations.flatMap((operation) => ("key" in operation ? [operation.key] : [])),
    ),
  ];
  const unread: string[] = [];
  const read = async (key: string, { datacenter, name, api }: Server) => {
    for (let i = 0; i < 15; i++) {
      const { status } = await recorder.get(`final.${datacenter}`, api, key);
      if (status === "ok") return;
      await sleep(200);
    }
    unread.push(`${key} at ${name}`);
  };
  while (keys.length > 0)
    await Promise.all(
      keys
        .splice(0, readTogether)
        .flatMap((key) => serversOf(cluster, which).map((server) => read(key, server))),
    );
  return unread;
}
