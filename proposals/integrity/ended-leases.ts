/** Tells a lease that has ended from one whose record was lost here, since deleting its keys would free a lock that is held (LEASES 11b). */
import { thresholds } from "../../protocol/quorum.ts";
import { stateName } from "../../protocol/state-names.ts";
import type { InstanceId, LeaseId } from "../../protocol/types.ts";
import { type Context, suspected } from "../core/context.ts";
import { inspectAt, otherVoters } from "./inspect.ts";

/**
 * Those of the leases that the other voters lack too. The index of names cannot tell, where a name vanishes with its record.
 *
 * @param probe the instance that found none of these leases when it was executed here
 */
export async function endedElsewhere(ctx: Context, leases: readonly LeaseId[], probe: InstanceId): Promise<LeaseId[]> {
  const others = otherVoters(ctx);
  const query = { after: { prefix: [], listed: [probe] }, names: leases.map((lease) => stateName("lease", lease)) };
  const reachable = others.filter((id) => !suspected(ctx, id));
  const replies = await Promise.all(reachable.map((id) => inspectAt(ctx, id, query, ctx.limits.peerTimeoutMs)));
  const records = replies.flatMap((reply) => (reply.kind === "inspected" ? (reply.records ?? []) : []));
  const alive = new Set(records.flatMap(({ name, condition }) => (condition === "intact" ? name : [])));
  // Another process may have executed the probe, and not have stored its proof yet.
  await ctx.store.integrity.findLost("lease", leases);
  if (alive.size > 0 || others.length === 0) await ctx.store.integrity.countLost();
  // An older build cannot tell, and must not keep the keys of ended leases for ever.
  const responses = 1 + replies.filter((reply) => reply.kind === "inspected" || reply.isOlderBuild).length;
  if (ctx.votingGuard.loss !== null || responses < thresholds(others.length + 1).slow) return [];
  return leases.filter((lease) => !alive.has(stateName("lease", lease)));
}
