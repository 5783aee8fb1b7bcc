/**
 * I11, I12 and I28: all replicas execute conflicting and consecutive commands in the same order,
 * and never before their dependencies.
 */
import { hasDep } from "../../protocol/deps.ts";
import { chainOutcomeOf } from "../../protocol/epoch-fence.ts";
import { covers, frontierSlot } from "../../protocol/frontier.ts";
import { instanceId, instanceName } from "../../protocol/ids.ts";
import { inSettled } from "../../protocol/settled.ts";
import type { Access, Footprint, InstanceId, Slot } from "../../protocol/types.ts";
import type { Operation } from "../history.ts";
import { broken, footprintsOf, type Ledger, type Mirror, type Position } from "./ledger.ts";

const START: Position = { writes: 0, reads: 0, readSum: 0, adds: 0, addSum: 0 };
/** Checksums of ids are taken modulo this, so that they stay exact. */
const SUM_MODULUS = 2 ** 52;

/** `ids`: the instances of one transaction, in the order in which the replica executed them. */
export function checkExecuted(ledger: Ledger, mirror: Mirror, ids: readonly InstanceId[]): void {
  for (const id of ids) {
    const decided = ledger.decided.get(id);
    if (decided === undefined) {
      broken(ledger, mirror, "I12", `${instanceName(id)} was executed before it was committed`, [
        id,
      ]);
      return;
    }
    if (!ledger.executed.has(id)) ledger.executed.set(id, ledger.world.schedule.nowMs());
    if (decided.value === "nop") continue;
    mirror.executions.at(-1)?.push(id);
    for (const [footprint, access] of footprintsOf(ledger, id, decided.value))
      step(ledger, mirror, { id, footprint, access });
    checkDeps(ledger, mirror, id);
  }
}

export function isExecuted(mirror: Mirror, id: InstanceId): boolean {
  return (
    (mirror.progress !== null && covers(mirror.progress.executed, id)) ||
    mirror.instances.get(id)?.executed === true
  );
}

function checkDeps(ledger: Ledger, mirror: Mirror, id: InstanceId): void {
  const decided = ledger.decided.get(id);
  if (decided === undefined) return;
  const { deps, epoch } = decided;
  const isDue = (dep: InstanceId) =>
    !isExecuted(mirror, dep) &&
    chainOutcomeOf(ledger.chain, epoch as Parameters<typeof chainOutcomeOf>[1], dep) !== "nop";
  const early = (dep: InstanceId) =>
    broken(
      ledger,
      mirror,
      "I12",
      `${instanceName(id)} was executed before its dependency ${instanceName(dep)}`,
      [id, dep],
    );
  for (const dep of deps.explicit)
    if (dep !== id && isDue(dep) && !isLater(ledger, epoch, dep) && !runsAfter(ledger, dep, id))
      early(dep);
  for (const [replica, top] of deps.floor) {
    for (
      let slot = frontierSlot(mirror.progress?.executed ?? [], replica) + 1;
      slot <= top;
      slot++
    ) {
      const dep = instanceId(replica, slot as Slot);
      if (isDue(dep)) early(dep);
    }
  }
}

/** A dependency outside K of the epoch is ordered after it, whatever its value. */
function isLater(ledger: Ledger, epoch: number, dep: InstanceId): boolean {
  const next = ledger.chain[epoch];
  return next !== undefined && !inSettled(next.settled, dep);
}

/**
 * PROPOSAL 53a: each depends on the other and `dep` is the later one, as it was committed or as its
 * owner proposed it.
 */
function runsAfter(ledger: Ledger, dep: InstanceId, id: InstanceId): boolean {
  const earlier = ledger.initial.get(id);
  const proposed = ledger.initial.get(dep);
  if (earlier === undefined || proposed === undefined) return false;
  const decided = ledger.decided.get(dep);
  const knows =
    hasDep(proposed.deps, id) ||
    (decided !== undefined && decided.value !== "nop" && hasDep(decided.deps, id));
  return knows && (proposed.payload.seq - earlier.payload.seq || dep - id) > 0;
}

function step(
  ledger: Ledger,
  mirror: Mirror,
  { id, footprint, access }: { id: InstanceId; footprint: Footprint; access: Access },
): void {
  const at = mirror.positions.get(footprint) ?? { ...START };
  mirror.positions.set(footprint, at);
  const order = orderOf(ledger, footprint);
  const place = placeOf(at, access);
  const known = order.places.get(id);
  if (known === undefined) order.places.set(id, place);
  else if (known !== place)
    broken(
      ledger,
      mirror,
      "I11",
      `${instanceName(id)} was executed on ${footprint} at ${place}, elsewhere at ${known}`,
      [id, ...order.writes.slice(-3)],
    );
  if (access === "write") {
    const other = order.writes[at.writes];
    if (other === undefined) order.writes.push(id);
    else if (other !== id)
      broken(
        ledger,
        mirror,
        "I11",
        `write ${at.writes + 1} of ${footprint} is ${instanceName(id)}, elsewhere ${instanceName(other)}`,
        [id, other],
      );
  }
  advance(at, id, access);
}

/** A fingerprint of the executed commands that conflict with this kind of access. */
function placeOf(at: Position, access: Access): string {
  const reads = `${at.reads}r${at.readSum}`;
  const adds = `${at.adds}a${at.addSum}`;
  return `${at.writes}w ${access === "write" ? `${reads} ${adds}` : access === "add" ? reads : adds}`;
}

function advance(at: Position, id: InstanceId, access: Access): void {
  if (access === "write") Object.assign(at, { ...START, writes: at.writes + 1 });
  else if (access === "read")
    Object.assign(at, { reads: at.reads + 1, readSum: (at.readSum + id) % SUM_MODULUS });
  else Object.assign(at, { adds: at.adds + 1, addSum: (at.addSum + id) % SUM_MODULUS });
}

function orderOf(ledger: Ledger, footprint: Footprint) {
  let order = ledger.order.get(footprint);
  if (order === undefined) {
    order = { writes: [], places: new Map() };
    ledger.order.set(footprint, order);
  }
  return order;
}

/**
 * Derives a snapshot's position from its executed set, which must be a prefix of the global order.
 */
export function placeSnapshot(ledger: Ledger, mirror: Mirror): void {
  mirror.positions.clear();
  mirror.executions.push([]);
  for (const [footprint, { writes, places }] of ledger.order) {
    const done = writes.filter((id) => isExecuted(mirror, id)).length;
    const gap = writes.findIndex((id) => !isExecuted(mirror, id));
    if (gap !== -1 && gap < done)
      broken(
        ledger,
        mirror,
        "I11",
        `the snapshot has executed a later write of ${footprint} and not ${instanceName(writes[gap] as InstanceId)}`,
        [writes[gap] as InstanceId],
      );
    const at: Position = { ...START, writes: done };
    for (const [id, place] of places) {
      if (!place.startsWith(`${done}w `) || writes[done] === id || !isExecuted(mirror, id))
        continue;
      const access = ledger.footprints.get(id)?.get(footprint) ?? "read";
      if (access !== "write") advance(at, id, access);
    }
    mirror.positions.set(footprint, at);
  }
}

/**
 * I28: no replica has executed a proposal after one that the same server received once it had
 * acknowledged the first.
 */
export function checkConsecutive(ledger: Ledger, history: readonly Operation[]): void {
  const proposals = new Map<InstanceId, Operation[]>();
  for (const operation of history) {
    const id = operation.acknowledged?.instance;
    if (id !== undefined) proposals.set(id, [...(proposals.get(id) ?? []), operation]);
  }
  for (const mirror of ledger.mirrors.values())
    for (const ids of mirror.executions) checkSequence(ledger, mirror, ids, proposals);
}

function checkSequence(
  ledger: Ledger,
  mirror: Mirror,
  ids: readonly InstanceId[],
  proposals: ReadonlyMap<InstanceId, Operation[]>,
): void {
  /** Of the proposals executed so far, the one that each server received last. */
  const latest = new Map<string, { readonly id: InstanceId; readonly startMs: number }>();
  for (const { acknowledged, startMs, endMs } of ids.flatMap((id) => proposals.get(id) ?? [])) {
    if (acknowledged === undefined || endMs === null) continue;
    const { server, instance: id } = acknowledged;
    const other = latest.get(server);
    if (other === undefined || other.startMs < startMs) latest.set(server, { id, startMs });
    else if (endMs < other.startMs)
      broken(
        ledger,
        mirror,
        "I28",
        `${instanceName(other.id)} was executed before its predecessor ${instanceName(id)}`,
        [id, other.id],
      );
  }
}
