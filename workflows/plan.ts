/**
 * Plans the next step for each datacenter, from the desired set and the present state. Pure: the
 * workflow only carries the steps out.
 */

import type { ClusterView } from "../activities/view.ts";
import { fixedLimits } from "../protocol/limits.ts";
import { learnIdOf, type WantedFields } from "../protocol/members.ts";
import type { Member, Members } from "../protocol/types.ts";
import type { ReconfigurationPhase } from "./messages.ts";
import type { CoordinatorState, Desired, Requests, Waiting, Wanted } from "./state.ts";

/** One step for one datacenter. `wait`: nothing can be done for it until something else changes. */
export type NextStep =
  | { readonly kind: "check" }
  /** `voter` is the role to record, which may still be the present one (RECONFIGURE step 1a). */
  | { readonly kind: "update"; readonly voter: boolean }
  | { readonly kind: "learn"; readonly id: number }
  | { readonly kind: "promote"; readonly id: number }
  | { readonly kind: "demote"; readonly id: number }
  | { readonly kind: "markLeaving"; readonly id: number }
  /** `to` is null while no other replica could have the coordinator. */
  | { readonly kind: "handOver"; readonly id: number; readonly to: number | null }
  | { readonly kind: "drop"; readonly id: number }
  /** The wait also ends if replica `whileReachable` fails. */
  | { readonly kind: "wait"; readonly reason: string; readonly whileReachable?: number };

export type Plannable = Pick<CoordinatorState, "desired" | "learned"> & {
  readonly view: ClusterView;
  /** Plans without RECONFIGURE step 1a, to replay the histories of builds that lack it. */
  readonly demotesEarly?: boolean;
};

/** Takes the place of the `desiredId` for a member that is not wanted any more. */
export function leavingId(id: number): string {
  return `x${id}`;
}

/**
 * The `desiredId` of each datacenter with something left to do, in a fixed order: wanted
 * datacenters first.
 */
export function unfinished(state: Plannable): readonly string[] {
  const wanted = state.desired.wanted.map((w) => w.ticket);
  const unwanted = state.view.members.members
    .filter((m) => !isWanted(state.desired, m.id))
    .map((m) => leavingId(m.id));
  return [...wanted, ...unwanted].filter((desiredId) => nextStep(state, desiredId) !== null);
}

/** The next step for one datacenter. null: it is as desired, or the id no longer exists. */
export function nextStep(state: Plannable, desiredId: string): NextStep | null {
  const entry = state.desired.wanted.find((w) => w.ticket === desiredId);
  if (entry !== undefined) return stepOfWanted(state, entry);
  const member = state.view.members.members.find((m) => leavingId(m.id) === desiredId);
  return member === undefined || isWanted(state.desired, member.id)
    ? null
    : stepOfUnwanted(state, member);
}

function stepOfWanted(state: Plannable, entry: Wanted): NextStep | null {
  if (entry.id === null) return { kind: "check" };
  const id = entry.id;
  const member = state.view.members.members.find((m) => m.id === id);
  if (member === undefined) return null;
  const isNeeded = neededVoters(state).includes(id);
  const voter = isNeeded && !areVotersRecorded(state) ? member.voter : entry.voter;
  if (differs(member, { ...entry, voter })) return { kind: "update", voter };
  if (isNeeded) return { kind: "wait", reason: whyNeeded(state) };
  const votes = state.view.voters.includes(id);
  if (votes) return entry.voter ? null : (handingOver(state, id) ?? demotion(state, id));
  if (member.incarnation === null) return { kind: "check" };
  if (!hasLearned(state, member)) return { kind: "learn", id };
  if (!entry.voter) return null;
  return { kind: "promote", id };
}

function stepOfUnwanted(state: Plannable, member: Member): NextStep {
  const id = member.id;
  if (neededVoters(state).includes(id) && (member.leaving || !areVotersRecorded(state)))
    return { kind: "wait", reason: whyNeeded(state), whileReachable: id };
  const missing = awaited(state, id);
  // Only a member whose replacements have arrived is marked as leaving. A next coordinator that
  // lacks the list of replacements removes every marked member.
  if (!member.leaving && missing.length === 0) return { kind: "markLeaving", id };
  if (missing.length > 0)
    return { kind: "wait", reason: `waits until ${missing.join(", ")} has taken its place` };
  return (
    handingOver(state, id) ??
    (state.view.voters.includes(id) ? demotion(state, id) : { kind: "drop", id })
  );
}

/**
 * The outgoing voters that must keep their vote, because the next epoch would have fewer voters
 * than desired (RECONFIGURE step 1a). Those that wait for a named replacement are not listed.
 *
 * @param promotions how many learners become voters in that epoch
 */
export function neededVoters(
  state: Plannable,
  promotions: number = blockedPromotions(state),
): readonly number[] {
  if (state.demotesEarly === true) return [];
  const { desired, view } = state;
  const wanted = desired.wanted.filter((w) => w.voter);
  const voters = view.members.members.map((m) => m.id).filter((id) => view.voters.includes(id));
  const outgoing = voters.filter(
    (id) => !wanted.some((w) => w.id === id) && awaited(state, id).length === 0,
  );
  // A voter that is being replaced stands in for its replacement only while it is reachable.
  const staying = voters.filter(
    (id) => !outgoing.includes(id) && (isWanted(desired, id) || isReachable(view, id)),
  );
  const candidates = outgoing.filter((id) => isWanted(desired, id) || isReachable(view, id));
  // A successor at the same address cannot join before its predecessor has left, so one such voter
  // at a time does not wait.
  const rejoining = view.members.members.find(
    (m) => candidates.includes(m.id) && wanted.some((w) => w.peerUrl === m.peerUrl),
  )?.id;
  const shortfall =
    wanted.length - (staying.length + promotions) - (rejoining === undefined ? 0 : 1);
  const rank = (id: number) =>
    id === rejoining ? 3 : id === view.members.coordinator ? 0 : isReachable(view, id) ? 1 : 2;
  return candidates.sort((a, b) => rank(a) - rank(b)).slice(0, Math.max(0, shortfall));
}

/**
 * How many learners wait only for a voter to step down, because the cluster has the maximum number
 * of voters.
 */
function blockedPromotions(state: Plannable): number {
  return state.view.voters.length < fixedLimits.votersMax
    ? 0
    : incomingVoters(state).filter((w) => arrived(state, w, true)).length;
}

function incomingVoters({ desired, view }: Plannable): readonly Wanted[] {
  return desired.wanted.filter((w) => w.voter && (w.id === null || !view.voters.includes(w.id)));
}

/** Whether the next coordinator would find every incoming voter in the members key. */
function areVotersRecorded(state: Plannable): boolean {
  return incomingVoters(state).every((w) =>
    state.view.members.members.some((m) => m.id === w.id && m.voter && !m.leaving),
  );
}

function whyNeeded(state: Plannable): string {
  const names = incomingVoters(state).map((w) => w.name);
  return `keeps its vote until ${names.join(", ")} can vote`;
}

export function isReachable({ self, peers }: ClusterView, id: number): boolean {
  return id === self || peers.some((peer) => peer.id === id && peer.reachable);
}

/**
 * The coordinator changes members by consensus, which only a voter can do. So it hands over before
 * it stops voting. null: not the coordinator.
 */
function handingOver(state: Plannable, id: number): NextStep | null {
  return id === state.view.members.coordinator
    ? { kind: "handOver", id, to: successor(state, id) }
    : null;
}

function demotion(state: Plannable, id: number): NextStep {
  const others = state.view.voters.filter((v) => v !== id);
  return others.length === 0
    ? { kind: "wait", reason: "is the only voter, and waits for another one" }
    : { kind: "demote", id };
}

/**
 * The members that the next coordinator must not find marked as leaving: those that are wanted, and
 * those that leave only after a replacement has arrived.
 */
export function stayingMembers(state: Plannable): readonly Omit<Wanted, "ticket">[] {
  const { wanted } = state.desired;
  return [
    ...wanted,
    ...state.view.members.members.filter(
      ({ id }) => !isWanted(state.desired, id) && awaited(state, id).length > 0,
    ),
  ];
}

/**
 * Names of the replacements that must have joined before replica `id` leaves. A learner can leave
 * at once.
 */
function awaited(state: Plannable, id: number): readonly string[] {
  if (!state.view.voters.includes(id)) return [];
  const awaited = state.desired.after.find((a) => a.id === id)?.tickets ?? [];
  // If the cluster has the maximum number of voters, a replacement is promoted in the same epoch in
  // which the old replica is demoted.
  const full = state.view.voters.length >= fixedLimits.votersMax;
  return state.desired.wanted
    .filter((w) => awaited.includes(w.ticket) && !arrived(state, w, full))
    .map((w) => w.name);
}

function arrived(state: Plannable, entry: Wanted, full: boolean): boolean {
  if (entry.id === null) return false;
  const member = state.view.members.members.find((m) => m.id === entry.id);
  const votes = state.view.voters.includes(entry.id);
  return votes || ((full || !entry.voter) && member !== undefined && hasLearned(state, member));
}

function hasLearned(state: Plannable, member: Member): boolean {
  return state.learned[String(member.id)] === learnIdOf(member);
}

/**
 * The next coordinator when `id` leaves: of the voters that stay, the reachable one with the lowest
 * id, or the lowest id if none is reachable.
 */
function successor(state: Plannable, id: number): number | null {
  const staying = state.view.voters.filter(
    (v) => v !== id && state.desired.wanted.some((w) => w.id === v && w.voter),
  );
  const reachable = staying.filter((v) => state.view.peers.some((p) => p.id === v && p.reachable));
  return reachable[0] ?? staying[0] ?? null;
}

export function isWanted(desired: Desired, id: number): boolean {
  return desired.wanted.some((w) => w.id === id);
}

function differs(member: WantedFields & { readonly leaving?: boolean }, entry: Wanted): boolean {
  return (
    member.name !== entry.name ||
    member.peerUrl !== entry.peerUrl ||
    member.apiUrl !== entry.apiUrl ||
    member.voter !== entry.voter ||
    member.leaving === true
  );
}

/** The voters of the next epoch. null: nothing would change, or no voter would be left. */
export function nextVoters(
  voters: readonly number[],
  joining: readonly number[],
  leaving: readonly number[],
): readonly number[] | null {
  const staying = voters.filter((v) => !leaving.includes(v));
  const free = Math.max(0, fixedLimits.votersMax - staying.length);
  const fresh = [...new Set(joining)].filter((v) => !staying.includes(v)).slice(0, free);
  const next = [...staying, ...fresh].sort((a, b) => a - b);
  if (
    next.length === 0 ||
    JSON.stringify(next) === JSON.stringify([...voters].sort((a, b) => a - b))
  )
    return null;
  return next;
}

/**
 * Like `nextVoters`, but postpones the demotions that would leave too few voters: they may have
 * been planned for an earlier state.
 */
export function plannedVoters(
  state: Plannable,
  joining: readonly number[],
  leaving: readonly number[],
): readonly number[] | null {
  const { voters } = state.view;
  const needed = neededVoters(state, joining.filter((id) => !voters.includes(id)).length);
  const surplus = leaving.filter((id) => !needed.includes(id));
  return nextVoters(voters, joining, surplus);
}

const NOTHING: Waiting = { wanted: [], after: [] };

/**
 * The desired set of a coordinator that starts without one: the members, and the unfinished
 * requests of the previous coordinator.
 */
export function adopt(
  desired: Desired,
  view: ClusterView,
  firstGeneration: number,
  waiting: Waiting = NOTHING,
): Desired {
  const members = view.members.members.filter((m) => !m.leaving);
  // A replica is admitted with a member's name or address only to replace that member. Two voters
  // may have exchanged one of these, so between voters all of them must be the same.
  const replaces = (by: Member, m: Member) =>
    m.id < by.id && (view.voters.includes(by.id) ? isAlike(m, by) : clash(m, by));
  const after = members.flatMap((by) =>
    members.filter((m) => replaces(by, m)).map(({ id }) => ({ id, tickets: [`r${by.id}`] })),
  );
  const wanted = members.filter((m) => !after.some(({ id }) => id === m.id)).map(wantedAsIs);
  const settledIds = members.filter((m) => !m.voter || view.voters.includes(m.id)).map((m) => m.id);
  const adopted = { ...desired, generation: firstGeneration, wanted, after, settledIds };
  const { clusterId = view.clusterId } = waiting;
  return withWaiting(adopted, clusterId === view.clusterId ? waiting : NOTHING);
}

/** The wanted entry that leaves a member as it is. */
export function wantedAsIs({ id, name, peerUrl, apiUrl, voter }: Member): Wanted {
  return { ticket: `r${id}`, id, name, peerUrl, apiUrl, voter };
}

function isAlike(one: Member, other: Member): boolean {
  return one.name === other.name && one.peerUrl === other.peerUrl && one.apiUrl === other.apiUrl;
}

function clash(one: Omit<Wanted, "ticket">, other: Omit<Wanted, "ticket">): boolean {
  return one.name === other.name || one.peerUrl === other.peerUrl || one.apiUrl === other.apiUrl;
}

/**
 * Adds the unfinished requests of another coordinator to the desired set. The same requests again
 * change nothing.
 */
export function withWaiting(desired: Desired, waiting: Waiting): Desired {
  const heard = JSON.stringify([waiting.wanted, waiting.after]);
  if (heard === desired.heard) return desired;
  const wanted = [...desired.wanted];
  let { nextTicket } = desired;
  const newIds = new Map<string, string>();
  for (const entry of waiting.wanted) {
    const taken = wanted.find(
      (w) => clash(w, entry) && !waiting.after.some(({ id }) => id === w.id),
    );
    // The replica was admitted in the meantime, or its name or address belongs to another
    // datacenter now.
    if (taken?.name === entry.name) newIds.set(entry.ticket, taken.ticket);
    if (taken !== undefined || entry.id !== null) continue;
    newIds.set(entry.ticket, `n${nextTicket}`);
    wanted.push({ ...entry, ticket: `n${nextTicket++}` });
  }
  const after = waiting.after.flatMap(({ id, tickets: awaited }) => {
    const known = awaited.flatMap((desiredId) => newIds.get(desiredId) ?? []);
    return known.length === 0 ? [] : [{ id, tickets: known }];
  });
  const isReplaced = ({ id }: { readonly id: number | null }) => after.some((a) => a.id === id);
  const others = desired.after.filter((a) => !isReplaced(a));
  return {
    ...desired,
    wanted: wanted.filter((w) => !isReplaced(w)),
    after: [...others, ...after],
    nextTicket,
    heard,
  };
}

/** The requests that the next coordinator could not learn from the replicas. */
export function waitingOf({ wanted, after }: Desired): Waiting {
  const awaited = after.flatMap(({ tickets }) => tickets);
  return { wanted: wanted.filter((w) => w.id === null || awaited.includes(w.ticket)), after };
}

/** The requests that the members do not record yet. */
export function unrecorded(desired: Desired, { members }: Members): Requests {
  return {
    changed: desired.wanted.filter(
      (w) => w.id === null || members.some((m) => m.id === w.id && differs(m, w)),
    ),
    removed: members.filter((m) => !m.leaving && !isWanted(desired, m.id)).map((m) => m.id),
  };
}

/** Names those of the requests that this desired set lacks. */
export function droppedBy({ wanted }: Desired, { changed, removed }: Requests): readonly string[] {
  const isKept = (entry: Wanted) =>
    wanted.some((w) => (entry.id === null || w.id === entry.id) && !differs(w, entry));
  return [
    ...changed
      .filter((entry) => !isKept(entry))
      .map(({ id, name }) => (id === null ? `add ${name}` : `update ${id} (${name})`)),
    ...wanted
      .filter(({ id }) => id !== null && removed.includes(id))
      .map(({ id, name }) => `remove ${id} (${name})`),
  ];
}

/**
 * Wanted datacenters that were removed nevertheless, by another coordinator or by a removal that
 * was in progress when it was cancelled. An id is never used again, so they cannot come back.
 */
export function wantedButRemoved({ wanted }: Desired, { members }: ClusterView): readonly Wanted[] {
  return wanted.filter((w) => members.removed.some((id) => id === w.id));
}

/** The desired set with the id that a joining replica was given. */
export function withId(desired: Desired, desiredId: string, id: number): Desired {
  return {
    ...desired,
    wanted: desired.wanted.map((w) => (w.ticket === desiredId ? { ...w, id } : w)),
  };
}

/** The phase that people see: that of the datacenter that has got furthest. */
export function phaseOf(
  steps: readonly (NextStep | null)[],
  changingVoters: boolean,
): ReconfigurationPhase {
  if (changingVoters) return "freezing";
  const kinds = steps.map((step) => step?.kind);
  if (kinds.every((kind) => kind === undefined)) return "settled";
  return kinds.some((kind) => kind === "learn" || kind === "promote") ? "learning" : "checking";
}
