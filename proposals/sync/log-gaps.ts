/**
 * The slots that a snapshot covered, and that have no record here. Scans of the log skip them,
 * however many they are (TRUNCATION 9).
 */
import { frontierSlot } from "../../protocol/frontier.ts";
import { instanceId, ownerOf, slotOf } from "../../protocol/ids.ts";
import type { Limits } from "../../protocol/limits.ts";
import type { SlotRange } from "../../protocol/messages.ts";
import type { Frontier, InstanceId, ReplicaId, ResyncRecord, Slot } from "../../protocol/types.ts";
import type { Context } from "../core/context.ts";

/** Older gaps lie far below the global floor. */
const GAPS_KEPT = 256;

export type Gaps = readonly SlotRange[];

/** Reads the gaps again only during and after a change of epochs, which every snapshot leads to. */
export function createGapReader({
  store,
  identity,
}: Pick<Context, "store" | "identity">): () => Promise<Gaps> {
  let known: { readonly epoch: number; readonly gaps: Gaps } = { epoch: 0, gaps: [] };
  return async () => {
    const epoch = identity.replica?.epoch ?? 0;
    if (epoch !== known.epoch || identity.replica?.frozen === true)
      known = { epoch, gaps: (await store.read("resync", [""]))[0]?.gaps ?? [] };
    return known.gaps;
  };
}

/**
 * The gaps after a snapshot up to `prefix`. Short ones are left out, since scans cross them anyway.
 *
 * @param open the instances that have a record above the discarded data, ascending
 */
export function gapsAfter(
  before: ResyncRecord | null,
  prefix: Frontier,
  open: readonly InstanceId[],
  limits: Limits,
): Gaps {
  const gaps = [...(before?.gaps ?? [])];
  for (const [replica, top] of prefix) {
    let last = frontierSlot(before?.discarded.executed ?? [], replica);
    // Commits of the newest slots may have arrived since `open` was listed.
    const end = top - limits.pruneGapMax / 4;
    const slots = open.filter((id) => ownerOf(id) === replica && slotOf(id) < end).map(slotOf);
    for (const slot of [...slots, end]) {
      if (slot - last > limits.pruneGapMax / 4)
        gaps.push({ replica, from: last + 1, to: slot - 1 });
      last = Math.max(last, slot);
    }
  }
  return gaps.slice(-GAPS_KEPT);
}

export function gapAt(gaps: Gaps, column: ReplicaId, slot: number): SlotRange | undefined {
  return gaps.find(({ replica, from, to }) => replica === column && from <= slot && slot <= to);
}

export function idsIn(column: ReplicaId, from: number, to: number): InstanceId[] {
  return Array.from({ length: to - from + 1 }, (_, i) => instanceId(column, (from + i) as Slot));
}
