/**
 * Finds out what the instances of a read index touch, so that a reader can skip those that write
 * only other keys (PROPOSAL 60 and 61b).
 */

import { type Backoff, backoffMs } from "../../lib/retry/backoff.ts";
import { footprints } from "../../protocol/conflict.ts";
import { instanceName } from "../../protocol/ids.ts";
import type { Access, Epoch, Footprint, InstanceId, InstanceRecord } from "../../protocol/types.ts";
import type { Context } from "../core/context.ts";
import { readInstances } from "../core/read-instances.ts";
import { hasStatus } from "../core/status.ts";

/**
 * The backoff while waiting for an instance's commands. They come from its owner, while the
 * reply that names the instance comes from another voter. Both arrive at about the same time.
 */
const COMMANDS_BACKOFF: Backoff = { firstMs: 2, maxMs: 16 };
const COMMANDS_ATTEMPTS = 5;

/** For each instance, the wanted footprints that it writes or adds to. Null if it is not known. */
export type Writes = ReadonlyMap<InstanceId, readonly Footprint[] | null>;

/** Leaves out the instances that are executed here. */
export async function unexecutedWrites(
  ctx: Context,
  { ids, epoch }: { readonly ids: readonly InstanceId[]; readonly epoch: Epoch },
  isWanted: (footprint: Footprint) => boolean,
): Promise<Writes> {
  const writes = new Map<InstanceId, readonly Footprint[] | null>();
  const inspect = (id: InstanceId, record: InstanceRecord | null): void => {
    const touched = touchedBy(record, epoch);
    writes.set(
      id,
      touched?.flatMap(([one, access]) => (access !== "read" && isWanted(one) ? [one] : [])) ??
        null,
    );
  };
  // A learner is sent no PreAccept, so it gets the commands only with the Commit.
  const attempts = hasStatus(ctx, "learner") ? 1 : COMMANDS_ATTEMPTS;
  let unknown = ids.filter((id) => !ctx.executed.has(id));
  for (let attempt = 0; attempt < attempts && unknown.length > 0; attempt++) {
    if (attempt === 0) {
      const records = await ctx.store.readCached("instance", unknown.map(instanceName));
      for (const [i, id] of unknown.entries()) inspect(id, records[i] ?? null);
    } else {
      await ctx.clock.sleep(backoffMs(COMMANDS_BACKOFF, attempt - 1), ctx.stop.signal);
      for await (const [id, record] of readInstances(ctx, unknown)) inspect(id, record);
    }
    unknown = unknown.filter((id) => writes.get(id) === null);
  }
  return writes;
}

/**
 * null: not known. An id has the same commands for ever, unless it becomes a Nop, but a record of
 * an earlier epoch may count as absent.
 */
function touchedBy(
  record: InstanceRecord | null,
  epoch: Epoch,
): (readonly [Footprint, Access])[] | null {
  if (record === null || record.epoch !== epoch) return null;
  if (record.value === "nop" && record.phase === "committed") return [];
  const payload = record.initPayload ?? record.value;
  return payload === null || payload === "nop" ? null : [...footprints(payload)];
}
