/** Runs the snapshot transfer of a member that was left behind, in one of its servers and without Temporal (TRUNCATION step 6). */
import type { ReplicaId, ResyncTransfer } from "../../protocol/types.ts";
import { type Context, suspected } from "../core/context.ts";
import { isReceivingSnapshot } from "../core/identity-cache.ts";
import { about } from "../core/log-subject.ts";
import { roundTripMs } from "../core/round-trips.ts";
import { createLearner, type Learner } from "./learn.ts";
import type { Resync } from "./resync.ts";

/** A failing source is retried for as long as the transfer has run, within these bounds, since another source starts from nothing. */
const SOURCE_TIMEOUT_MS = { least: 2_000, most: 60_000 };
const RETRY_MS = 500;

/** `failures` counts the transfers that each source has failed. */
type Driver = { readonly learner: Learner; readonly failures: Map<ReplicaId, number> };

export function createResyncStep(ctx: Context, resync: Pick<Resync, "report">): () => Promise<void> {
  const driver: Driver = { learner: createLearner(ctx, ctx.processName), failures: new Map() };
  return async () => {
    if (!isReceivingSnapshot(ctx.identity.replica)) return;
    const discarded = (await ctx.store.read("ends", [""]))[0]?.differed ?? null;
    const [best] = discarded === null ? [] : sourcesOf(ctx, driver, discarded.epoch);
    if (discarded === null || best === undefined) return;
    const claimed = await update(ctx, (stored) => ({ ...stored, driver: ctx.processName, source: stored.source || best }));
    if (claimed === null) return;
    const source = claimed.source as ReplicaId;
    const log = about(ctx.log, { peer: source });
    log.info({}, `this datacenter receives a snapshot from datacenter ${source}`);
    const problem = await transfer(ctx, driver, source, claimed.cursor);
    if (ctx.stop.signal.aborted) return;
    if (problem === null) {
      driver.failures.clear();
      log.info({}, "the snapshot is complete: this datacenter serves once it has caught up");
      return resync.report(discarded);
    }
    log.warn({}, `the snapshot transfer from datacenter ${source} failed, and starts again: ${problem}`);
    driver.failures.set(source, (driver.failures.get(source) ?? 0) + 1);
    // The claim is released too, since another server may reach a source that this one cannot.
    await update(ctx, () => ({ driver: "", source: 0, cursor: "" }));
  };
}

/** The reachable members that have executed all of the discarded epoch, the best source first. */
function sourcesOf(ctx: Context, { failures }: Driver, discarded: number): ReplicaId[] {
  const epochOf = (id: ReplicaId): number => ctx.health.get(id)?.epoch ?? 0;
  const failed = (id: ReplicaId): number => failures.get(id) ?? 0;
  // A learner may have truncated the log that a voter needs with its snapshot.
  const votes = (id: ReplicaId): number => Number(ctx.identity.chain.at(-1)?.voters.includes(id));
  return [...ctx.health.all.keys()]
    .filter((id) => !suspected(ctx, id) && epochOf(id) > discarded)
    .sort((a, b) => votes(b) - votes(a) || failed(a) - failed(b) || epochOf(b) - epochOf(a) || roundTripMs(ctx, a) - roundTripMs(ctx, b));
}

/** Changes the stored transfer. Null if there is none, or if another process with a heartbeat drives it. */
function update(ctx: Context, change: (stored: ResyncTransfer) => ResyncTransfer): Promise<ResyncTransfer | null> {
  return ctx.store.transact((tx) => {
    const record = tx.get("resync", "");
    if (record?.transfer == null) return null;
    const { driver } = record.transfer;
    const isAlive = (process: string): boolean => tx.get("processes", "")?.processes.some(({ name }) => name === process) ?? false;
    if (driver !== ctx.processName && (isAlive(driver) || !isAlive(ctx.processName))) return null;
    const transfer = change(record.transfer);
    tx.put({ kind: "resync", id: "", record: { ...record, transfer } });
    return transfer;
  });
}

/** @returns why the transfer from this source was given up, or null once it is complete */
async function transfer(ctx: Context, { learner }: Driver, source: ReplicaId, from: string): Promise<string | null> {
  const startMs = ctx.clock.monotonicMs();
  let failingSinceMs: number | null = null;
  for (let cursor = from; !ctx.stop.signal.aborted; ) {
    try {
      const page = await learner.learnPage({ source, cursor });
      if (page.done || page.problem !== undefined) return page.problem ?? null;
      [cursor, failingSinceMs] = [page.cursor, null];
      if ((await update(ctx, () => ({ driver: ctx.processName, source, cursor }))) === null) return "another server has taken it over";
    } catch (error) {
      ctx.fatal(error);
      const nowMs = ctx.clock.monotonicMs();
      failingSinceMs ??= nowMs;
      const ranMs = cursor === "" ? 0 : failingSinceMs - startMs;
      if (nowMs - failingSinceMs >= Math.min(SOURCE_TIMEOUT_MS.most, Math.max(SOURCE_TIMEOUT_MS.least, ranMs)))
        return (error as Error).message;
      await ctx.clock.sleep(RETRY_MS, ctx.stop.signal);
    }
  }
  return "this server is stopping";
}
