/** Observes every storage write and peer reply, and checks spec/INVARIANTS.md at each step. */

import { compareBallots } from "../../protocol/ballot.ts";
import { isVoter } from "../../protocol/chain.ts";
import { footprints } from "../../protocol/conflict.ts";
import { sameDeps } from "../../protocol/deps.ts";
import { covers, frontierSlot, frontierWithin, maxFrontier } from "../../protocol/frontier.ts";
import { instanceName, parseInstanceName } from "../../protocol/ids.ts";
import { decodeMembers } from "../../protocol/members.ts";
import type { PeerReply, PeerRequest } from "../../protocol/messages.ts";
import { thresholds } from "../../protocol/quorum.ts";
import { idsOf, inSettled } from "../../protocol/settled.ts";
import { boundsLog } from "../../protocol/truncation.ts";
import type {
  ChainLink,
  ChainRecord,
  Change,
  EndsRecord,
  Footprint,
  Frontier,
  IdempotencyRecord,
  IndexRecord,
  InstanceId,
  InstanceRecord,
  KeyState,
  Payload,
  Progress,
  RecordKind,
  Records,
  ReplicaState,
} from "../../protocol/types.ts";
import { REPLACED } from "../../store/attempt.ts";
import type { BatchTransaction } from "../../store/backend.ts";
import { type Process, type SimDatacenter, STALL_MS_MAX, stalledUntilMs } from "../datacenter.ts";
import { short } from "../trace.ts";
import type { World } from "../world.ts";
import { checkIndexed, checkInstance, indexed } from "./instance-rules.ts";
import { recordLeaseEnds } from "./lease-rules.ts";
import {
  atBallot,
  broken,
  createLedger,
  createMirror,
  type Ledger,
  type Mirror,
  replicaIdOf,
} from "./ledger.ts";
import { checkExecuted, placeSnapshot } from "./order-rules.ts";
import { checkDeleted, checkPurge, recordDeletions } from "./purge-rules.ts";
import { checkVersions } from "./version-rules.ts";

export type Observer = {
  readonly ledger: Ledger;
  datacenterOpened(datacenter: SimDatacenter): void;
  onRequest(from: Speaker, request: PeerRequest): void;
  onReply(from: Speaker, request: PeerRequest, reply: PeerReply): void;
};
type Speaker = Pick<Process, "name" | "datacenter">;

/**
 * A write that was in flight when a member became known may still have been computed without it.
 */
const MEMBER_GRACE_MS = 1_000;
/** The time within which all replicas have exchanged messages after the faults. */
const CONTACT_MS = 5_000;
const KINDS: Readonly<Record<string, RecordKind>> = {
  i: "instance",
  x: "index",
  v: "value",
  r: "idempotency",
  b: "bucket",
  l: "lease",
};

export function createObserver(world: World): Observer {
  const ledger = createLedger(world);
  return {
    ledger,
    datacenterOpened(datacenter) {
      const mirror = createMirror(datacenter);
      ledger.mirrors.set(datacenter.number, mirror);
      datacenter.disk.watch = (applied) => {
        world.trace.mix("disk", datacenter.number, applied.puts.length);
        if (world.violation === null) readTransaction(ledger, mirror, applied);
      };
    },
    onRequest(from, request) {
      world.coverage.request(request, (epoch) => ledger.chain[epoch - 1]?.voters.length ?? 0);
      if (request.kind !== "recover") return;
      const mirror = ledger.mirrors.get(from.datacenter.number) as Mirror;
      const key = atBallot(request.id, request.ballot);
      const other = ledger.coordinators.get(key) ?? from.name;
      if (other !== from.name || request.ballot.replica !== replicaIdOf(mirror))
        broken(ledger, mirror, "I8", `${key} is used by ${from.name} and ${other}`, [request.id]);
      ledger.coordinators.set(key, from.name);
    },
    onReply(from, request, reply) {
      world.coverage.reply(request, reply);
      checkReply(ledger, ledger.mirrors.get(from.datacenter.number) as Mirror, reply);
    },
  };
}

/** I10: a replica makes its state durable before it replies. */
function checkReply(ledger: Ledger, mirror: Mirror, reply: PeerReply): void {
  const say = (message: string, id: InstanceId) =>
    broken(ledger, mirror, "I10", `${short(reply)}, but ${message}`, [id]);
  switch (reply.kind) {
    case "preAcceptOk": {
      const deps = mirror.preAccepted.get(reply.id);
      if (deps === undefined || !sameDeps(deps, reply.deps))
        say(`storage has ${short(deps)}`, reply.id);
      return;
    }
    case "acceptOk":
      if (
        !ledger.accepted
          .get(reply.id)
          ?.get(atBallot(reply.id, reply.ballot))
          ?.replicas.has(replicaIdOf(mirror))
      )
        say("it was never written", reply.id);
      return;
    case "recoverOk": {
      const ballot = mirror.instances.get(reply.id)?.ballot;
      if (ballot === undefined || compareBallots(ballot, reply.ballot) < 0)
        say(`storage has ${short(ballot)}`, reply.id);
      return;
    }
    case "validateOk":
      if ((mirror.instances.get(reply.id)?.initDeps ?? null) === null)
        say("the initial value is not stored", reply.id);
      return;
    case "committed": {
      const decided = ledger.decided.get(reply.id);
      if (decided === undefined && reply.value !== "nop") say("nobody has committed it", reply.id);
      return;
    }
    default:
      return;
  }
}

function readTransaction(
  ledger: Ledger,
  mirror: Mirror,
  { puts, drops, appends }: BatchTransaction,
): void {
  const { codec } = mirror.datacenter;
  const known: { readonly id: InstanceId; readonly payload: Payload }[] = [];
  let hasSnapshot = false;
  const take = (name: string, record: Records[RecordKind] | null) => {
    const kind = kindOf(name);
    ledger.world.coverage.wrote(mirror.datacenter.number, kind, record);
    if (kind === "instance") {
      const payload = takeInstance(ledger, mirror, name.slice(2), record as InstanceRecord | null);
      if (payload !== null) known.push({ id: (record as InstanceRecord).id, payload });
    } else if (kind === "index")
      takeIndex(ledger, mirror, name.slice(2) as Footprint, record as IndexRecord | null);
    else if (kind === "replica") takeReplica(ledger, mirror, record as ReplicaState);
    else if (kind === "chain") takeChain(ledger, mirror, record as ChainRecord);
    else if (kind === "progress")
      hasSnapshot = takeProgress(ledger, mirror, record as Progress | null) || hasSnapshot;
    else if (kind === "resync") takeResync(ledger, mirror, record as Records["resync"]);
    else if (kind === "ends") takeEnds(ledger, mirror, record as EndsRecord);
    else if (kind === "idempotency")
      takeIdempotencyRecord(ledger, mirror, name.slice(2), record as IdempotencyRecord | null);
    else if (kind === "value") takeKey(ledger, mirror, name.slice(2), record as KeyState | null);
  };
  // A record that a resync deletes leaves the index in the same transaction.
  const dropped =
    mirror.progress === null ? drops.filter((name) => kindOf(name) === "instance") : [];
  const records = dropped.flatMap(
    (name) => mirror.instances.get(parseInstanceName(name.slice(2)) as InstanceId) ?? [],
  );
  for (const name of dropped) take(name, null);
  // Process a page before the index whose entries moved to it.
  const ordered = [...puts].sort((a, b) => Number(isPage(b.name)) - Number(isPage(a.name)));
  for (const { name, bytes } of ordered) {
    const kind = kindOf(name);
    take(name, codec.decode({ kind, name }, bytes).record);
  }
  for (const name of drops) if (!dropped.includes(name)) take(name, null);
  for (const record of records) checkUnregistered(ledger, mirror, record);
  const keys = puts.filter(({ name }) => name[0] === "v").map(({ name }) => name.slice(2));
  if (keys.length > 0) mirror.onKeys();
  checkDeleted(ledger, mirror, hasSnapshot ? mirror.keys.keys() : keys);
  for (const { id, payload } of known) {
    checkIndexed(ledger, mirror, id, payload);
    checkPurge(ledger, mirror, id, payload);
  }
  if (hasSnapshot) placeSnapshot(ledger, mirror);
  if (hasSnapshot) mirror.versions.clear();
  const changes = appends
    .filter((bytes) => bytes.length > REPLACED.length)
    .map((bytes) => codec.decodeChange(bytes) as Change);
  if (changes.length === 0) return;
  checkExecuted(
    ledger,
    mirror,
    changes.map(({ instance }) => instance),
  );
  for (const change of changes) {
    recordLeaseEnds(ledger.world, ledger.trust, change);
    checkVersions(ledger, mirror, change);
    recordDeletions(ledger, change);
  }
}

/** Returns the payload if this write made it known here. */
function takeInstance(
  ledger: Ledger,
  mirror: Mirror,
  name: string,
  after: InstanceRecord | null,
): Payload | null {
  const id = parseInstanceName(name) as InstanceId;
  const before = mirror.instances.get(id) ?? null;
  checkInstance(ledger, mirror, id, before, after);
  if (after === null) mirror.instances.delete(id);
  else mirror.instances.set(id, after);
  const trace = ledger.world.trace;
  if (after !== null)
    trace.line(
      [id],
      () =>
        `storage ${mirror.datacenter.number}: ${name} ${after.phase} bal ${short(after.ballot)} abal ${short(after.acceptedBallot)} deps ${short(after.deps)}${after.executed ? " executed" : ""}${after.value === "nop" ? " NOP" : ""}`,
    );
  const payload = payloadOf(after);
  return payload === null || payloadOf(before) !== null ? null : payload;
}

function payloadOf(record: InstanceRecord | null): Payload | null {
  if (record === null) return null;
  return record.initPayload ?? (record.value === "nop" ? null : record.value);
}

function isPage(name: string): boolean {
  return name.startsWith("x:o");
}

function takeIndex(
  ledger: Ledger,
  mirror: Mirror,
  footprint: Footprint,
  after: IndexRecord | null,
): void {
  const { floor } = mirror;
  const before = mirror.index.get(footprint)?.entries ?? [];
  mirror.index.set(footprint, after ?? { entries: [] });
  const left = indexed(mirror, footprint);
  for (const { id } of before) {
    if (!left.has(id) && !covers(floor, id) && mirror.instances.has(id))
      broken(
        ledger,
        mirror,
        "I20",
        `${instanceName(id)} left the index of ${footprint} above the global floor`,
        [id],
      );
  }
}

function checkUnregistered(ledger: Ledger, mirror: Mirror, record: InstanceRecord): void {
  const { id } = record;
  const payload = payloadOf(record);
  if (payload === null || covers(mirror.floor, id)) return;
  ledger.world.coverage.count("outage", "Commit deleted by a resync");
  for (const footprint of footprints(payload).keys())
    if (indexed(mirror, footprint).has(id))
      broken(ledger, mirror, "I20", `${instanceName(id)} is in the index without a record`, [id]);
}

/**
 * TRUNCATION step 6a: the floor of discarded data passes only epochs that a slow quorum has left.
 */
function takeResync(
  ledger: Ledger,
  mirror: Mirror,
  { discarded: { globalFloor } }: Records["resync"],
): void {
  if (
    !frontierWithin(
      globalFloor,
      maxFrontier([mirror.floor, liveFrontier(ledger, mirror.chain.filter(boundsLog))]),
    )
  )
    broken(
      ledger,
      mirror,
      "floor",
      `a resync raised the floor to ${short(globalFloor)} without a quorum in a later epoch`,
      [],
    );
  mirror.floor = maxFrontier([mirror.floor, globalFloor]);
}

/**
 * I16: a voter keeps its promises of an epoch until everything settled in that epoch is executed
 * somewhere.
 */
function takeReplica(ledger: Ledger, mirror: Mirror, after: ReplicaState): void {
  const before = mirror.replica;
  mirror.replica = after;
  mirror.activated = Math.max(mirror.activated, after.epoch);
  if (
    before === null ||
    after.epoch >= before.epoch ||
    !isVoter(mirror.chain, before.epoch, before.self)
  )
    return;
  if ([...ledger.mirrors.values()].some(({ replica }) => (replica?.epoch ?? 0) > before.epoch)) {
    ledger.world.coverage.count("snapshot", "left behind");
    checkLeftBehind(ledger, mirror, before.epoch);
  } else
    broken(
      ledger,
      mirror,
      "I16",
      `a voter of epoch ${before.epoch} has gone back to epoch ${after.epoch}`,
      [],
    );
}

/** I22: a replica may resync only if it lacks an instance that no reachable member still has. */
function checkLeftBehind(ledger: Ledger, mirror: Mirror, epoch: number): void {
  const { calmSinceMs, world } = ledger;
  const link = ledger.chain[epoch];
  if (
    link === undefined ||
    calmSinceMs === null ||
    world.schedule.nowMs() - calmSinceMs < CONTACT_MS
  )
    return;
  const isCommitted = ({ instances }: Mirror, id: InstanceId) =>
    instances.get(id)?.phase === "committed";
  const others = [...ledger.mirrors.values()].filter(
    (other) =>
      other !== mirror &&
      !other.datacenter.lost &&
      !ledger.removed.has(replicaIdOf(other)) &&
      !ledger.isCut(mirror.datacenter, other.datacenter),
  );
  const lacking = [...idsOf(link.settled, mirror.executed)].filter(
    (id) => !isCommitted(mirror, id),
  );
  if (lacking.some((id) => !others.some((other) => isCommitted(other, id)))) return;
  const message = `discarded its data, although others have all that it lacked of epoch ${epoch}: ${lacking.map(instanceName).join(", ")}`;
  broken(ledger, mirror, "I22", message, lacking);
}

/** I17 and I18. */
function takeChain(ledger: Ledger, mirror: Mirror, { links }: ChainRecord): void {
  mirror.chain = links;
  for (const link of links) {
    const known = ledger.chain[link.epoch - 1];
    if (known !== undefined) {
      if (known.hash !== link.hash)
        broken(
          ledger,
          mirror,
          "I17",
          `epoch ${link.epoch} has two configurations: ${short(known)} and ${short(link)}`,
          [],
        );
      continue;
    }
    ledger.chain[link.epoch - 1] = link;
    ledger.world.trace.line(
      [],
      () =>
        `epoch ${link.epoch} is decided: ${short({ voters: link.voters, settled: link.settled })}`,
    );
    ledger.onLink();
    for (const [id, { epoch, value }] of ledger.decided) {
      if (epoch < link.epoch && value !== "nop" && !inSettled(link.settled, id))
        broken(
          ledger,
          mirror,
          "I18",
          `K of epoch ${link.epoch - 1} lacks ${instanceName(id)}, committed in epoch ${epoch}`,
          [id],
        );
    }
  }
}

/** Returns true if this write completed a snapshot transfer. */
function takeProgress(ledger: Ledger, mirror: Mirror, after: Progress | null): boolean {
  const before = mirror.progress;
  mirror.progress = after;
  const allowed = maxFrontier([mirror.floor, truncatable(ledger, mirror, before === null)]);
  mirror.floor = maxFrontier([mirror.floor, after?.globalFloor ?? []]);
  mirror.executed = maxFrontier([mirror.executed, after?.executed ?? []]);
  if (after === null) {
    ledger.world.coverage.count("snapshot", "restarted");
    return false;
  }
  if (
    before !== null &&
    !(
      frontierWithin(before.executed, after.executed) &&
      frontierWithin(before.globalFloor, after.globalFloor)
    )
  )
    broken(ledger, mirror, "progress", `went back from ${short(before)} to ${short(after)}`, []);
  // Check only the columns that this write raised. A floor may have passed a learner before this
  // replica knew of it, and never goes back.
  const raised = after.globalFloor.filter(
    ([replica, slot]) => slot > frontierSlot(allowed, replica),
  );
  for (const other of ledger.mirrors.values()) {
    if (other.progress === null || other.datacenter.lost || ledger.removed.has(replicaIdOf(other)))
      continue;
    // A learner that is unknown here, or became known only during this write, does not vote yet. It
    // fetches what it lacks from the replicas that knew it when they served its snapshot.
    const knownMs = mirror.members.get(replicaIdOf(other));
    if (knownMs === undefined) continue;
    // A stall keeps the write in flight for longer.
    const graceMs =
      MEMBER_GRACE_MS + (stalledUntilMs(mirror.datacenter) > knownMs ? STALL_MS_MAX : 0);
    if (ledger.world.schedule.nowMs() - knownMs < graceMs) continue;
    if (!frontierWithin(raised, other.progress.executed))
      broken(
        ledger,
        mirror,
        "floor",
        `the global floor ${short(after.globalFloor)} is above what datacenter ${other.datacenter.number} has executed, ${short(other.progress.executed)}`,
        [],
      );
  }
  return before === null;
}

/**
 * How far a global floor may pass the other members (TRUNCATION steps 3 and 11). A voter's floor
 * counts the learners too, although its purges do not.
 */
function truncatable(ledger: Ledger, mirror: Mirror, isSnapshot: boolean): Frontier {
  const { chain, replica, progress, snapshotEpoch } = mirror;
  const links = chain.slice(0, replica?.epoch ?? 0).filter(boundsLog);
  if (replica === null || links.length === 0) return [];
  if (isVoter(chain, replica.epoch, replica.self)) return liveFrontier(ledger, links);
  // A learner may vote in the epoch of its snapshot, so it must activate that epoch first.
  return isSnapshot || snapshotEpoch <= replica.epoch ? (progress?.executed ?? []) : [];
}

/** The frontier of K in the newest of these links that a slow quorum has activated. */
function liveFrontier(ledger: Ledger, links: readonly ChainLink[]): Frontier {
  const mirrors = [...ledger.mirrors.values()];
  const isLive = ({ epoch, voters }: ChainLink) =>
    mirrors.filter((other) => voters.includes(replicaIdOf(other)) && other.activated >= epoch)
      .length >= thresholds(voters.length).slow;
  return links.findLast(isLive)?.settled.frontier ?? [];
}

/** I21: all replicas have the same state at the end of an epoch. */
function takeEnds(ledger: Ledger, mirror: Mirror, { ends, snapshotEpoch }: EndsRecord): void {
  mirror.snapshotEpoch = snapshotEpoch;
  for (const { epoch, digest } of ends) {
    const known = ledger.ends.get(epoch) ?? { digest, by: mirror.datacenter.number };
    ledger.ends.set(epoch, known);
    if (known.digest !== digest)
      broken(
        ledger,
        mirror,
        "I21",
        `the end of epoch ${epoch} has digest ${digest} here and ${known.digest} at datacenter ${known.by}`,
        [],
      );
  }
}

/**
 * I13: only one instance executes an idempotency key. A run is too short for an idempotency record
 * to be replaced.
 */
function takeIdempotencyRecord(
  ledger: Ledger,
  mirror: Mirror,
  key: string,
  record: IdempotencyRecord | null,
): void {
  if (record === null) return;
  const first = ledger.idempotencyKeys.get(key) ?? record.instance;
  if (first !== record.instance)
    broken(
      ledger,
      mirror,
      "I13",
      `idempotency key ${key} was executed by ${instanceName(first)} and ${instanceName(record.instance)}`,
      [first, record.instance],
    );
  ledger.idempotencyKeys.set(key, first);
}

function takeKey(ledger: Ledger, mirror: Mirror, key: string, state: KeyState | null): void {
  if (state === null) mirror.keys.delete(key);
  else mirror.keys.set(key, state);
  if (key === "") takeMembers(ledger, mirror, state);
}

function takeMembers(ledger: Ledger, mirror: Mirror, state: KeyState | null): void {
  if (state?.value == null) return;
  const { members, removed, forgetting } = decodeMembers(state.value);
  mirror.day = Math.max(mirror.day, forgetting?.day ?? 0);
  if (mirror.day > ledger.day) {
    ledger.day = mirror.day;
    ledger.dayEpochs.set(mirror.day, mirror.replica?.epoch ?? 0);
    ledger.world.coverage.count("tombstone", "day");
  }
  const now = ledger.world.schedule.nowMs();
  mirror.members = new Map(members.map(({ id }) => [id, mirror.members.get(id) ?? now]));
  for (const id of removed) ledger.removed.add(id);
}

function kindOf(name: string): RecordKind {
  return KINDS[name[0] as string] ?? (name.split(":")[1] as RecordKind);
}
