/** The read barrier of a linearizable list (PROPOSAL 61b). */
import { footprints, keyFootprint } from "../../protocol/conflict.ts";
import { covers, frontierSlot } from "../../protocol/frontier.ts";
import { instanceId, instanceName } from "../../protocol/ids.ts";
import type {
  Epoch,
  Frontier,
  InstanceId,
  InstanceRecord,
  Key,
  Slot,
} from "../../protocol/types.ts";
import { type Backoff, backoffMs } from "../../retry/backoff.ts";
import type { Context } from "../core/context.ts";
import { readInstances } from "../core/read-instances.ts";
import { executedPrefix, waitExecuted } from "./executed.ts";
import { queryOpen } from "./read-index.ts";

/**
 * The backoff while waiting for an instance's commands. They come from its owner, while the
 * reply that names the instance comes from another voter. Both arrive at about the same time.
 */
const COMMANDS_BACKOFF: Backoff = { firstMs: 2, maxMs: 16 };
const COMMANDS_ATTEMPTS = 5;

/**
 * Waits until every write to a key with this prefix that any datacenter acknowledged before the
 * call is executed here.
 */
export async function waitForWrites(
  ctx: Context,
  prefix: string,
  deadlineMs: number,
): Promise<void> {
  const { epoch, ids, globalFloor } = await queryOpen(ctx, deadlineMs);
  const executed = await executedPrefix(ctx);
  const named = new Set([
    ...ids.filter((id) => !covers(executed, id)),
    ...idsBetween(executed, globalFloor),
  ]);
  await waitExecuted(ctx, await writersAmong(ctx, [...named], { prefix, epoch }), deadlineMs);
}

function* idsBetween(low: Frontier, high: Frontier): Generator<InstanceId> {
  for (const [replica, top] of high)
    for (let slot = frontierSlot(low, replica) + 1; slot <= top; slot++)
      yield instanceId(replica, slot as Slot);
}

type Wanted = { readonly prefix: string; readonly epoch: Epoch };

/** The instances that may write a key with this prefix. */
async function writersAmong(
  ctx: Context,
  ids: readonly InstanceId[],
  wanted: Wanted,
): Promise<InstanceId[]> {
  const writers: InstanceId[] = [];
  let unknown = ids.filter((id) => !ctx.executed.has(id));
  for (let attempt = 0; attempt < COMMANDS_ATTEMPTS; attempt++) {
    if (unknown.length === 0) break;
    if (attempt > 0)
      await ctx.clock.sleep(backoffMs(COMMANDS_BACKOFF, attempt - 1), ctx.stop.signal);
    const records = new Map<InstanceId, InstanceRecord | null>();
    if (attempt === 0) {
      const known = await ctx.store.readCached("instance", unknown.map(instanceName));
      for (const [i, id] of unknown.entries()) records.set(id, known[i] ?? null);
    } else for await (const [id, record] of readInstances(ctx, unknown)) records.set(id, record);
    unknown = unknown.filter((id) => {
      const changes = changesKeys(records.get(id) ?? null, wanted);
      if (changes === true) writers.push(id);
      return changes === null;
    });
  }
  return [...writers, ...unknown];
}

/**
 * null: not known. An id has the same commands for ever, unless it becomes a Nop, but a record of
 * an earlier epoch may count as absent.
 */
function changesKeys(record: InstanceRecord | null, { prefix, epoch }: Wanted): boolean | null {
  if (record === null || record.epoch !== epoch) return null;
  if (record.value === "nop" && record.phase === "committed") return false;
  const payload = record.initPayload ?? record.value;
  if (payload === null || payload === "nop") return null;
  const start = keyFootprint(prefix as Key);
  for (const [footprint, access] of footprints(payload))
    if (access !== "read" && footprint.startsWith(start)) return true;
  return false;
}
