/**
 * Runs the snapshot transfer of a member that was left behind, in one of its servers and without
 * Temporal (TRUNCATION 6).
 */

import { type Backoff, backoffMs } from "../../lib/retry/backoff.ts";
import { isStorageFull } from "../../protocol/errors.ts";
import type { ReplicaId, ResyncTransfer } from "../../protocol/types.ts";
import { type Context, suspected } from "../core/context.ts";
import { about } from "../core/log-subject.ts";
import { roundTripMs } from "../core/round-trips.ts";
import { hasStatus } from "../core/status.ts";
import { createLearner, type Learner } from "./learn.ts";
import type { Resync } from "./resync.ts";
import { peersAhead } from "./resync-sources.ts";

/**
 * A failing source is retried for as long as the transfer has run, within these bounds, since
 * another source starts from nothing.
 */
const SOURCE_TIMEOUT_MS = { least: 2_000, most: 60_000 };
const RETRY_MS = 500;
/**
 * The exponential backoff after a snapshot did not fit, since each attempt deletes and downloads
 * all data.
 */
const FULL_BACKOFF: Backoff = { firstMs: 5_000, maxMs: 300_000 };

/**
 * `failures` counts the transfers that each source has failed. `startMs` is when this process began
 * or took over the current one.
 */
type Driver = {
  readonly learner: Learner;
  readonly failures: Map<ReplicaId, number>;
  startMs: number | null;
  /** How often the store was full since the last complete snapshot. */
  timesFull: number;
};

type Outcome =
  | { readonly kind: "complete" }
  | { readonly kind: "paused" }
  | { readonly kind: "failed" | "full"; readonly problem: string };

export function createResyncStep(
  ctx: Context,
  resync: Pick<Resync, "report">,
): () => Promise<void> {
  const driver: Driver = {
    learner: createLearner(ctx, ctx.processName),
    failures: new Map(),
    startMs: null,
    timesFull: 0,
  };
  return async () => {
    if (!hasStatus(ctx, "receivingSnapshot")) return;
    const discarded = (await ctx.store.read("ends", [""]))[0]?.resyncCause ?? null;
    const [best] = discarded === null ? [] : sourcesOf(ctx, driver, discarded.epoch);
    if (discarded === null || best === undefined) return;
    const claimed = await update(ctx, (stored) => ({
      ...stored,
      driver: ctx.processName,
      source: stored.source || best,
    }));
    if (claimed === null) return;
    const source = claimed.source as ReplicaId;
    const log = about(ctx.log, { peer: source });
    log.info({}, `this datacenter receives a snapshot from datacenter ${source}`);
    const outcome = await transfer(ctx, driver, {
      source,
      from: claimed.cursor,
      discarded: discarded.epoch,
    });
    if (ctx.stop.signal.aborted) return;
    if (outcome.kind === "paused") {
      log.warn({}, "the snapshot transfer pauses, because no source can be reached");
      await update(ctx, (stored) => ({ ...stored, driver: "" }));
      return;
    }
    driver.startMs = null;
    if (outcome.kind === "complete") {
      driver.failures.clear();
      driver.timesFull = 0;
      log.info({}, "the snapshot is complete: this datacenter serves once it has caught up");
      return resync.report(discarded);
    }
    log.warn(
      {},
      `the snapshot transfer from datacenter ${source} failed, and starts again: ${outcome.problem}`,
    );
    driver.failures.set(source, (driver.failures.get(source) ?? 0) + 1);
    if (outcome.kind === "full" && (await awaitSpace(ctx, driver))) return;
    // The claim is released too, since another server may reach a source that this one cannot.
    await update(ctx, () => ({ driver: "", source: 0, cursor: "" }));
  };
}

/**
 * Backs off while it holds the claim, so that no other server starts again meanwhile.
 * @returns whether the transfer keeps its pages, because the capacity has changed or this process
 *   stops
 */
async function awaitSpace(
  { store, clock, limits, stop }: Context,
  driver: Driver,
): Promise<boolean> {
  const delayMs = backoffMs(FULL_BACKOFF, driver.timesFull++);
  const { capacityBytes } = await store.space();
  for (const untilMs = clock.monotonicMs() + delayMs; clock.monotonicMs() < untilMs; ) {
    await clock.sleep(limits.resyncCheckMs, stop.signal);
    if (stop.signal.aborted || (await store.space()).capacityBytes !== capacityBytes) return true;
  }
  return false;
}

/** The reachable members that have executed all of the discarded epoch, the best source first. */
function sourcesOf(ctx: Context, { failures }: Driver, discarded: number): ReplicaId[] {
  const epochOf = (id: ReplicaId): number => ctx.health.get(id)?.epoch ?? 0;
  const failed = (id: ReplicaId): number => failures.get(id) ?? 0;
  return peersAhead(ctx, discarded).sort(
    (a, b) =>
      failed(a) - failed(b) || epochOf(b) - epochOf(a) || roundTripMs(ctx, a) - roundTripMs(ctx, b),
  );
}

/**
 * Changes the stored transfer. Null if there is none, or if another process with a heartbeat drives
 * it.
 */
function update(
  ctx: Context,
  change: (stored: ResyncTransfer) => ResyncTransfer,
): Promise<ResyncTransfer | null> {
  return ctx.store.transact((tx) => {
    const record = tx.get("resync", "");
    if (record?.transfer == null) return null;
    const { driver } = record.transfer;
    const isAlive = (process: string): boolean =>
      tx.get("processes", "")?.processes.some(({ name }) => name === process) ?? false;
    if (driver !== ctx.processName && (isAlive(driver) || !isAlive(ctx.processName))) return null;
    const transfer = change(record.transfer);
    tx.put({ kind: "resync", id: "", record: { ...record, transfer } });
    return transfer;
  });
}

type Run = { readonly source: ReplicaId; readonly from: string; readonly discarded: number };

async function transfer(
  ctx: Context,
  driver: Driver,
  { source, from, discarded }: Run,
): Promise<Outcome> {
  if (from === "" || driver.startMs === null) driver.startMs = ctx.clock.monotonicMs();
  const { learner, startMs } = driver;
  let failingSinceMs: number | null = null;
  for (let cursor = from; !ctx.stop.signal.aborted; ) {
    const askedMs = ctx.clock.monotonicMs();
    try {
      const page = await learner.learnPage({ source, cursor });
      if (page.problem !== undefined) return { kind: "failed", problem: page.problem };
      if (page.done) return { kind: "complete" };
      cursor = page.cursor;
      failingSinceMs = null;
      if ((await update(ctx, () => ({ driver: ctx.processName, source, cursor }))) === null)
        return { kind: "failed", problem: "another server has taken it over" };
    } catch (error) {
      ctx.stopIfInvariantViolated(error);
      ctx.logFailure("a page of the snapshot could not be transferred", error, { peer: source });
      // Without another source to start from, discarding the pages gains nothing.
      if (peersAhead(ctx, discarded).length === 0) break;
      const nowMs = ctx.clock.monotonicMs();
      // The wait for a source that is down counts, since the cluster may have no quorum meanwhile.
      failingSinceMs ??= suspected(ctx, source) ? askedMs : nowMs;
      const ranMs = cursor === "" ? 0 : failingSinceMs - startMs;
      if (
        nowMs - failingSinceMs >=
        Math.min(SOURCE_TIMEOUT_MS.most, Math.max(SOURCE_TIMEOUT_MS.least, ranMs))
      )
        return {
          kind: isStorageFull(error) ? "full" : "failed",
          problem: (error as Error).message,
        };
      await ctx.clock.sleep(RETRY_MS, ctx.stop.signal);
    }
  }
  return { kind: "paused" };
}
