/**
 * This replica's stored identity, and the list of members under the members key (RECONFIGURE 1 and
 * 2).
 */

import {
  genesisLink,
  isReceivingSnapshot,
  RECEIVING_SNAPSHOT,
  statusOf,
  verifyLinks,
} from "../../protocol/chain.ts";
import { timestampHour } from "../../protocol/conflict.ts";
import { EpoxyError, stepRefusals } from "../../protocol/errors.ts";
import { newestAfter } from "../../protocol/format.ts";
import {
  decodeMembers,
  encodeMembers,
  firstMembers,
  withFounders,
} from "../../protocol/members.ts";
import type { PeerReply, PeerRequestOf, RequestHeader } from "../../protocol/messages.ts";
import { newTokenBase } from "../../protocol/tokens.ts";
import type { Epoch, Members, ReplicaId, ReplicaState } from "../../protocol/types.ts";
import type { BootstrapInput, Propose } from "../api.ts";
import { type Context, MEMBERS_KEY } from "../core/context.ts";
import { sha256 } from "../core/hash.ts";
import { loadIdentity } from "../core/identity.ts";
import { assertPermits, permits } from "../core/status.ts";
import { firstClosedHour } from "../idempotency/closed-hours.ts";
import { CorruptRecord, LostRecord } from "../ports.ts";
import type { Reader } from "../read/read.ts";

/**
 * Makes a new cluster on an empty store, with this replica as replica 1 and only voter.
 * @returns false if the store had a replica
 */
export async function bootstrap(ctx: Context, input: BootstrapInput): Promise<boolean> {
  const { clusterName, name, peerUrl, apiUrl, others = [] } = input;
  const clusterId = ctx.random.id();
  const tokenBase = await chooseTokenBase(ctx);
  const closed = firstClosedHour(ctx.clock.wallMs(), ctx.limits);
  await ctx.store.transact((tx) => {
    const known = tx.get("replica", "");
    if (known !== null) {
      if (known.clusterName === clusterName) return;
      throw new EpoxyError(
        "badRequest",
        `this ${ctx.store.database} holds replica ${known.self} of cluster "${known.clusterName}", not of "${clusterName}": use another ${ctx.store.database}, or the right --cluster`,
      );
    }
    tx.need(() => closed);
    const restored = tx.get("value", MEMBERS_KEY);
    // A restored cluster keeps its backup's setting and version floor, so that the version of a
    // purged tombstone is not used again (TOMBSTONES 1 and 10).
    const floor = restored === null && input.purgeTombstones ? 0 : restored?.note;
    const first = withFounders(
      firstMembers({ name, peerUrl, apiUrl, incarnation: ctx.identity.incarnation }),
      others,
    );
    const members =
      floor === undefined
        ? first
        : { ...first, forgetting: { day: 1, hour: timestampHour(ctx.clock.wallMs()), floor } };
    const link = genesisLink(
      {
        voter: 1 as ReplicaId,
        members,
        format: newestAfter(null, ctx.formats, floor !== undefined),
      },
      sha256,
    );
    tx.put({
      kind: "replica",
      id: "",
      record: identityRecord({
        clusterId,
        clusterName,
        self: 1 as ReplicaId,
        incarnation: ctx.identity.incarnation,
        epoch: 1 as Epoch,
      }),
    });
    tx.put({ kind: "chain", id: "", record: { links: [link] } });
    tx.put({ kind: "progress", id: "", record: { executed: [], globalFloor: [] } });
    const version = (tokenBase ?? restored?.version ?? 0) + 1;
    tx.put({ kind: "value", id: MEMBERS_KEY, record: { value: encodeMembers(members), version } });
    for (const write of closed) tx.put(write);
  });
  await loadIdentity(ctx);
  await loadMembers(ctx);
  return ctx.identity.replica?.clusterId === clusterId;
}

/**
 * The token base of a restored cluster. It comes from the clock, because a backup cannot know which
 * clusters were started after it (LEASES 16). Null unless the store holds a restored backup and no
 * cluster yet.
 */
async function chooseTokenBase(ctx: Context): Promise<number | null> {
  const restored = await ctx.store.transact((tx) =>
    tx.get("replica", "") === null ? tx.get("value", MEMBERS_KEY) : null,
  );
  if (restored === null) return null;
  const { base, waitMs, isFromClock } = newTokenBase(restored.version, ctx.clock.wallMs());
  if (isFromClock) await ctx.clock.sleep(waitMs, ctx.stop.signal);
  else
    ctx.log.warn(
      { tokenBase: base },
      "the clock is wrong or behind the restored fencing tokens, so the token base comes from the restore alone. Check the clock, and pass --tokens-above to the next epoxy restore",
    );
  return base;
}

function identityRecord(input: Omit<ReplicaState, "frozen" | "reported">): ReplicaState {
  return { ...input, frozen: false, reported: null };
}

/**
 * Stores the permanent id that the coordinator gives this joining replica. It stays in epoch 0
 * until its snapshot transfer completes.
 */
export async function handleBeginLearning(
  ctx: Context,
  request: PeerRequestOf<"beginLearning">,
  header: RequestHeader,
): Promise<PeerReply> {
  if (header.to === 0)
    return {
      kind: "refused",
      code: "badRequest",
      message: "this request must name the id of the joining replica",
    };
  const self = header.to;
  if (ctx.store.counter() > 0 && ctx.identity.replica === null) await loadIdentity(ctx);
  const refuse = (message: string, code = "badRequest") =>
    ({ kind: "refused", code, message }) as const;
  const refusal = await ctx.store.transact((tx): PeerReply | null => {
    const known = tx.get("replica", "");
    if (known !== null) {
      const same = known.self === self && known.clusterId === header.clusterId;
      return same
        ? null
        : refuse(
            `this ${ctx.store.database} holds replica ${known.self} of cluster ${known.clusterId}: a joining replica needs an empty one`,
            stepRefusals.storeNotEmpty,
          );
    }
    const verified = verifyLinks([], request.links, sha256, ctx.formats);
    if (verified.kind === "bad")
      return refuse(
        `this build cannot read the cluster's configurations, because ${verified.reason}: start the build of the other datacenters`,
      );
    if (verified.kind !== "ok" || verified.chain.length === 0)
      return refuse("the links of the config chain in this request do not fit together");
    const { clusterId } = header;
    const incarnation = tx.get("disk", "")?.incarnation ?? ctx.identity.incarnation;
    tx.put({
      kind: "replica",
      id: "",
      record: identityRecord({
        clusterId,
        clusterName: request.clusterName,
        self,
        incarnation,
        epoch: RECEIVING_SNAPSHOT,
      }),
    });
    tx.put({ kind: "chain", id: "", record: { links: verified.chain } });
    return null;
  });
  if (refusal !== null) return refusal;
  await loadIdentity(ctx);
  const { replica, chain, members } = ctx.identity;
  // A voter has nothing to learn. The workflow would start a new transfer, which would replace
  // another one or look like lost storage.
  if (statusOf(replica, chain, members) === "active") return { kind: "ok" };
  // A resync is in progress, and must not be interrupted. The coordinator will retry.
  const [ends] = await ctx.store.read("ends", [""]);
  if (ends?.resyncCause != null) return { kind: "ok" };
  // If the snapshot is complete, the workflow only repeats its report.
  if (isReceivingSnapshot(replica))
    ctx.log.info(
      { replica: self, cluster: request.clusterName, learnId: request.learnId },
      "this replica has its id and starts its snapshot transfer",
    );
  return replyAfter(
    ctx.workflows.beginLearning({ learnId: request.learnId, sources: request.sources }),
  );
}

/** The reply to the coordinator after a signal to this datacenter's replica workflow. */
export async function replyAfter(signal: Promise<void>): Promise<PeerReply> {
  try {
    await signal;
    return { kind: "ok" };
  } catch (error) {
    if (!(error instanceof EpoxyError) || error.code !== "notReady") throw error;
    return { kind: "refused", code: stepRefusals.peerWithoutTemporal, message: error.message };
  }
}

/**
 * Loads the members as executed here. During a snapshot transfer they are unknown, and `membersOf`
 * falls back to the newest link.
 */
export async function loadMembers(ctx: Context): Promise<void> {
  const [state] = await ctx.store.read("value", [MEMBERS_KEY]).catch((error: Error) => {
    // Until the record is repaired, use the members known so far, or those of the newest link. The
    // repair needs their addresses.
    if (error.cause instanceof CorruptRecord || error instanceof LostRecord) return [];
    throw error;
  });
  if (state === undefined) return;
  const hasNoState = !permits(ctx, "execute");
  const version = state?.value == null || hasNoState ? 0 : state.version;
  if (version !== 0 && version <= ctx.identity.membersVersion) return;
  ctx.identity.setMembers(
    state?.value == null || hasNoState ? null : decodeMembers(state.value),
    version,
  );
}

/**
 * Changes the members by check-and-set through ordinary consensus, so that two coordinators never
 * give one id twice.
 */
export async function changeMembers(
  ctx: Context,
  { reader, propose }: { readonly reader: Reader; readonly propose: Propose },
  change: (members: Members) => Members | null,
  timeoutMs: number,
): Promise<Members> {
  const deadlineMs = ctx.clock.monotonicMs() + timeoutMs;
  for (;;) {
    const left = deadlineMs - ctx.clock.monotonicMs();
    if (left <= 0) throw new EpoxyError("noQuorum", "the members could not be changed in time");
    assertPermits(ctx, "readMembers");
    const { value, version } = await reader.readLinearizable(MEMBERS_KEY, left);
    if (value === null)
      throw new EpoxyError("notReady", "this replica does not have the list of members");
    const members = decodeMembers(value);
    const next = change(members);
    if (next === null) return members;
    const command = {
      kind: "checkAndSet",
      key: MEMBERS_KEY,
      expect: { kind: "version", version },
      newValue: encodeMembers(next),
    } as const;
    const { outcome } = await propose({
      commands: [command],
      idempotencyKey: null,
      timeoutMs: left,
    });
    if (outcome.kind === "results" && outcome.results[0]?.kind === "written") return next;
  }
}
