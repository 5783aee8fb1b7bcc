/** Waits for the outcome of an own instance, on behalf of the clients whose requests it carries (PROPOSAL 56). */
import { instanceName } from "../../protocol/ids.ts";
import type { Deps, InstanceId, InstanceRecord } from "../../protocol/types.ts";
import type { Context } from "../core/context.ts";
import { type ProposalOutcome, proposalOutcomeOf } from "../core/proposal-outcome.ts";

/** "unknown": the deadline passed, or the replica stopped, before the instance had an outcome. */
export type AwaitedOutcome = ProposalOutcome | { readonly kind: "unknown" };

/**
 * Waits until any process of this replica has executed the instance, or until it is a Nop. Never throws. In this process, `conclude` in
 * execute.ts stores the outcome (`inFlight.complete`) and then ends the wait (`waiters.wake`).
 */
export async function awaitOutcome(
  ctx: Context,
  { id, predecessors }: { readonly id: InstanceId; readonly predecessors: Deps },
  traces: ReadonlySet<string>,
  deadlineMs: number,
): Promise<AwaitedOutcome> {
  const proposal = ctx.inFlight.add(id, traces, predecessors.explicit);
  try {
    for (;;) {
      const left = deadlineMs - ctx.clock.monotonicMs();
      if (left <= 0 || ctx.stop.signal.aborted) return { kind: "unknown" };
      await ctx.waiters.wait(id, left);
      if (proposal.outcome !== null) return proposal.outcome;
      // Another process of this replica may have executed it.
      const record = await readInstance(ctx, id);
      const outcome = record === null ? null : proposalOutcomeOf(record);
      if (outcome !== null) return outcome;
    }
  } finally {
    ctx.inFlight.remove(id);
  }
}

async function readInstance(ctx: Context, id: InstanceId): Promise<InstanceRecord | null> {
  try {
    const [record] = await ctx.store.read("instance", [instanceName(id)]);
    return record ?? null;
  } catch (error) {
    ctx.logFailure("the outcome could not be read", error, { instance: id });
    return null; // The store is unreachable, so the outcome is not known yet.
  }
}
