/** Previous values for watchers. They are optional and local to one replica, so they must never make an execution fail. */

import { FIRST_FORMAT } from "../../protocol/format.ts";
import type { Limits } from "../../protocol/limits.ts";
import { overlay } from "../../protocol/overlay.ts";
import { emptyKeyState } from "../../protocol/state-machine.ts";
import type { Change, View } from "../../protocol/types.ts";
import { changeWeight } from "../../protocol/wire/weight.ts";
import { assertFormat, type Context } from "../core/context.ts";

/**
 * Every execution reads this record in its own transaction. So once it is written, every process of this replica adds previous values to
 * the changes that it appends.
 */
export async function keepPrevious(ctx: Context): Promise<void> {
  assertFormat(ctx, FIRST_FORMAT.previousValues, "watches with previous values");
  const nowMs = ctx.clock.wallMs();
  await ctx.store.transact((tx) => {
    if ((tx.get("previous", "")?.untilMs ?? 0) > nowMs + ctx.limits.previousKeptMs / 2) return;
    tx.put({ kind: "previous", id: "", record: { untilMs: nowMs + ctx.limits.previousKeptMs } });
  });
}

/** Overwrites a corrupt record, which would stop every execution. It holds no vote, and keeping previous values for a day is always safe. */
export async function resetPrevious(ctx: Context): Promise<void> {
  const untilMs = ctx.clock.wallMs() + ctx.limits.previousKeptMs;
  await ctx.store.transact((tx) => tx.put({ kind: "previous", id: "", record: { untilMs } }));
}

/**
 * Adds the previous values to the changes of one component. A tiny request can replace gigabytes, so a change whose previous values do not
 * fit into what is left of `encodedBytesMax` gets none.
 *
 * @param before the state before the component
 */
export function withPrevious(before: View, changes: readonly Change[], limits: Limits): Change[] {
  const latest = overlay(before);
  let bytesLeft = limits.encodedBytesMax;
  return changes.map((change) => {
    const previous = change.writes.flatMap((write) => {
      if (write.kind !== "value") return [];
      const { value, version } = latest.get("value", write.id) ?? emptyKeyState;
      latest.put(write);
      return [{ value, version }];
    });
    const full = { ...change, previous };
    const bytes = changeWeight(full);
    if (bytes > bytesLeft) return change;
    bytesLeft -= bytes;
    return full;
  });
}
