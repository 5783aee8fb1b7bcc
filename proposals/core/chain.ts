/** Learns the config chain from peers. It has one link per epoch (RECONFIGURE 8 and 14). */
import { PAGE_LINKS_MAX } from "../../protocol/chain.ts";
import { learnLinks } from "../../protocol/cluster.ts";
import type { ChainLink, ReplicaId } from "../../protocol/types.ts";
import { applyWrites, type Context } from "./context.ts";
import { sha256 } from "./hash.ts";
import { loadIdentity } from "./identity.ts";
import { about } from "./log-subject.ts";

/**
 * Stores decided links of the chain. The sender is trusted that they are decided; their hashes
 * prove that they follow each other.
 */
export async function learnChain(ctx: Context, links: readonly ChainLink[]): Promise<void> {
  const newest = ctx.identity.chain.at(-1)?.epoch ?? 0;
  if (ctx.identity.replica === null || links.every((link) => link.epoch <= newest)) return;
  await ctx.store.transact((tx) =>
    applyWrites(tx, learnLinks(tx, links, sha256, ctx.formats).writes),
  );
  await loadIdentity(ctx);
  const link = ctx.identity.chain.at(-1);
  // The link was stored just now, or earlier by another process of this replica.
  if (link === undefined || link.epoch <= newest) return;
  about(ctx.log, { epoch: link.epoch }).info(
    { voters: link.voters },
    "learned the next epoch's voters",
  );
  ctx.followChain();
}

/**
 * Stores links piggybacked on a reply, in the background. If that fails, the next sync delivers
 * them again.
 */
export function takeLinks(ctx: Context, links: readonly ChainLink[]): void {
  learnChain(ctx, links).catch((error) => {
    ctx.stopIfInvariantViolated(error);
    ctx.logFailure(
      "the new links of the config chain could not be stored; the next sync brings them again",
      error,
    );
  });
}

export async function fetchChain(ctx: Context, peer: ReplicaId): Promise<void> {
  const afterEpoch = ctx.identity.chain.at(-1)?.epoch ?? 0;
  const { reply } = await ctx.peers.request(
    peer,
    { kind: "fetchConfig", afterEpoch },
    { timeoutMs: ctx.limits.peerTimeoutMs, signal: ctx.stop.signal },
  );
  if (reply.kind !== "config") return;
  await learnChain(ctx, reply.links);
  if (reply.links.length === PAGE_LINKS_MAX && ctx.identity.chain.length > afterEpoch)
    await fetchChain(ctx, peer);
}
