/**
 * What each cell must keep to. R is the round trip from a request's region to its nearest quorum
 * without the bad region.
 */

import { defaultLimits } from "../../../protocol/limits.ts";
import { thresholds } from "../../../protocol/quorum.ts";
import { builtIn, roundTripMs } from "../../../sim/lab/matrix.ts";
import type { Cell, Result } from "./scene.ts";

const TIGHT_FAULTS = [
  "none",
  "crash",
  "freeze",
  "partition",
  "cut-link",
  "store-100",
  "store-hangs",
  "restart",
];

/** Recover and Accept. */
const RECOVERY_R = 2;

/** The longer of the two healthy regions' hedge delays for the third (LATENCY 72). */
function hedgeDelayR({ regions, bad }: Cell): number {
  const [a, b] = regions.filter((region) => region !== bad);
  const ownerMs = Math.max(roundTripMs(builtIn, a, bad), roundTripMs(builtIn, b, bad));
  const ownerR = ownerMs / roundTripMs(builtIn, a, b);
  return ownerR + Math.max(ownerR / 2, 1);
}

/**
 * The worst request at a healthy region. With five regions it takes 7 R even without a fault, and
 * the hedge delay of a distant owner is up to 9 R (LATENCY 72). A request can wait for more than
 * one such delay if the owner still responds.
 */
function worstBoundR(cell: Cell, quorumMs: number): number {
  const { fault, regions } = cell;
  // The owner still replies, and names instances whose payloads never arrive. Only a missed
  // heartbeat tells that from a large value in transit. The owner is then silent, as after a crash
  // (LATENCY 72a and 74a).
  if (regions.length === 3 && fault === "no-outbound") return 8 + heartbeatGapMs(cell) / quorumMs;
  // An owner that comes back recovers its own instances. The others leave them to it for two hedge
  // delays, and then need two rounds for a recovery of their own (LATENCY 74c).
  if (regions.length === 3 && fault === "return") return 8 + 2 * hedgeDelayR(cell) + RECOVERY_R;
  // If it is then cut off again, the dependencies that it has added meanwhile cost a further hedge
  // delay and recovery (LATENCY 72 and 74).
  if (regions.length === 3 && fault === "flapping")
    return 8 + 3 * hedgeDelayR(cell) + 2 * RECOVERY_R;
  if (regions.length === 3) return TIGHT_FAULTS.includes(fault) || fault === "store-500" ? 8 : 13;
  return TIGHT_FAULTS.includes(fault) ? 13 : 25;
}

/**
 * The worst read at a learner. It waits for the same instances as a read at a voter, after a round
 * trip for its read index. If only the bad region names one of them, the other voters first hear of
 * it by the learner's fetch, which adds its hedge delay and a round trip (LATENCY 73 and 74d).
 */
function worstEdgeBoundMs(cell: Cell): number {
  const healthy = cell.regions.filter((region) => region !== cell.bad);
  const quorumMs = (from: string) =>
    healthy.map((to) => roundTripMs(builtIn, from, to)).sort((a, b) => a - b)[
      thresholds(cell.regions.length).slow - 1
    ] as number;
  const voterMs = Math.max(...healthy.map(quorumMs));
  const learnerMs = quorumMs(cell.learner as string);
  const readMs = worstBoundR(cell, voterMs) * voterMs + learnerMs;
  if (cell.fault === "none") return readMs;
  const ownerMs = roundTripMs(builtIn, cell.learner as string, cell.bad);
  const hedgeMs =
    cell.regions.length === 3
      ? ownerMs + Math.max(ownerMs / 2, learnerMs)
      : 2.25 * (ownerMs + learnerMs);
  return readMs + hedgeMs + learnerMs;
}

/**
 * The longest time between two heartbeats: the interval with its jitter and its rounding to a tick
 * (proposals/loop-timers.ts), and the longest round trip, for which each round waits.
 */
function heartbeatGapMs({ regions }: Cell): number {
  const { syncEveryMs, loopTickMs } = defaultLimits;
  const tripsMs = regions.flatMap((a) => regions.map((b) => roundTripMs(builtIn, a, b)));
  return 1.1 * syncEveryMs + loopTickMs / 2 + Math.max(...tripsMs);
}

/**
 * The median write to the shared key, with three regions. Beside a cut link, it commits on the slow
 * path (2 R), waits for the fetch in flight (up to 1 R), and fetches its dependencies (1 R,
 * LATENCY 73).
 *
 * Unlike a region that is down, one with a slow store keeps starting instances, so most writes can
 * depend on one. Such a write commits on the slow path (2 R), and then waits for the hedge delay
 * and the recovery (LATENCY 72 and 74).
 */
function medianWriteBoundR(cell: Cell): number {
  if (cell.fault === "store-500") return 2 + hedgeDelayR(cell) + RECOVERY_R;
  return cell.fault === "cut-link" ? 4 : 3.5;
}
const MEDIAN_FAULTS = [
  "none",
  "crash",
  "freeze",
  "partition",
  "cut-link",
  "store-500",
  "store-hangs",
];

/**
 * In these rows all regions are slow alike. Their latency has no bound in R, but they must cause no
 * storm of recoveries.
 */
const ALL_SLOW = ["cpu-all", "stores-100", "large"];
const ALL_SLOW_RECOVERED_SHARE = 0.1;

/**
 * The faults with which the bad region can still reach a quorum, so that its own writes must
 * succeed.
 */
const STILL_SERVING = [
  "none",
  "cut-link",
  "loss",
  "store-100",
  "store-500",
  "restart",
  ...ALL_SLOW,
];

const CLIENT_BOUNDS_MS: Readonly<Record<string, number>> = {
  "put fresh": 800,
  put: 800,
  get: 800,
  lock: 1_200,
  "other lock": 1_200,
};
/**
 * Without Virginia, R is twice as long, and a hedged write may wait several R for the recovery of
 * its own first attempt.
 */
const CLIENT_FACTOR_WITHOUT_VA = 1.5;
const CLIENT_BOUNDED_FAULTS = ["none", "crash", "freeze", "partition", "store-hangs"];
/**
 * The rows that also run through the client. No call may fail in them, and no lease may be lost.
 */
export const CLIENT_FAULTS = [...CLIENT_BOUNDED_FAULTS, "cut-link", "store-500", "restart"];

const isOwn = (column: string): boolean => column.startsWith("own");

export const isEdge = (column: string): boolean => column.startsWith("edge");

export function mustSucceed({ fault }: Cell, column: string): boolean {
  return !isOwn(column) || STILL_SERVING.includes(fault);
}

/** One line for each kind of failed request, and for lost leases. No seed may have any. */
export function failuresIn({ cell, columns, counts }: Result): string[] {
  const requests = [...columns]
    .filter(([column]) => mustSucceed(cell, column))
    .map(([column, { failed }]) => [`failed or unfinished ${column}`, failed] as const);
  const leases = ["lost leases", "lock errors"].map(
    (what) => [what, counts.get(what) ?? 0] as const,
  );
  return [...requests, ...leases].flatMap(([what, count]) =>
    count > 0 ? [`${what}: ${count}`] : [],
  );
}

/** One line for each failure, and for each bound that the cell exceeds. */
export function exceededBounds(result: Result): string[] {
  const { cell, columns, counts } = result;
  const { fault } = cell;
  const hasThree = cell.regions.length === 3;
  const exceeded = failuresIn(result);
  const check = (what: string, value: number, bound: number, unit = "") => {
    if (value > bound)
      exceeded.push(
        `${what}: ${Number(value.toFixed(2))}${unit}, bound ${Number(bound.toFixed(2))}${unit}`,
      );
  };
  const counted = (what: string) => counts.get(what) ?? 0;

  for (const [column, { worstMs, worstR, medianR }] of columns) {
    const clientMs = CLIENT_BOUNDS_MS[column];
    if (clientMs !== undefined && hasThree && CLIENT_BOUNDED_FAULTS.includes(fault))
      check(
        `worst ${column}`,
        worstMs,
        clientMs * (cell.bad === "VA" ? CLIENT_FACTOR_WITHOUT_VA : 1),
        " ms",
      );
    if (clientMs !== undefined || isOwn(column) || ALL_SLOW.includes(fault)) continue;
    if (isEdge(column)) check(`worst ${column}`, worstMs, worstEdgeBoundMs(cell), " ms");
    else check(`worst ${column}`, worstR, worstBoundR(cell, worstMs / worstR), " R");
    if (column === "write" && hasThree && MEDIAN_FAULTS.includes(fault))
      check("median write", medianR, medianWriteBoundR(cell), " R");
  }
  // These are the only messages that hedging adds.
  if (fault === "none") for (const what of ["recovered", "fetches"]) check(what, counted(what), 0);
  if (ALL_SLOW.includes(fault))
    check("recovered", counted("recovered"), ALL_SLOW_RECOVERED_SHARE * counted("instances"));
  return exceeded;
}
