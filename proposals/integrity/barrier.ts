/**
 * The barrier between the rounds of a comparison: a member waits for the instances that the others
 * have executed (INTEGRITY 10).
 */
import { EpoxyError } from "../../protocol/errors.ts";
import { covers, frontierWithin, maxFrontier } from "../../protocol/frontier.ts";
import type { ExecutedInstances } from "../../protocol/messages.ts";
import type { InstanceId } from "../../protocol/types.ts";
import type { Context } from "../core/context.ts";
import { readInstances } from "../core/read-instances.ts";
import { executedPrefix } from "../read/executed.ts";

export const NO_INSTANCES: ExecutedInstances = { prefix: [], listed: [] };

/**
 * A member with this many open instances has a backlog, and reading them all would delay its
 * catch-up.
 */
const OPEN_MAX = 4_096;
const POLL_MS = 25;

/**
 * Includes every instance that the store had executed before the call. Null if the replica has a
 * backlog.
 */
export async function readExecuted(ctx: Context): Promise<ExecutedInstances | null> {
  const open = await ctx.store.openInstances(null, OPEN_MAX);
  if (open.length === OPEN_MAX) return null;
  const unknown = open.filter((id) => !ctx.executed.has(id));
  const waiting = new Set(await unexecuted(ctx, unknown));
  // The prefix is read last, because it covers the instances that have left the open set meanwhile.
  return { listed: open.filter((id) => !waiting.has(id)), prefix: await executedPrefix(ctx) };
}

export function unionOf(sets: readonly ExecutedInstances[]): ExecutedInstances {
  const prefix = maxFrontier(sets.map((set) => set.prefix));
  return {
    prefix,
    listed: [...new Set(sets.flatMap((set) => set.listed))].filter((id) => !covers(prefix, id)),
  };
}

/**
 * Polls the store, since this process's memory may predate a resync. It starts no recovery, because
 * a comparison is never urgent.
 *
 * @throws EpoxyError notReady
 */
export async function awaitExecuted(
  ctx: Context,
  { prefix, listed }: ExecutedInstances,
): Promise<void> {
  const deadlineMs = ctx.clock.monotonicMs() + ctx.limits.compareWaitMs;
  for (let waiting = listed; ; ) {
    const executed = await executedPrefix(ctx);
    if (frontierWithin(prefix, executed)) {
      const above = waiting.filter((id) => !covers(executed, id));
      waiting = await unexecuted(ctx, above);
      if (waiting.length === 0) return;
    }
    if (ctx.clock.monotonicMs() >= deadlineMs || ctx.stop.signal.aborted)
      throw new EpoxyError("notReady", LAGS);
    await ctx.clock.sleep(POLL_MS, ctx.stop.signal);
  }
}

export const LAGS = "it has yet to execute what other datacenters have executed";

async function unexecuted(ctx: Context, ids: readonly InstanceId[]): Promise<InstanceId[]> {
  const found: InstanceId[] = [];
  for await (const [id, record] of readInstances(ctx, ids))
    if (record?.executed !== true) found.push(id);
  return found;
}
