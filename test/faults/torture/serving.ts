/** Whether a cluster serves while its members change, and how long its writes wait for that. */
import type { Operation } from "../../../sim/checker/history.ts";
import { wasPaused } from "../../support/process-pause.ts";
import type { Run } from "./case.ts";
import { inMs } from "./figures.ts";
import { largestGaugeAt } from "./scrape.ts";

/** What a change of voters may cost, besides so many round trips. */
const pauseMsMax = 500;
const pauseRoundTripsMax = 8;

/** Every request sent meanwhile must succeed. */
export async function serving(run: Run, during: () => Promise<void>): Promise<void> {
  const before = run.recorder.operations.length;
  await during();
  await run.load.drain();
  const requests = run.recorder.operations.slice(before);
  // After a process pause, a server briefly considers its peers unreachable and rejects requests.
  const failed = requests.filter(
    ({ status, endNs }) => status !== "ok" && !(status === "fail" && wasPaused(inMs(endNs ?? 0n))),
  );
  run.count("requests meanwhile", requests.length);
  run.count("requests that failed", failed.length);
  for (const each of failed.slice(0, 5))
    run.violation(
      `${each.op} of ${each.client} ended with ${each.status} after ${Math.round(tookMs(each))} ms`,
    );
}

function isWrite({ op }: Operation): boolean {
  return op === "set" || op === "delete" || op === "checkAndSet" || op === "add";
}

function tookMs({ startNs, endNs }: Operation): number {
  return Number(endNs ?? startNs) / 1e6 - Number(startNs) / 1e6;
}

function longestWriteMs(operations: readonly Operation[]): number {
  return operations.filter(isWrite).reduce((most, each) => Math.max(most, tookMs(each)), 0);
}

/** The longest time in which no write of any client succeeded. */
export function longestPauseMs(operations: readonly Operation[], fromNs: bigint): number {
  const ends = operations
    .filter(isWrite)
    .map(({ endNs, startNs }) => (Number(endNs ?? startNs) - Number(fromNs)) / 1e6);
  let last = 0;
  let most = 0;
  for (const end of ends.sort((a, b) => a - b)) {
    most = Math.max(most, end - last);
    last = end;
  }
  return most;
}

/** The largest round trip between datacenters as their servers measure it now. */
export async function roundTripMs({ cluster }: Run): Promise<number> {
  const alive = cluster.datacenters.filter((each) => cluster.pid(each, "server") !== null);
  const each = await Promise.all(
    alive.map((at) => largestGaugeAt(cluster.api(at), "epoxy_peer_smoothed_round_trip_seconds")),
  );
  return 1000 * Math.max(0, ...each);
}

export function pauseAllowedMs(roundTrip: number): number {
  return Math.round(pauseRoundTripsMax * roundTrip + pauseMsMax);
}

/**
 * Records and checks the longest write outage since `startNs`.
 * @param roundTrip measured beforehand, in milliseconds
 * @returns the outage in milliseconds
 */
export async function checkPause(
  run: Run,
  name: string,
  { startNs, roundTrip }: { readonly startNs: bigint; readonly roundTrip: number },
): Promise<number> {
  // Wait for the requests in flight, because an ongoing outage cannot be measured yet.
  await run.load.drain();
  const during = run.recorder.operations.filter(({ endNs }) => (endNs ?? 0n) >= startNs);
  const pauseMs = Math.round(longestPauseMs(during, startNs));
  // A round trip includes the wait for a CPU, so it grows with the number of members that share the
  // machine. test/sim/voters.test.ts checks the same bound in virtual time, where the round trip is
  // fixed.
  const longerRoundTrip = Math.max(roundTrip, await roundTripMs(run));
  const allowedMs = pauseAllowedMs(longerRoundTrip);
  run.most(`${name}: longest write, ms`, Math.round(longestWriteMs(during)));
  run.most(
    `${name}: largest round trip before or after, ms`,
    Math.round(longerRoundTrip * 10) / 10,
  );
  run.most(`${name}: longest time without a write, ms`, pauseMs);
  if (pauseMs > allowedMs)
    run.violation(`${name}: no write succeeded for ${pauseMs} ms, where ${allowedMs} are allowed`);
  return pauseMs;
}
