/**
 * Reads keys as they are executed here, without a request to another datacenter. Every read mode
 * ends with such a read.
 */

import { isReceivingSnapshot } from "../../protocol/chain.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { emptyKeyState } from "../../protocol/state-machine.ts";
import type { Key, KeyState } from "../../protocol/types.ts";
import { type Context, obeyMark } from "../core/context.ts";
import { assertPermits } from "../core/status.ts";
import { byTurn } from "./by-turn.ts";

type Read = { readonly key: Key };

/**
 * @throws EpoxyError notReady during a snapshot transfer, when an absent key may just not have
 *   arrived
 */
export type ReadInTurn = (read: Read) => Promise<KeyState>;

export function createLocalReader(ctx: Context): ReadInTurn {
  return byTurn(ctx.clock, async (reads) => {
    const [states] = await Promise.all([readStates(ctx, reads), assertSnapshotComplete(ctx)]);
    return states;
  });
}

/**
 * For a peer's request. The requests of one message arrive in one tick, so they need not wait for
 * the turn to end.
 * @throws as `ReadInTurn`
 */
export async function readLocal(ctx: Context, key: Key): Promise<KeyState> {
  const [[state]] = await Promise.all([readStates(ctx, [{ key }]), assertSnapshotComplete(ctx)]);
  return state ?? emptyKeyState;
}

/**
 * One state for each read, from the store and never from a cache. A key with several readers is
 * read and decoded once.
 */
export async function readStates(ctx: Context, reads: readonly Read[]): Promise<KeyState[]> {
  const places = new Map<Key, number>();
  for (const { key } of reads) if (!places.has(key)) places.set(key, places.size);
  const [states, [mark]] = await Promise.all([
    ctx.store.read("value", [...places.keys()]),
    ctx.store.read("loss", [""]),
  ]);
  obeyMark(ctx, mark);
  // An instance that the read has waited for may have been executed on a lost record.
  assertPermits(ctx, "readStore");
  return reads.map(({ key }) => states[places.get(key) as number] ?? emptyKeyState);
}

/**
 * Reads the store, since another process may have started a resync.
 * @throws EpoxyError notReady before or during a snapshot transfer
 */
export async function assertSnapshotComplete({
  store,
}: {
  readonly store: Pick<Context["store"], "read">;
}): Promise<void> {
  const [replica] = await store.read("replica", [""]);
  if (replica == null)
    throw new EpoxyError(
      "notReady",
      "this replica is joining: it has no data yet, so use another datacenter",
    );
  if (isReceivingSnapshot(replica))
    throw new EpoxyError(
      "notReady",
      "this replica is learning: its snapshot transfer is not complete",
    );
}
