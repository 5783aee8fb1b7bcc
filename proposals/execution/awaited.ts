import type { InstanceId } from "../../protocol/types.ts";
import type { Context } from "../core/context.ts";
import { readInstances } from "../core/read-instances.ts";
import { hasStatus } from "../core/status.ts";
import { executeAwaited } from "./execute.ts";

/**
 * Reads instances that requests wait for, since another process of this replica may have committed
 * or executed them. Wakes the waiters of those that are executed, and executes those that can be.
 *
 * @returns the instances that are not decided here
 */
export async function pollAwaited(ctx: Context, ids: readonly InstanceId[]): Promise<InstanceId[]> {
  const missing: InstanceId[] = [];
  const committed: InstanceId[] = [];
  // This process commits the instances that it leads. An instance in `blocked` is committed, and
  // continues with the one it waits for. Neither holds during a backoff, when another server does
  // that work (LATENCY 77).
  const isBackingOff = hasStatus(ctx, "backingOff");
  const isOpen = (id: InstanceId) =>
    !ctx.executed.has(id) &&
    (isBackingOff || (!ctx.inFlight.leading.has(id) && !ctx.blocked.by.has(id)));
  for await (const [id, record] of readInstances(ctx, ids.filter(isOpen))) {
    if (record === null || record.phase !== "committed") missing.push(id);
    else if (record.executed) ctx.executed.add(id);
    else committed.push(id);
  }
  for (const id of ids) if (ctx.executed.has(id)) ctx.waiters.wake(id);
  if (!isBackingOff)
    await executeAwaited(ctx, [...committed, ...ids.filter((id) => ctx.blocked.by.has(id))]);
  return missing;
}
