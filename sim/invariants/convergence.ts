/**
 * I19, convergence: once faults stop, every instance is decided and executed everywhere, and all
 * replicas have the same state.
 */

import { frontierSlot, sameFrontier } from "../../protocol/frontier.ts";
import { instanceName } from "../../protocol/ids.ts";
import type { InstanceId, ReplicaId } from "../../protocol/types.ts";
import { openMemberId } from "../../store/keys.ts";
import { short } from "../trace.ts";
import type { Ledger, Mirror } from "./ledger.ts";

export type Unfinished = { readonly message: string; readonly ids: readonly InstanceId[] };

/** For each open instance, the virtual time since which it has been open at some member. */
export type OpenSince = Map<string, number>;

/**
 * Records the instances that are open at any member, and reports those open for longer than
 * `maxMs`. Age is tracked per instance, so that short-lived instances cannot hide one that is
 * stuck.
 */
export function overdue(
  since: OpenSince,
  members: readonly Mirror[],
  { nowMs, maxMs }: { nowMs: number; maxMs: number },
): Unfinished | null {
  const open = new Set<string>();
  // A learner executes nothing during its snapshot transfer: the snapshot includes the executed
  // state.
  for (const { datacenter, progress } of members)
    if (progress !== null) for (const name of datacenter.disk.open) open.add(name);
  for (const name of since.keys()) if (!open.has(name)) since.delete(name);
  for (const name of open) if (!since.has(name)) since.set(name, nowMs);
  const old = [...open].filter((name) => nowMs - (since.get(name) ?? nowMs) > maxMs);
  const [first] = old;
  if (first === undefined) return null;
  const holder = members.find(
    ({ datacenter, progress }) => progress !== null && datacenter.disk.open.includes(first),
  ) as Mirror;
  const ids = old.map(openMemberId);
  return {
    message: `for ${maxMs / 1000} s after the last fault datacenter ${holder.datacenter.number} has not executed ${describe(holder, ids[0] as InstanceId)}`,
    ids,
  };
}

/** Describes why the members have not converged yet, or returns null if they have. */
export function whyNotConverged(ledger: Ledger, members: readonly Mirror[]): Unfinished | null {
  const newest = ledger.chain.at(-1);
  for (const mirror of members) {
    const { replica, progress, datacenter } = mirror;
    if (replica === null || progress === null || replica.epoch !== newest?.epoch)
      return {
        message: `datacenter ${datacenter.number} is in epoch ${replica?.epoch ?? 0} of ${newest?.epoch ?? 0}`,
        ids: [],
      };
    if (replica.frozen)
      return {
        message: `datacenter ${datacenter.number} is frozen in epoch ${replica.epoch}`,
        ids: [],
      };
    const open = datacenter.disk.open.slice(0, 8).map(openMemberId);
    if (open.length > 0)
      return {
        message: `datacenter ${datacenter.number} has not executed ${open.map((id) => describe(mirror, id)).join(", ")}`,
        ids: open,
      };
  }
  return differences(members);
}

function describe(mirror: Mirror, id: InstanceId): string {
  const record = mirror.instances.get(id);
  return `${instanceName(id)} (${record === undefined ? "no record" : `${record.phase}${record.executed ? ", executed above a gap" : ""}`})`;
}

function differences([first, ...others]: readonly Mirror[]): Unfinished | null {
  if (first === undefined) return { message: "nobody is left", ids: [] };
  for (const other of others) {
    const a = first.progress?.executed ?? [];
    const b = other.progress?.executed ?? [];
    if (!sameFrontier(a, b)) {
      const column = [...a, ...b].find(
        ([replica]) => frontierSlot(a, replica) !== frontierSlot(b, replica),
      )?.[0] as ReplicaId;
      return {
        message: `datacenters ${first.datacenter.number} and ${other.datacenter.number} have executed ${short(a)} and ${short(b)}: column ${column}`,
        ids: [],
      };
    }
    if (first.datacenter.disk.digest !== other.datacenter.disk.digest)
      return {
        message: `datacenters ${first.datacenter.number} and ${other.datacenter.number} have executed the same and hold different states`,
        ids: [],
      };
  }
  return null;
}
