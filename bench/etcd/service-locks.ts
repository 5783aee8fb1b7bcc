/** Measures `lock` of Epoxy's client, as go/locks.go measures etcd's recipe. */
import { setTimeout as sleep } from "node:timers/promises";
import type { createClient } from "../../epoxy-client/src/client.ts";
import { quantile } from "../../sim/lab/quantile.ts";
import type { Latencies, Load, LoadEvent, Measured } from "./load.ts";

type Client = ReturnType<typeof createClient>;
type Lock = (work: () => unknown) => Promise<unknown>;

let runs = 0;

/** @param connect returns a client of this endpoint alone */
export async function runLocks(
  load: Load,
  connect: (endpoint: string) => Client,
  onEvent: (event: LoadEvent) => void,
): Promise<Measured> {
  const { operation, holdMs = 0, ordered = false } = load;
  const run = ++runs;
  const clients = load.endpoints.map(connect);
  const latenciesMs = clients.map((): number[] => []);
  // Opens the connections.
  await Promise.all(clients.map((client, index) => client.lock(`open-${index}`, () => {})));
  onEvent("begin");
  const beganMs = performance.now();
  let begun = 0;
  const mayBegin = (): boolean =>
    "count" in load ? ++begun <= load.count : performance.now() - beganMs < 1_000 * load.seconds;

  async function loop(index: number): Promise<void> {
    const member = index % clients.length;
    const lockAt =
      (at: number): Lock =>
      (work) =>
        (clients.at(at) as Client).lock(`lock-${run}-${index}`, { ordered }, work);
    for (let isFirst = true; mayBegin() || isFirst; isFirst = false) {
      // The random part keeps releases from being in phase with a server's timers.
      const tookMs = await (operation === "lock"
        ? cycle(lockAt(member))
        : handOver(lockAt(member - 1), lockAt(member), holdMs * (1 + Math.random() / 4)));
      latenciesMs[member]?.push(tookMs);
    }
  }
  await Promise.all(Array.from({ length: load.clients }, (_, index) => loop(index)));
  const seconds = (performance.now() - beganMs) / 1_000;
  onEvent("end");
  await Promise.all(clients.map((client) => client.close()));
  const endpoints = latenciesMs.map(summarize);
  return { ...summarize(latenciesMs.flat()), seconds, failed: 0, firstError: "", endpoints };
}

async function cycle(lock: Lock): Promise<number> {
  const beganMs = performance.now();
  await lock(() => {});
  return performance.now() - beganMs;
}

/** @returns the time from the end of the holder's work to the start of the waiter's */
async function handOver(holder: Lock, waiter: Lock, holdMs: number): Promise<number> {
  let waiting: Promise<unknown> = Promise.resolve();
  let releasedMs = 0;
  let acquiredMs = 0;
  await holder(async () => {
    waiting = waiter(() => {
      acquiredMs = performance.now();
    });
    // The waiter can end first only by failing.
    await Promise.race([sleep(holdMs), waiting]);
    releasedMs = performance.now();
  });
  await waiting;
  return acquiredMs - releasedMs;
}

function summarize(latenciesMs: readonly number[]): Latencies {
  const sorted = [...latenciesMs].sort((a, b) => a - b);
  return { requests: sorted.length, p50Ms: quantile(sorted, 0.5), p99Ms: quantile(sorted, 0.99) };
}
