/**
 * The load generator of every benchmark: clients at every datacenter, in a closed or an open loop,
 * with their latencies.
 */
import { build, type Histogram } from "hdr-histogram-js";
import { openRawClient, type RawClient } from "./raw-client.ts";

/** Builds one request. `fresh` is a sequence number across all clients of a run. */
export type MakeRequest = (
  fresh: number,
  datacenter: number,
) => { readonly path: string; readonly body?: string };
export type Load = {
  readonly apis: readonly string[];
  readonly token?: string | null;
  /** Connections of all datacenters together, spread evenly. */
  readonly clients: number;
  /**
   * Requests per second at each datacenter, as Poisson arrivals. null: a closed loop, in which each
   * response triggers the next request.
   */
  readonly ratePerSecond: number | null;
  readonly warmUpSeconds: number;
  readonly seconds: number;
  readonly makeRequest: MakeRequest;
  /** Called when the measured period begins, and when it ends. */
  readonly onMeasuring?: (isMeasuring: boolean) => void;
  /** Called for each response in the measured period. */
  readonly onLatency?: (ms: number, datacenter: number) => void;
};
/**
 * Latencies in milliseconds. In an open loop they start when the request was due, which avoids
 * coordinated omission.
 */
export type Measured = {
  readonly count: number;
  /** Requests that an overloaded server refused with 429. */
  readonly refused: number;
  readonly errors: number;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p90Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  readonly maxMs: number;
  /** The share of fast-path commits among the responses that report a path. */
  readonly fastShare: number | null;
};
export type LoadResult = {
  readonly each: readonly Measured[];
  readonly all: Measured;
  readonly errorTexts: readonly string[];
};

type Tally = {
  readonly latencyUs: Histogram;
  refused: number;
  errors: number;
  fast: number;
  withPath: number;
};
const errorsMax = 10_000;

/** @throws Error after too many error responses */
export async function runLoad(load: Load): Promise<LoadResult> {
  const tallies = load.apis.map(newTally);
  const errorTexts = new Set<string>();
  const state = { running: true, measuring: false, fresh: 0 };
  const clients = await Promise.all(
    load.apis.map((api, at) => {
      const length = Math.ceil((load.clients - at) / load.apis.length);
      return Promise.all(Array.from({ length }, () => openRawClient(api, load.token)));
    }),
  );

  const once = async (client: RawClient, at: number, dueMs: number): Promise<void> => {
    const { path, body } = load.makeRequest(state.fresh++, at);
    const response = await client.request(path, body);
    const tally = tallies[at];
    if (!state.measuring || tally === undefined) return;
    if (response.status === 429) {
      tally.refused++;
      return;
    }
    // A 404 for an absent key is a success.
    if (response.status !== 200 && response.status !== 404) {
      if (errorTexts.size < 3) errorTexts.add(`${response.status} ${response.body.slice(0, 200)}`);
      if (++tally.errors > errorsMax)
        throw new Error(`too many errors, such as ${[...errorTexts].join(" ")}`);
      return;
    }
    const ms = performance.now() - dueMs;
    tally.latencyUs.recordValue(Math.max(1, Math.round(ms * 1_000)));
    load.onLatency?.(ms, at);
    const commitPath = /"path":"(\w+)"/.exec(response.body)?.[1];
    if (commitPath !== undefined) tally.withPath++;
    if (commitPath === "fast") tally.fast++;
  };
  const closed = async (client: RawClient, at: number) => {
    while (state.running) await once(client, at, performance.now());
  };
  const open = async (free: RawClient[], at: number, perSecond: number) => {
    const inFlight = new Set<Promise<void>>();
    const waiting: number[] = [];
    const begin = (client: RawClient, dueMs: number): void => {
      const pending = once(client, at, dueMs).then(() => {
        inFlight.delete(pending);
        const next = waiting.shift();
        if (next === undefined) free.push(client);
        else begin(client, next);
      });
      inFlight.add(pending);
    };
    await poissonArrivals(
      perSecond,
      () => state.running,
      (dueMs) => {
        // Take the longest-idle connection, since servers close idle connections.
        const client = free.shift();
        if (client === undefined) waiting.push(dueMs);
        else begin(client, dueMs);
      },
    );
    waiting.length = 0;
    await Promise.all(inFlight);
  };

  const { ratePerSecond } = load;
  const loops = Promise.all(
    clients.flatMap((own, at) =>
      ratePerSecond === null
        ? own.map((client) => closed(client, at))
        : [open([...own], at, ratePerSecond)],
    ),
  );
  const pause = (seconds: number) =>
    Promise.race([loops, new Promise((resolve) => setTimeout(resolve, seconds * 1_000))]);
  await pause(load.warmUpSeconds);
  const startMs = performance.now();
  load.onMeasuring?.(true);
  state.measuring = true;
  await pause(load.seconds);
  const tookSeconds = (performance.now() - startMs) / 1_000;
  state.measuring = false;
  load.onMeasuring?.(false);
  state.running = false;
  await loops;
  for (const client of clients.flat()) client.close();
  return {
    each: tallies.map((tally) => measured(tally, tookSeconds)),
    all: measured(sum(tallies), tookSeconds),
    errorTexts: [...errorTexts],
  };
}

/**
 * A Poisson process: requests fall due at this rate, whether or not earlier ones have completed.
 */
export async function poissonArrivals(
  perSecond: number,
  isRunning: () => boolean,
  due: (dueMs: number) => void,
): Promise<void> {
  for (let dueMs = performance.now(); isRunning(); ) {
    for (
      const nowMs = performance.now();
      dueMs <= nowMs;
      dueMs += (-Math.log(1 - Math.random()) * 1_000) / perSecond
    )
      due(dueMs);
    // Yield even if the next request is overdue, so that responses are processed.
    await new Promise((resolve) => setTimeout(resolve, Math.max(0, dueMs - performance.now())));
  }
}

function newTally(): Tally {
  return {
    latencyUs: build({
      lowestDiscernibleValue: 1,
      highestTrackableValue: 120_000_000,
      numberOfSignificantValueDigits: 3,
    }),
    refused: 0,
    errors: 0,
    fast: 0,
    withPath: 0,
  };
}

function sum(tallies: readonly Tally[]): Tally {
  const all = newTally();
  for (const { latencyUs, refused, errors, fast, withPath } of tallies) {
    all.latencyUs.add(latencyUs);
    all.refused += refused;
    all.errors += errors;
    all.fast += fast;
    all.withPath += withPath;
  }
  return all;
}

function measured(
  { latencyUs, refused, errors, fast, withPath }: Tally,
  seconds: number,
): Measured {
  // A percentile is the upper bound of its bucket, which can exceed the maximum.
  const at = (percent: number) =>
    Math.round(Math.min(latencyUs.getValueAtPercentile(percent), latencyUs.maxValue) / 10) / 100;
  return {
    count: latencyUs.totalCount,
    refused,
    errors,
    perSecond: Math.round(latencyUs.totalCount / seconds),
    p50Ms: at(50),
    p90Ms: at(90),
    p99Ms: at(99),
    p999Ms: at(99.9),
    maxMs: Math.round(latencyUs.maxValue / 10) / 100,
    fastShare: withPath === 0 ? null : fast / withPath,
  };
}
