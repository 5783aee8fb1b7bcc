import { instanceName } from "../../protocol/ids.ts";
import type { InstanceId, InstanceRecord } from "../../protocol/types.ts";
import type { Context } from "./context.ts";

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

/** Returns those of `ids` that are not committed here. */
export async function undecided(ctx: Context, ids: readonly InstanceId[]): Promise<InstanceId[]> {
  const found: InstanceId[] = [];
  for await (const [id, record] of readInstances(ctx, ids))
    if (record?.phase !== "committed") found.push(id);
  return found;
}
