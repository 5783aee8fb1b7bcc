/**
 * Applies a requested change to the desired set, or refuses it. Pure, because validators and
 * handlers share it.
 */

import type { ClusterView } from "../activities/view.ts";
import { fixedLimits } from "../protocol/limits.ts";
import {
  CONTROL_CHARACTER,
  parseMember,
  parseMemberUrl,
  urlRefusal,
} from "../protocol/parse-member.ts";
import type { ChangeName, JoiningReplica } from "./messages.ts";
import { isWanted, wantedAsIs, withWaiting } from "./plan.ts";
import type { Desired, Wanted } from "./state.ts";

export const CHANGES: readonly ChangeName[] = [
  "addReplica",
  "removeReplica",
  "replaceReplica",
  "setReplicas",
  "updateReplica",
  "cancelReconfiguration",
  "goOnWith",
];
export type RefusalCode = "badRequest" | "notFound" | "generationMismatch";

/** The request is wrong. The message is for its sender. */
export class Refusal extends Error {
  override readonly name = "Refusal";
  readonly code: RefusalCode;
  constructor(code: RefusalCode, message: string) {
    super(message);
    this.code = code;
  }
}

export type Outcome = { readonly desired: Desired; readonly id: number; readonly text: string };

/**
 * Returns the desired set after one change. `argument` is JSON that anyone may have sent, so its
 * shape is checked too.
 *
 * @throws Refusal
 */
export function accept(
  desired: Desired,
  view: ClusterView,
  settledGeneration: number,
  name: ChangeName,
  argument: unknown,
): Outcome {
  const outcome = changed(desired, view, settledGeneration, name, record(argument, name));
  const isNew = (entry: Wanted) =>
    entry.id === null && !desired.wanted.some((each) => each.ticket === entry.ticket);
  if (outcome.desired.wanted.some(isNew)) checkCapacity(outcome.desired, view);
  return outcome;
}

function changed(
  desired: Desired,
  view: ClusterView,
  settledGeneration: number,
  name: ChangeName,
  fields: Fields,
): Outcome {
  switch (name) {
    case "addReplica":
      return add(desired, parseJoining(fields));
    case "removeReplica":
      return remove(desired, view, idOf(fields));
    case "replaceReplica":
      return replace(desired, view, idOf(fields), parseJoining(record(fields["by"], "by")));
    case "setReplicas":
      return setAll(desired, view, fields);
    case "updateReplica":
      return updateUrls(desired, fields);
    case "cancelReconfiguration":
      return cancel(desired, view, settledGeneration, fields);
    case "goOnWith":
      return goOnWith(desired, fields);
  }
}

function add(desired: Desired, given: JoiningReplica): Outcome {
  // A joining replica that was not reached yet has no id. Sending the same name again is the only
  // way to correct its URL.
  const waiting = desired.wanted.find((w) => w.name === given.name && w.id === null);
  const desiredId = waiting?.ticket ?? `n${desired.nextTicket}`;
  const entry: Wanted = { ticket: desiredId, id: null, ...memberFields(given) };
  const wanted =
    waiting === undefined
      ? [...desired.wanted, entry]
      : desired.wanted.map((w) => (w.ticket === desiredId ? entry : w));
  return withNextGeneration(
    desired,
    { wanted, nextTicket: desired.nextTicket + 1 },
    0,
    `add ${given.name} (${given.peerUrl})`,
  );
}

function remove(desired: Desired, view: ClusterView, id: number): Outcome {
  const target = known(desired, id);
  const wanted = desired.wanted.filter((w) => w.ticket !== target.ticket);
  // If the last pending replacement of a member is removed, the replacement is abandoned and the
  // member stays.
  const isAbandoned = ({ tickets }: Desired["after"][number]) =>
    isYetToCome(view, target) &&
    tickets.includes(target.ticket) &&
    !wanted.some((w) => tickets.includes(w.ticket) && isYetToCome(view, w));
  const abandoned = desired.after.filter(isAbandoned).map((a) => a.id);
  const staying = view.members.members
    .filter((m) => abandoned.includes(m.id) && view.voters.includes(m.id))
    .map(wantedAsIs);
  const after = desired.after.filter((a) => a.id !== id && !abandoned.includes(a.id));
  const text = [`remove ${id} (${target.name})`, ...staying.map((w) => `${w.name} stays`)].join(
    ", ",
  );
  return withNextGeneration(desired, { wanted: [...wanted, ...staying], after }, id, text);
}

function replace(desired: Desired, view: ClusterView, id: number, by: JoiningReplica): Outcome {
  const member = view.members.members.find((m) => m.id === id);
  const target = desired.wanted.find((w) => w.id === id);
  if (target === undefined)
    throw new Refusal(
      "notFound",
      member === undefined
        ? `replica ${id} is not a member`
        : `replica ${id} (${member.name}) is leaving already: wait for that change, or run \`epoxy members cancel\` first`,
    );
  const desiredId = `n${desired.nextTicket}`;
  const entry: Wanted = {
    ticket: desiredId,
    id: null,
    ...memberFields(by),
    voter: by.voter ?? target.voter,
  };
  const wanted = [...desired.wanted.filter((w) => w.ticket !== target.ticket), entry];
  const after = [
    ...withSubstitutes(desired, view, wanted, [desiredId]).filter((a) => a.id !== id),
    { id, tickets: [desiredId] },
  ];
  // The response has no id: the replacement has none yet, and the client would mistake the old
  // replica's id for it.
  return withNextGeneration(
    desired,
    { wanted, after, nextTicket: desired.nextTicket + 1 },
    0,
    `replace ${id} (${target.name}) by ${by.name} (${by.peerUrl})`,
  );
}

/**
 * The members that wait to be replaced, after a change of the desired set. An abandoned replacement
 * is exchanged for those in `instead`.
 */
function withSubstitutes(
  desired: Desired,
  view: ClusterView,
  wanted: readonly Wanted[],
  instead: readonly string[],
): Desired["after"] {
  const abandoned = desired.wanted
    .filter((w) => isYetToCome(view, w) && !wanted.some((each) => each.ticket === w.ticket))
    .map((each) => each.ticket);
  const passOn = (desiredId: string) => (abandoned.includes(desiredId) ? instead : [desiredId]);
  return desired.after.map(({ id, tickets }) => ({
    id,
    tickets: [...new Set(tickets.flatMap(passOn))],
  }));
}

/** Whether this datacenter has no vote yet. A member that it replaces is needed until then. */
function isYetToCome({ voters }: ClusterView, { id }: Wanted): boolean {
  return id === null || !voters.includes(id);
}

function setAll(desired: Desired, view: ClusterView, fields: Fields): Outcome {
  const expected = fields["expectedGeneration"];
  if (expected !== undefined && expected !== desired.generation) {
    throw new Refusal(
      "generationMismatch",
      `expectedGeneration is ${String(expected)}, the generation is ${desired.generation}: read the members again and send the change with their generation`,
    );
  }
  if (!Array.isArray(fields["replicas"]))
    throw new Refusal("badRequest", "replicas must be a list");
  let nextTicket = desired.nextTicket;
  const wanted = (fields["replicas"] as unknown[]).map((item, index): Wanted => {
    const entry = record(item, `replicas[${index}]`);
    const given = parseJoining(entry);
    const same = findMeant(desired, view, entry, given);
    if (same !== undefined)
      return { ...same, ...memberFields(given), voter: given.voter ?? same.voter };
    return { ticket: `n${nextTicket++}`, id: null, ...memberFields(given) };
  });
  if (JSON.stringify(sorted(wanted)) === JSON.stringify(sorted(desired.wanted)))
    return { desired, id: 0, text: "" };
  const newIds = wanted.filter((w) => w.voter && isYetToCome(view, w)).map((w) => w.ticket);
  const gone = desired.wanted.flatMap((w) =>
    w.id !== null && !wanted.some((other) => other.ticket === w.ticket) ? [w.id] : [],
  );
  const kept = withSubstitutes(desired, view, wanted, newIds).filter(
    (a) => !wanted.some((w) => w.id === a.id),
  );
  const after =
    newIds.length === 0 ? kept : [...kept, ...gone.map((id) => ({ id, tickets: newIds }))];
  return withNextGeneration(
    desired,
    { wanted, after, nextTicket },
    0,
    `set replicas to ${wanted.map((w) => w.name).join(", ")}`,
  );
}

/**
 * The datacenter that a list entry refers to: one that is wanted, or one that is leaving but not
 * yet marked so, which can still stay. Undefined if the entry is new. An unreachable leaving member
 * may have lost its storage, so whatever is at its address counts as new unless the entry gives the
 * id.
 */
function findMeant(
  desired: Desired,
  view: ClusterView,
  entry: Fields,
  { name, peerUrl }: JoiningReplica,
): Wanted | undefined {
  const { members, peers, self } = view;
  const leaving = members.members
    .filter((m) => !m.leaving && !isWanted(desired, m.id))
    .map(wantedAsIs);
  if (entry["id"] !== undefined)
    return known(
      { ...desired, wanted: [...desired.wanted, ...leaving] },
      idOf(entry),
      "badRequest",
    );
  const isSame = (w: Wanted) => w.name === name && w.peerUrl === peerUrl;
  const isReachable = ({ id }: Wanted) =>
    id === self || peers.some((peer) => peer.id === id && peer.reachable);
  return (
    desired.wanted.find(isSame) ??
    leaving.find((w) => isSame(w) && isReachable(w)) ??
    desired.wanted.find((w) => w.name === name)
  );
}

function updateUrls(desired: Desired, fields: Fields): Outcome {
  const target = known(desired, idOf(fields));
  const peerUrl = fields["peerUrl"] === undefined ? target.peerUrl : url(fields, "peerUrl");
  const apiUrl = fields["apiUrl"] === undefined ? target.apiUrl : url(fields, "apiUrl");
  const id = target.id ?? 0;
  if (peerUrl === target.peerUrl && apiUrl === target.apiUrl) return { desired, id, text: "" };
  const wanted = desired.wanted.map((w) =>
    w.ticket === target.ticket ? { ...w, peerUrl, apiUrl } : w,
  );
  return withNextGeneration(desired, { wanted }, id, `move ${id} to ${peerUrl}, ${apiUrl}`);
}

/**
 * Voters stay. A member without a vote leaves, unless it belonged to the cluster when the cluster
 * was last settled.
 */
function cancel(
  desired: Desired,
  view: ClusterView,
  settledGeneration: number,
  fields: Fields,
): Outcome {
  // Without a generation, the request means the change in progress.
  if (fields["generation"] !== undefined && fields["generation"] !== desired.generation) {
    throw new Refusal(
      "generationMismatch",
      `the generation is ${desired.generation}, not ${String(fields["generation"])}: nothing was cancelled`,
    );
  }
  if (settledGeneration >= desired.generation)
    throw new Refusal(
      "badRequest",
      `there is nothing to cancel: generation ${desired.generation} is done`,
    );
  const wanted = view.members.members.flatMap((m): Wanted[] => {
    const desiredId = desired.wanted.find((w) => w.id === m.id)?.ticket ?? `r${m.id}`;
    const voter = view.voters.includes(m.id);
    const learner = (!m.voter || !m.leaving) && desired.settledIds.includes(m.id);
    return voter || learner
      ? [{ ticket: desiredId, id: m.id, name: m.name, peerUrl: m.peerUrl, apiUrl: m.apiUrl, voter }]
      : [];
  });
  return withNextGeneration(
    desired,
    { wanted, after: [] },
    0,
    `cancel generation ${desired.generation}`,
  );
}

function goOnWith(desired: Desired, { wanted, after }: Fields): Outcome {
  if (!Array.isArray(wanted) || !Array.isArray(after))
    throw new Refusal("badRequest", "wanted and after must be lists");
  const waiting = wanted.map((item): Wanted => {
    const entry = record(item, "wanted");
    return {
      ticket: String(entry["ticket"]),
      id: entry["id"] === undefined || entry["id"] === null ? null : idOf(entry),
      ...memberFields(parseJoining(entry)),
    };
  });
  const next = withWaiting(desired, { wanted: waiting, after });
  if (JSON.stringify([next.wanted, next.after]) === JSON.stringify([desired.wanted, desired.after]))
    return { desired: next, id: 0, text: "" };
  return withNextGeneration(
    desired,
    next,
    0,
    `go on with ${waiting.map(({ name }) => name).join(", ")}`,
  );
}

function withNextGeneration(
  desired: Desired,
  change: Partial<Desired>,
  id: number,
  text: string,
): Outcome {
  const next = { ...desired, ...change, generation: desired.generation + 1 };
  check(next.wanted, votersIn(desired.wanted));
  return { desired: next, id, text };
}

export function votersIn(wanted: readonly Wanted[]): number {
  return wanted.filter((w) => w.voter).length;
}

function check(wanted: readonly Wanted[], votersBefore: number): void {
  for (const field of ["name", "peerUrl", "apiUrl", "ticket"] as const) {
    const seen = new Set<string>();
    for (const entry of wanted) {
      if (seen.has(entry[field]))
        throw new Refusal("badRequest", `two replicas would have the ${field} ${entry[field]}`);
      seen.add(entry[field]);
    }
  }
  const voters = votersIn(wanted);
  if (voters === 0) throw new Refusal("badRequest", "at least one voter must be left");
  // A takeover during replacements adopts both the old and the new voters. The surplus can then be
  // removed one at a time.
  if (voters > fixedLimits.votersMax && voters >= votersBefore)
    throw new Refusal(
      "badRequest",
      `at most ${fixedLimits.votersMax} replicas can vote: add the others as learners ("voter": false)`,
    );
}

/**
 * A leaving member counts until it is gone, because the datacenter that replaces it is admitted
 * before that.
 */
function checkCapacity({ wanted }: Desired, { members }: ClusterView): void {
  const leaving = members.members.filter((m) => !wanted.some((w) => w.id === m.id)).length;
  if (wanted.length + leaving > fixedLimits.membersMax)
    throw new Refusal(
      "badRequest",
      `a cluster has at most ${fixedLimits.membersMax} replicas, with those that are leaving: remove some before you add others`,
    );
}

function known(desired: Desired, id: number, otherwise: RefusalCode = "notFound"): Wanted {
  const entry = desired.wanted.find((w) => w.id === id);
  if (entry === undefined)
    throw new Refusal(
      otherwise,
      `replica ${id} is not a member, or is leaving; members: ${desired.wanted.map((w) => w.id ?? w.name).join(", ")}`,
    );
  return entry;
}

function memberFields(given: JoiningReplica): Omit<Wanted, "ticket" | "id"> {
  return {
    name: given.name,
    peerUrl: given.peerUrl,
    apiUrl: given.apiUrl,
    voter: given.voter ?? true,
  };
}

function sorted(wanted: readonly Wanted[]): readonly unknown[] {
  return [...wanted]
    .sort((a, b) => (a.ticket < b.ticket ? -1 : 1))
    .map((w) => [w.ticket, w.name, w.peerUrl, w.apiUrl, w.voter]);
}

type Fields = Readonly<Record<string, unknown>>;

function record(value: unknown, what: string): Fields {
  if (typeof value !== "object" || value === null || Array.isArray(value))
    throw new Refusal("badRequest", `${what} must be an object, encoded as json/plain`);
  return value as Fields;
}

function parseJoining(fields: Fields): JoiningReplica {
  const parsed = parseMember(fields);
  if (parsed.kind === "refused") throw new Refusal("badRequest", parsed.message);
  const voter = fields["voter"];
  if (voter !== undefined && typeof voter !== "boolean")
    throw new Refusal("badRequest", "voter must be true or false");
  return { ...parsed.member, ...(voter === undefined ? {} : { voter }) };
}

function idOf(fields: Fields): number {
  const id = fields["id"];
  if (!Number.isInteger(id)) throw new Refusal("badRequest", "id must be a whole number");
  return id as number;
}

function url(fields: Fields, field: string): string {
  const parsed = parseMemberUrl(fields[field]);
  if (parsed === null) throw new Refusal("badRequest", urlRefusal(field));
  return parsed;
}

/**
 * Whether a change names a URL that builds before the patch `longer-urls` refused for its length.
 */
export function hasLongerUrl(argument: unknown): boolean {
  return urlsOf(argument).some((each) => each.length > 512);
}

/** Whether a change names a URL that builds before the patch `no-control-characters` took. */
export function hasControlCharacter(argument: unknown): boolean {
  return urlsOf(argument).some((each) => CONTROL_CHARACTER.test(each));
}

function urlsOf(argument: unknown): readonly string[] {
  const { by, replicas, wanted } = Object(argument) as { readonly [field: string]: unknown };
  const urls = [argument, by, replicas, wanted]
    .flat()
    .flatMap((entry) => [Object(entry).peerUrl, Object(entry).apiUrl] as unknown[]);
  return urls.filter((each) => typeof each === "string");
}
