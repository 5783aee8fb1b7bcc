/** Reports a learner's status to the coordinator's datacenter, which may be this one. */

import { EpoxyError, ERRORS, type ErrorCode, PEER_REFUSALS } from "../../protocol/errors.ts";
import type { PeerReply, PeerReplyOf } from "../../protocol/messages.ts";
import type { ReplicaId } from "../../protocol/types.ts";
import { type Context, edgeMembers, membersOf, requireIdentity } from "../core/context.ts";
import { REMOVED, UNKNOWN } from "../core/health.ts";
import { loadIdentity } from "../core/identity.ts";
import { reportedStatus } from "../core/status.ts";
import { loadReports } from "../sync/reports.ts";
import { loadMembers } from "./members.ts";

export async function reportStatus(ctx: Context, learnId: string): Promise<void> {
  await loadIdentity(ctx);
  // The newest link may name a former coordinator, and the snapshot has the current one.
  await loadMembers(ctx);
  const { self, epoch } = requireIdentity(ctx);
  const coordinator = coordinatorOf(ctx);
  const status = reportedStatus(ctx);
  if (coordinator === self)
    return ctx.workflows.replicaStatusChanged({ id: self, status, epoch, learnId });
  const { reply } = await ctx.peers.request(
    coordinator,
    { kind: "updateReplicaStatus", replica: self, status, learnId },
    { timeoutMs: ctx.limits.peerTimeoutMs },
  );
  expect(reply, "ok", `replica ${coordinator}`);
}

/**
 * Reports for an unreachable edge member, which cannot repeat its report to a new coordinator. Only
 * a member with a complete snapshot activates an epoch (RECONFIGURE 3e).
 */
export async function reportLearned(
  ctx: Context,
  id: ReplicaId,
  learnId: string,
): Promise<boolean> {
  await loadReports(ctx);
  const epoch = ctx.health.get(id)?.reported.epoch ?? 0;
  if (epoch === 0 || !edgeMembers(ctx).includes(id)) return false;
  await ctx.workflows.replicaStatusChanged({ id, status: "learning", epoch, learnId });
  return true;
}

export function coordinatorOf(ctx: Context): ReplicaId {
  const members = membersOf(ctx);
  if (members === null)
    throw new EpoxyError("notReady", "this replica does not know the cluster's members yet");
  return members.coordinator;
}

/**
 * Returns the reply if it is of this kind.
 * @throws EpoxyError if it is a refusal or of another kind
 */
export function expect<K extends PeerReply["kind"]>(
  reply: PeerReply,
  kind: K,
  from: string,
): PeerReplyOf<K> {
  if (reply.kind === "refused") throw errorOf(reply);
  if (reply.kind !== kind) throw new EpoxyError("notReady", `${from} replied ${reply.kind}`);
  return reply as PeerReplyOf<K>;
}

function errorOf({ code, message }: PeerReplyOf<"refused">): EpoxyError {
  const general = PEER_REFUSALS.get(code);
  return general === undefined
    ? new EpoxyError(codeOf(code), message)
    : new EpoxyError(general, message, { stepRefusal: code });
}

function codeOf(code: string): ErrorCode {
  if (code === REMOVED || code === UNKNOWN) return "notReady";
  // A peer of another build may send codes that this build does not know.
  return code in ERRORS ? (code as ErrorCode) : "forbidden";
}
