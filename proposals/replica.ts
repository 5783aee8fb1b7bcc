/** Implements the methods of a replica (api.ts) by delegating to its parts (parts.ts). */

import { isForming, isVoter } from "../protocol/chain.ts";
import type { Problem, ProblemCode } from "../protocol/codes.ts";
import { EpoxyError } from "../protocol/errors.ts";
import { purgesTombstones } from "../protocol/format.ts";
import { frontierSlot } from "../protocol/frontier.ts";
import { instanceName, ownerOf, slotOf } from "../protocol/ids.ts";
import { fixedLimits } from "../protocol/limits.ts";
import { restoresOf } from "../protocol/members.ts";
import type { InstanceId, InstanceRecord } from "../protocol/types.ts";
import type { Addressed, Replica, ReplicaReport } from "./api.ts";
import {
  allOpen,
  type Context,
  clusterFormat,
  currentLink,
  membersOf,
  replicationPeers,
  requireIdentity,
  suspected,
} from "./core/context.ts";
import { stopOrLog } from "./core/failures.ts";
import { loadIdentity, ownStatus, requestHeader } from "./core/identity.ts";
import { isLeftBehind, quorumProblem, quorumReachable } from "./core/reachable.ts";
import type { ProcessOptions } from "./create-context.ts";
import { keepPrevious } from "./execution/previous.ts";
import { acceptLoss } from "./integrity/accept-loss.ts";
import { scanStore } from "./integrity/inspect.ts";
import { readStore, startLoops, syncStep } from "./loops.ts";
import { formingProblem, whileServing } from "./membership/formation.ts";
import { bootstrap, changeMembers, loadMembers } from "./membership/members.ts";
import { changeVoters, renewAddresses, upgradeFormat } from "./membership/reconfigure.ts";
import { coordinatorOf, expect, reportStatus } from "./membership/report-status.ts";
import { RESYNCING } from "./membership/resync.ts";
import { sendChain } from "./membership/send-chain.ts";
import { createParts, type Parts } from "./parts.ts";
import { handleEnvelope, refusalOf } from "./peer-handler.ts";
import type { Ports } from "./ports.ts";
import { awaitAllWrites, list } from "./read/list.ts";
import { assignIncarnation, markUnverified } from "./recovery/storage-check.ts";
import { catchingUp, highestKnown, lagBehind, lagOf, whyNotServing } from "./sync/catch-up.ts";
import { within } from "./timers.ts";

export type ReplicaOptions = ProcessOptions & {
  /** "sync" is for a worker process: a server process of the same replica runs all loops. */
  readonly loops: "all" | "sync";
  /**
   * The interval between two pages of the background comparison. Default: 0, which turns it off.
   */
  readonly verifyIntervalMs?: number;
};

type ClientMethods = Pick<
  Replica,
  "propose" | "read" | "list" | "readIfFresh" | "listIfFresh" | "keepPrevious"
> &
  Parts["leases"]["api"];

export function createReplica(ports: Ports, options: ReplicaOptions): Replica {
  const parts = createParts(ports, options);
  const { ctx, reader } = parts;
  let loops: readonly Promise<void>[] = [];
  return {
    ...whileServing<ClientMethods>(ctx, {
      propose: parts.propose,
      read: reader.read,
      list: (input) => list(ctx, reader, input),
      ...parts.boundedReader,
      keepPrevious: () => keepPrevious(ctx),
      ...parts.leases.api,
    }),
    awaitAllWrites: (timeoutMs) => awaitAllWrites(ctx, timeoutMs),
    onBarrier: parts.barriers.subscribe,
    time: parts.timestamps.forResponses,
    handle: (envelope) => handleEnvelope(ctx, parts, envelope),
    refusal: (sender) => refusalOf(ctx, sender),
    isBackingOff: ctx.isBackingOff,
    instance: async (id) => (await ctx.store.read("instance", [instanceName(id)]))[0] ?? null,
    recover: (id, timeoutMs) => recoverNow(parts, id, timeoutMs),
    report: () => report(parts),
    async reportNow() {
      await within(ctx.clock, ctx.limits.syncEveryMs, readStore(parts)).catch(
        stopOrLog(ctx, "the store could not be read for a report"),
      );
      return report(parts);
    },
    verifyPage: parts.verifier.verifyPage,
    scanStore: () => scanStore(ctx),
    acceptLoss: () => acceptLoss(ctx, parts.lossMark),
    stuck: parts.recovery.stuckFor,
    chain: async () => (await ctx.store.read("chain", [""]))[0]?.links ?? [],
    async start() {
      await parts.lossMark.load();
      await loadIdentity(ctx);
      await assignIncarnation(ctx);
      await loadMembers(ctx);
      await parts.peerCounters.load();
      loops = startLoops(parts, options.loops, options.verifyIntervalMs);
    },
    async stop() {
      ctx.stop.abort();
      await Promise.all(loops);
      await parts.heartbeats
        .deregister()
        .catch(stopOrLog(ctx, "the heartbeat of this process could not be removed"));
    },
    verifyStorage() {
      markUnverified(ctx);
      syncStep(parts).catch(
        stopOrLog(ctx, "the storage could not be verified; the next sync will retry"),
      );
    },
    setUnsafeStore: ctx.votingGuard.setUnsafeStore,
    header: (to) => requestHeader(ctx, to),
    refresh: () => syncStep(parts),
    bootstrap: (input) => bootstrap(ctx, input),
    changeMembers: (change, timeoutMs) => changeMembers(ctx, parts, change, timeoutMs),
    changeVoters: (voters, given) => changeVoters(ctx, voters, given),
    upgradeFormat: (given) => upgradeFormat(ctx, given),
    healthCheck: (url) => healthCheck(ctx, url),
    requestLearning: (input) => requestLearning(ctx, input),
    cancelLearning: async ({ id, learnId }) => {
      const { reply } = await ctx.peers.request(
        id,
        { kind: "abortLearning", learnId },
        { timeoutMs: ctx.limits.peerTimeoutMs },
      );
      expect(reply, "ok", `replica ${id}`);
    },
    learnPage: parts.learner.learnPage,
    lag: async () => lagBehind(ctx),
    reportStatus: (input) => reportStatus(ctx, input.learnId),
    coordinatorRequest: (name, argument) => coordinatorRequest(ctx, name, argument),
  };
}

async function recoverNow(
  { ctx, recovery }: Parts,
  id: InstanceId,
  timeoutMs: number,
): Promise<InstanceRecord> {
  const { epoch, self } = requireIdentity(ctx);
  const suspension = ctx.votingGuard.suspension();
  if (suspension !== null) throw new EpoxyError("notReady", suspension);
  if (!isVoter(ctx.identity.chain, epoch, self))
    throw new EpoxyError("notReady", `replica ${self} does not vote: use another datacenter`);
  if (!quorumReachable(ctx))
    throw new EpoxyError("noQuorum", "too few datacenters can be reached to decide anything");
  const deadlineMs = ctx.clock.monotonicMs() + timeoutMs;
  while (ctx.clock.monotonicMs() < deadlineMs && !ctx.stop.signal.aborted) {
    const [before] = await ctx.store.read("instance", [instanceName(id)]);
    if (before?.phase === "committed") return before;
    if (before === null || before === undefined) await assertNear(ctx, id);
    const height = frontierSlot(ctx.progress.executed, ownerOf(id));
    if (slotOf(id) <= height)
      throw new EpoxyError(
        "notFound",
        `instance ${instanceName(id)} was executed everywhere and dropped`,
      );
    await within(ctx.clock, deadlineMs - ctx.clock.monotonicMs(), recovery.recoverer.recover(id));
    await ctx.clock.sleep(20 * (1 + ctx.random.next()), ctx.stop.signal);
  }
  throw new EpoxyError("outcomeUnknown", `instance ${instanceName(id)} is not decided yet`, {
    instance: instanceName(id),
  });
}

/**
 * Recovering a slot also recovers all slots below it. A slot far above every known one must be a
 * typo, so it is refused.
 */
async function assertNear(ctx: Context, id: InstanceId): Promise<void> {
  const owner = ownerOf(id);
  const open = (await allOpen(ctx)).filter((one) => ownerOf(one) === owner);
  const heights = [ctx.progress.executed, highestKnown(ctx)].map((frontier) =>
    frontierSlot(frontier, owner),
  );
  if (
    slotOf(id) <=
    Math.max(...heights, slotOf(open.at(-1) ?? (0 as InstanceId))) + ctx.limits.slotBlock
  )
    return;
  throw new EpoxyError(
    "notFound",
    `no datacenter that can be reached knows an instance near ${instanceName(id)}: check its number`,
  );
}

function report(parts: Parts): ReplicaReport {
  const { ctx } = parts;
  const { replica, chain } = ctx.identity;
  const status = ownStatus(ctx);
  const quorum = quorumReachable(ctx);
  const problems = problemsOf(parts, status, quorum);
  const now = ctx.clock.monotonicMs();
  const open = parts.recovery.openInstances();
  return {
    status,
    clusterId: replica?.clusterId ?? null,
    clusterName: replica?.clusterName ?? null,
    self: replica?.self ?? null,
    incarnation: ctx.identity.incarnation,
    epoch: replica?.epoch ?? 0,
    frozen: replica?.frozen ?? false,
    forming: isForming(chain),
    resyncing: parts.resync.isRunning(),
    addressed: addressedOf(ctx),
    voters: chain.at(-1)?.voters ?? [],
    members: membersOf(ctx),
    restores: restoresOf(ctx.identity.membersVersion),
    format: clusterFormat(ctx),
    forgetting: purgesTombstones(currentLink(ctx)),
    deletedKeys: parts.tombstoneCounter.latest(),
    keys: parts.tombstoneCounter.keys(),
    leases: parts.leases.watch.count(false),
    longLeases: parts.leases.watch.count(true),
    processes: parts.heartbeats.processes(),
    peers: replicationPeers(ctx).map((id) => {
      const peer = ctx.health.get(id);
      return {
        id,
        reachable: !suspected(ctx, id),
        lastSeenMs: peer?.lastSeenMs == null ? null : now - peer.lastSeenMs,
        roundTripMs: peer?.roundTripMs ?? null,
        epoch: peer?.epoch ?? 0,
        status: peer?.status ?? null,
        lag: lagOf(ctx, id),
        isLeftBehind: peer !== undefined && isLeftBehind(ctx, peer),
        clockAheadMs: parts.syncer.clockAheadMs(id),
      };
    }),
    quorum,
    problems: problems.map(({ message }) => message),
    problemCodes: problems.map(({ code }) => code),
    warnings: ctx.permissions?.warnings() ?? [],
    leaseProblem: ctx.permissions?.ownLeaseProblem() ?? null,
    executed: ctx.progress.executed.reduce((sum, [, slot]) => sum + slot, 0),
    openInstances: open.count,
    oldestUndecidedMs: open.oldestUndecidedMs,
    unexecuted: ctx.unexecuted.oldest(),
    frozenEpoch: parts.frozenEpoch.report(),
    verification: parts.verifier.report(),
    log: parts.logBound.report(),
    inFlight: ctx.inFlight.proposals.size,
  };
}

function problemsOf(
  { ctx, resync }: Parts,
  status: ReplicaReport["status"],
  quorum: boolean,
): Problem[] {
  const { identity, votingGuard } = ctx;
  const problems: Problem[] = [];
  const add = (code: ProblemCode, message: string | null) => {
    if (message !== null && !problems.some((known) => known.message === message))
      problems.push({ code, message });
  };
  add("recordsLost", votingGuard.lossProblem());
  if (status !== "active") {
    add(
      "notVoter",
      status === "learning" && resync.isRunning() ? RESYNCING : statusProblem(status),
    );
    add("corrupt", votingGuard.corruption());
  } else add(suspensionCode(ctx), votingGuard.suspension());
  if (problems.length === 0 && !quorum) add("noQuorum", quorumProblem(ctx));
  const forming = isForming(identity.chain);
  const lag = whyNotServing(ctx) ?? (problems.length === 0 && !forming ? catchingUp(ctx) : null);
  add(ctx.isBackingOff() ? "backingOff" : "catchingUp", lag);
  if (forming && status === "active") add("forming", formingProblem(identity.chain));
  return problems;
}

/** In the order of `VotingGuard.suspension`. */
function suspensionCode({ identity, votingGuard }: Context): ProblemCode {
  if (identity.removed) return "notVoter";
  if (votingGuard.unsafeStore !== null) return "storeUnsafe";
  return votingGuard.corruptRecords.size > 0 ? "corrupt" : "storageUnverified";
}

function addressedOf({ identity, clock }: Context): Addressed | null {
  if (identity.addressed === null) return null;
  const { atMs, ...addressed } = identity.addressed;
  return { ...addressed, agoMs: clock.monotonicMs() - atMs };
}

function statusProblem(status: "joining" | "learning" | "removed"): string {
  switch (status) {
    case "joining":
      return "this replica is joining: it is in no cluster until `epoxy init`, `epoxy members add` or `epoxy members rejoin` has added it";
    case "learning":
      return "this replica is learning: it does not vote yet";
    case "removed":
      return "this replica was removed from the cluster";
  }
}

async function healthCheck(ctx: Context, url: string): ReturnType<Replica["healthCheck"]> {
  const { reply } = await ctx.peers.requestUrl(
    url,
    0,
    { kind: "healthCheck" },
    { timeoutMs: ctx.limits.peerTimeoutMs },
  );
  return expect(reply, "healthOk", url);
}

async function requestLearning(
  ctx: Context,
  input: Parameters<Replica["requestLearning"]>[0],
): Promise<void> {
  const { id, url, learnId, sources } = input;
  const { clusterName } = requireIdentity(ctx);
  await loadIdentity(ctx);
  await loadMembers(ctx);
  await renewAddresses(ctx);
  const reply = await sendChain(
    async (request) =>
      (await ctx.peers.requestUrl(url, id, request, { timeoutMs: ctx.limits.downloadTimeoutMs }))
        .reply,
    { kind: "beginLearning", learnId, clusterName, links: ctx.identity.chain, sources },
  );
  // Builds before formats only say that the links do not fit together.
  const hint =
    clusterFormat(ctx) === 1
      ? ""
      : ` (a joining replica needs a build that knows format ${clusterFormat(ctx)} of the cluster)`;
  expect(reply.kind === "refused" ? { ...reply, message: reply.message + hint } : reply, "ok", url);
}

async function coordinatorRequest(
  ctx: Context,
  name: string,
  argument: unknown,
): Promise<{ readonly generation: number; readonly id: number }> {
  const status = ownStatus(ctx);
  if (status === "joining" || status === "removed")
    throw new EpoxyError("notReady", statusProblem(status));
  const coordinator = coordinatorOf(ctx);
  if (coordinator === requireIdentity(ctx).self)
    return ctx.workflows.coordinatorUpdate(name, argument);
  // An unreachable coordinator is found out before the request is sent: only then is it certain
  // that nothing was changed.
  await ctx.peers
    .request(coordinator, { kind: "healthCheck" }, { timeoutMs: ctx.limits.peerTimeoutMs })
    .catch((error: Error) => {
      throw new EpoxyError(
        "coordinatorUnreachable",
        `the coordinator's datacenter (replica ${coordinator}) does not respond: ${error.message}`,
      );
    });
  try {
    const { reply } = await ctx.peers.request(
      coordinator,
      { kind: "coordinatorRequest", name, argument: JSON.stringify(argument) },
      { timeoutMs: fixedLimits.timeoutDefaultMs },
    );
    if (reply.kind === "notVoting")
      throw new EpoxyError(
        "coordinatorUnreachable",
        `the coordinator's datacenter (replica ${coordinator}) has no data, or the data of another one`,
      );
    return expect(reply, "coordinatorReply", `replica ${coordinator}`);
  } catch (error) {
    if (error instanceof EpoxyError) throw error;
    ctx.logFailure("no reply from the coordinator", error, { peer: coordinator });
    throw new EpoxyError(
      "outcomeUnknown",
      `the coordinator's datacenter (replica ${coordinator}) did not confirm whether it accepted this change: check the members before you retry`,
    );
  }
}
