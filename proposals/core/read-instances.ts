import { instanceName } from "../../protocol/ids.ts";
import type { InstanceId, InstanceRecord } from "../../protocol/types.ts";
import type { Context } from "./context.ts";

/** Many instances below this size may be read at once. */
const SHORT_INSTANCE_BYTES = 16 * 1024;

/**
 * Reads instances from the store in small pages. Each may take megabytes, and the size of one does
 * not predict the next.
 */
export async function* readInstances(
  { store, limits }: Pick<Context, "store" | "limits">,
  ids: readonly InstanceId[],
): AsyncGenerator<readonly [InstanceId, InstanceRecord | null]> {
  for (let at = 0; at < ids.length; at += limits.catchUpBatch) {
    const page = ids.slice(at, at + limits.catchUpBatch);
    const records = await store.read("instance", page.map(instanceName));
    for (const [i, id] of page.entries()) yield [id, records[i] ?? null];
  }
}

/**
 * Reads instances that will not be needed again, in any order, and removes them from the cache.
 * They may be stale. The short ones that the cache lacks take one read for all.
 */
export async function* takeInstances(
  ctx: Pick<Context, "store" | "limits">,
  ids: readonly InstanceId[],
): AsyncGenerator<readonly [InstanceId, InstanceRecord | null]> {
  const cached = ctx.store.evict("instance", ids.map(instanceName));
  const missing = ids.filter((_, i) => cached[i] === undefined);
  for (const [i, record] of cached.entries())
    if (record !== undefined) yield [ids[i] as InstanceId, record];
  if (missing.length === 0) return;
  const names = missing.map(instanceName);
  const short = await ctx.store.readShort("instance", names, SHORT_INSTANCE_BYTES);
  for (const [i, record] of short.entries())
    if (record !== null) yield [missing[i] as InstanceId, record];
  const longOrAbsent = missing.filter((_, i) => short[i] === null);
  yield* readInstances(ctx, longOrAbsent);
}

/** Returns those of `ids` that are not committed here. */
export async function undecided(ctx: Context, ids: readonly InstanceId[]): Promise<InstanceId[]> {
  const found: InstanceId[] = [];
  for await (const [id, record] of readInstances(ctx, ids))
    if (record?.phase !== "committed") found.push(id);
  return found;
}
