/**
 * Where the owner and one more voter are a slow quorum, that voter's accept decides the instance
 * (PROPOSAL 24a).
 */
import { chainOf, linkOf } from "./chain.ts";
import { ownerOf } from "./ids.ts";
import type { AcceptorReply, AcceptorRequest, PeerRequestOf } from "./messages.ts";
import { thresholds } from "./quorum.ts";
import type { ChainLink, Epoch, View } from "./types.ts";

/**
 * Whether a voter commits what it accepts from the owner in this epoch. That needs a slow quorum of
 * two, since the voter knows of no other accepts (PROPOSAL 24a).
 */
export function votersCommitIn(chain: readonly ChainLink[], epoch: Epoch): boolean {
  const link = linkOf(chain, epoch);
  return link !== null && thresholds(link.voters.length).slow === 2;
}

/**
 * The Commit that this replica's reply to `request` implies, or null. It may be applied only after
 * the reply's writes are durable.
 */
export function impliedCommit(
  view: View,
  request: AcceptorRequest,
  reply: AcceptorReply,
): PeerRequestOf<"commit"> | null {
  if (request.kind !== "accept" || reply.kind !== "acceptOk") return null;
  const { id, epoch, ballot, value, deps } = request;
  // Only the owner accepts before it sends Accept (PROPOSAL 20). The coordinator of a recovery may
  // never accept its own proposal.
  if (ballot.counter !== 0 || value === "nop") return null;
  if (view.get("replica", "")?.self === ownerOf(id) || !votersCommitIn(chainOf(view), epoch))
    return null;
  return { kind: "commit", id, epoch, value, deps };
}
