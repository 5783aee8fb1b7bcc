/**
 * Loads and reports this replica's identity, epoch and config chain. The store is authoritative,
 * since several processes share it.
 */

import type { RequestHeader } from "../../protocol/messages.ts";
import type { Epoch, ReplicaId, ReplicaState } from "../../protocol/types.ts";
import type { Context } from "./context.ts";

/** A chain of up to this many links costs less to decode than a second round trip to the store. */
const SHORT_CHAIN_LINKS = 16;

/** The header that identifies this replica in every request. */
export function requestHeader(ctx: Context, to: ReplicaId | 0): RequestHeader {
  const { replica } = ctx.identity;
  return {
    clusterId: replica?.clusterId ?? "",
    from: (replica?.self ?? 0) as ReplicaId,
    to,
    incarnation: ctx.identity.incarnation,
    epoch: (replica?.epoch ?? 0) as Epoch,
    counter: ctx.store.counter(),
  };
}

/** Reloads the identity and the chain from the store. */
export async function loadIdentity(ctx: Context): Promise<void> {
  if (ctx.identity.chain.length > SHORT_CHAIN_LINKS && hasCachedChain(ctx, ctx.identity.replica)) {
    const [replica = null] = await ctx.store.read("replica", [""]);
    if (hasCachedChain(ctx, replica)) return ctx.identity.update(replica, ctx.identity.chain);
  }
  // Both reads begin together, so that a call that began earlier does not overwrite one of the two
  // with an older value.
  const [[replica], [chain]] = await Promise.all([
    ctx.store.read("replica", [""]),
    ctx.store.read("chain", [""]),
  ]);
  const before = { links: ctx.identity.chain.length, epoch: ctx.identity.replica?.epoch };
  ctx.identity.update(replica ?? null, chain?.links ?? []);
  const isNewChain = before.links !== ctx.identity.chain.length;
  if (isNewChain) ctx.health.markVoters(ctx.identity.chain.at(-1)?.voters ?? []);
  // An epoch change can remove dependencies, so retry all blocked instances.
  if (isNewChain || before.epoch !== ctx.identity.replica?.epoch) ctx.blocked.releaseAll();
}

/**
 * A replica is frozen while its chain has a later epoch (RECONFIGURE step 8), so its record can
 * show that the chain has not grown.
 */
function hasCachedChain({ identity }: Context, replica: ReplicaState | null): boolean {
  const cached = identity.replica;
  return (
    replica?.frozen === false &&
    replica.epoch === identity.chain.length &&
    replica.epoch === cached?.epoch &&
    replica.clusterId === cached.clusterId
  );
}
