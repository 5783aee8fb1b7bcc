/** Checks what lease holders believe against what replicas execute: L1 to L4 of spec/LEASES.md. */

import type { Change, Key, LeaseId } from "../../protocol/types.ts";
import { parseAttachmentName, parseStateName } from "../../store/keys.ts";
import { violate, type World } from "../world.ts";
import type { Mirror } from "./ledger.ts";
import type { Holder, Trust } from "./trust.ts";

/** Virtual time plus the skipped hours, during which every clock keeps running. */
export function trueMs({ schedule, passedMs }: World): number {
  return schedule.nowMs() + passedMs;
}

/** Records the leases that this executed change expired or revoked, and checks their holders. */
export function recordLeaseEnds(world: World, trust: Trust, change: Change): void {
  for (const { kind, id, record } of change.writes) {
    if (kind !== "lease" || record !== null) continue;
    if (!trust.ended.has(id as LeaseId)) trust.ended.set(id as LeaseId, trueMs(world));
    const holder = trust.holders.get(id as LeaseId);
    if (holder !== undefined) checkTrusted(world, trust, holder);
  }
}

/** L1 and L2. Called whenever a holder extends the validity of its lease, and when a lease ends. */
export function checkTrusted(world: World, trust: Trust, holder: Holder): void {
  const nowMs = trueMs(world);
  if (holder.validUntilMs <= nowMs || holder.hasRevoked) return;
  const leftMs = Math.round(holder.validUntilMs - nowMs);
  if (trust.ended.has(holder.lease))
    violate(
      world,
      "L1",
      `lease ${holder.lease} has ended, and ${holder.name} trusts it for ${leftMs} ms more`,
    );
  for (const [key, claims] of trust.locks) {
    if (!claims.has(holder)) continue;
    const other = [...claims.keys()].find(
      (one) => one !== holder && !one.hasRevoked && one.validUntilMs > nowMs,
    );
    if (other !== undefined)
      violate(world, "L2", `${holder.name} and ${other.name} both hold ${key} with a valid lease`);
  }
}

/**
 * L2: a holder that acquires a lock with a valid lease has a higher fencing token than all earlier
 * holders.
 */
export function claim(
  world: World,
  trust: Trust,
  { holder, key, version }: { holder: Holder; key: Key; version: number },
): void {
  if (holder.validUntilMs <= trueMs(world)) return;
  const before = trust.tokens.get(key) ?? 0;
  if (version <= before)
    violate(
      world,
      "L2",
      `${holder.name} has ${key} with token ${version}, after one with ${before}`,
    );
  trust.tokens.set(key, version);
  const claims = trust.locks.get(key) ?? new Map<Holder, number>();
  trust.locks.set(key, claims.set(holder, version));
  checkTrusted(world, trust, holder);
}

/**
 * L3 and L4: describes a lease or attached key that some member still stores, or returns null if
 * there is none.
 */
export function leaseLeft(members: readonly Mirror[]): string | null {
  for (const { datacenter } of members) {
    for (const name of datacenter.disk.state) {
      const ref = parseStateName(name);
      const attachment = parseAttachmentName(name);
      if (ref?.kind === "lease") return `datacenter ${datacenter.number} still has lease ${ref.id}`;
      if (attachment !== null)
        return `datacenter ${datacenter.number} still has key ${attachment.key} of a lease`;
    }
  }
  return null;
}
