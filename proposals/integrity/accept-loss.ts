/**
 * Lets a replica serve again without its lost records, if no voter is left to rejoin from
 * (INTEGRITY 7).
 */

import { EpoxyError } from "../../protocol/errors.ts";
import { type Context, membersOf } from "../core/context.ts";
import { assertPermits, permits } from "../core/status.ts";
import { CorruptRecord } from "../ports.ts";
import { ACCEPTING, inspectAt, otherVoters, TOTALS } from "./inspect.ts";
import type { LossMark } from "./loss-mark.ts";

/** Implements `Replica.acceptLoss`. */
export async function acceptLoss(ctx: Context, mark: LossMark): Promise<boolean> {
  const { store, votingGuard } = ctx;
  await mark.load();
  if (votingGuard.loss === null) return false;
  await assertLastResort(ctx);
  await store.integrity.reconcile().catch((error: unknown) => {
    if (!(error instanceof CorruptRecord)) throw error;
    throw refusal(
      "this store also has corrupt records. Delete those that `epoxy verify` names from it, or restore a backup",
    );
  });
  await mark.maintain();
  // Of two voters that accept at the same time, at least one sees the other's intent.
  await setAccepting(ctx, mark, true);
  await assertLastResort(ctx).catch(async (error: unknown) => {
    await setAccepting(ctx, mark, false);
    throw error;
  });
  await store.transact((tx) => {
    if (tx.get("loss", "")?.suspendsVoting === true) throw refusal(LOST_VOTES);
    tx.put({ kind: "loss", id: "", record: null });
  });
  await mark.load();
  ctx.log.warn(
    {},
    "an operator has accepted the loss of records: this replica serves without them",
  );
  return true;
}

async function setAccepting(
  { store }: Context,
  mark: LossMark,
  isAccepting: boolean,
): Promise<void> {
  await store.transact((tx) => {
    const loss = tx.get("loss", "");
    const names = [
      ...(isAccepting ? [ACCEPTING] : []),
      ...(loss?.names ?? []).filter((name) => name !== ACCEPTING),
    ];
    if (loss !== null) tx.put({ kind: "loss", id: "", record: { ...loss, names } });
  });
  await mark.load();
}

const LOST_VOTES =
  "this replica has lost votes or the list of members, so it must not vote again. Use another datacenter, or restore a backup";

async function assertLastResort(ctx: Context): Promise<void> {
  const { loss } = ctx.votingGuard;
  if (loss?.suspendsVoting === true) throw refusal(LOST_VOTES);
  if (!permits(ctx, "acceptLoss"))
    throw refusal("this datacenter does not vote. Use one that does");
  assertPermits(ctx, "vote");
  for (const id of otherVoters(ctx)) {
    const name =
      membersOf(ctx)?.members.find((member) => member.id === id)?.name ?? `replica ${id}`;
    await inspectAt(ctx, id, TOTALS, ctx.limits.slowPeerTimeoutMs);
    const reply = await inspectAt(
      ctx,
      id,
      { names: loss?.names ?? [] },
      ctx.limits.slowPeerTimeoutMs,
    );
    if (reply.kind === "unverified" && reply.isEmpty === true) continue;
    if (reply.kind === "unverified")
      throw refusal(
        `${name} may still have the records, but cannot be checked (${reply.reason}). Bring it back, or restore a backup`,
      );
    if (!reply.hasLoss)
      throw refusal(
        `${name} knows of no loss in its store, or is accepting it. Run \`epoxy verify\`, and let this datacenter rejoin`,
      );
  }
}

function refusal(reason: string): EpoxyError {
  return new EpoxyError(
    "badRequest",
    `the loss was not accepted: ${reason} (docs/operating/lost-records.md)`,
  );
}
