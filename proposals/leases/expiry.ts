/**
 * Expires leases that nobody renews, and deletes the keys of leases that expired or were revoked
 * (LEASES 9 and 11).
 */

import { EpoxyError } from "../../protocol/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Command, CommandResult, LeaseId } from "../../protocol/types.ts";
import type { Propose } from "../api.ts";
import type { Ports } from "../ports.ts";
import type { ClusterStatus } from "./cluster-status.ts";
import type { LeaseCounts } from "./counts.ts";
import type { ExpiryClock } from "./expiry-clock.ts";
import type { LeaseWatch } from "./lease-watch.ts";
import type { LeaseScan } from "./scan.ts";
import { type Candidate, releaseIfUnused } from "./unused.ts";

/**
 * No lease has this many renewals, so an `endLease` that expects them only reports whether the
 * lease exists.
 */
const PROBE_RENEWALS = Number.MAX_SAFE_INTEGER;

export type Expiry = {
  /**
   * Handles everything that is due, so no backlog builds up at any rate that the cluster can
   * commit.
   */
  runRound(): Promise<void>;
  /**
   * Deletes all keys of a lease whose revocation is executed here (LEASES 12).
   * @throws EpoxyError
   */
  deleteAllKeys(lease: LeaseId): Promise<true>;
};

type Dependencies = Pick<Ports, "store" | "clock" | "limits"> & {
  readonly cluster: Pick<
    ClusterStatus,
    | "hasData"
    | "supportsLeases"
    | "supportsRelease"
    | "mayExpire"
    | "turnMs"
    | "assertHasData"
    | "endedElsewhere"
    | "unusedElsewhere"
  >;
  readonly expiryClock: Pick<ExpiryClock, "elapsedMs">;
  readonly watch: LeaseWatch;
  readonly scan: LeaseScan;
  readonly counts: LeaseCounts;
  readonly propose: Propose;
};

type DeleteLeased = Extract<Command, { kind: "deleteLeased" }>;
type EndLease = Extract<Command, { kind: "endLease" }>;

export function createExpiry(parts: Dependencies): Expiry {
  const { limits, cluster, scan } = parts;
  return {
    async runRound() {
      scan.resetOnRoleChange();
      if (!cluster.hasData() || !cluster.supportsLeases()) return;
      await scan.scanNext();
      for (const batch of batches(overdue(parts), limits.leasesEndedAtOnce))
        if (cluster.mayExpire()) await expire(parts, batch);
      for (const batch of batches(dueForDeletion(parts), limits.leasesEndedAtOnce))
        await deleteKeys(parts, batch);
      await parts.counts.checkpoint();
      await releaseUnused(parts);
    },
    async deleteAllKeys(lease) {
      // Clients can revoke any number of leases at once.
      const propose: Propose = (input) => parts.propose({ ...input, isBulk: true });
      for (
        let keys = await deletesOf(parts, [lease]);
        keys.length > 0;
        keys = await deletesOf(parts, [lease])
      )
        if (!(await proposeDeletes({ ...parts, propose }, keys)))
          throw new EpoxyError(
            "notReady",
            "a key of the lease has no record here: run epoxy verify",
          );
      // An empty index proves nothing while the data is being replaced.
      await cluster.assertHasData();
      return true;
    },
  };
}

/**
 * The commands that end the overdue leases. Each carries the renewal count that was timed, so a
 * renewal that arrives after this call makes it fail (LEASES 9).
 */
function overdue({ limits, cluster, expiryClock, watch }: Dependencies): readonly EndLease[] {
  if (!cluster.mayExpire()) return [];
  const nowMs = expiryClock.elapsedMs();
  const commands: EndLease[] = [];
  for (const [lease, { ttlMs, renewals, sinceMs }] of watch.live) {
    const overdueMs = nowMs - sinceMs - ttlMs - limits.leaseGraceMs;
    if (overdueMs >= 0 && overdueMs >= cluster.turnMs(lease))
      commands.push({ kind: "endLease", lease, renewals });
  }
  return commands;
}

/**
 * Releases leases for one key that have no key, since they still count against a limit. As in an
 * expiry, a renewal after the timed ones makes the command fail (LEASES 30).
 */
async function releaseUnused(parts: Dependencies): Promise<void> {
  const { limits, cluster, expiryClock, watch, scan } = parts;
  const nowMs = expiryClock.elapsedMs();
  const due = scan.takeKeyless(limits.leaseCommandsTogether).flatMap((lease): Candidate[] => {
    const timer = watch.live.get(lease);
    const isDue = timer !== undefined && nowMs - timer.sinceMs >= limits.unusedLeaseMs;
    return isDue ? [{ lease, renewals: timer.renewals }] : [];
  });
  if (due.length === 0 || !cluster.mayExpire()) return;
  const unused = await cluster.unusedElsewhere(due.map(({ lease }) => lease));
  const candidates = due.filter(({ lease }) => unused.includes(lease));
  await releaseIfUnused(parts, candidates, fixedLimits.timeoutDefaultMs);
}

/**
 * Rereads the records first, because another process may have executed a renewal or an `endLease`.
 */
async function expire(parts: Dependencies, due: readonly EndLease[]): Promise<void> {
  const { store, watch } = parts;
  const leases = due.map(({ lease }) => lease);
  const states = await store.read("lease", leases);
  const commands = due.flatMap((command, i): EndLease[] => {
    const state = states[i] ?? null;
    if (state === null) watch.markMissing(command.lease);
    else if (state.renewals !== command.renewals) watch.startTimer(command.lease, state);
    else return [command];
    return [];
  });
  const results = await proposeAll(parts, commands);
  for (const [i, { lease }] of commands.entries()) {
    const kind = results[i]?.kind;
    if (kind === "leaseEnded") watch.confirmEnded(lease);
    else if (kind === "leaseNotFound") watch.markMissing(lease);
  }
}

/**
 * A lease that is not found here may only have lost its record, so the other voters must confirm
 * its end (LEASES 11a and 11b).
 */
async function probe(
  { cluster, watch, propose }: Dependencies,
  leases: readonly LeaseId[],
): Promise<void> {
  const commands = leases.map(
    (lease): EndLease => ({ kind: "endLease", lease, renewals: PROBE_RENEWALS }),
  );
  const { instance, outcome } = await propose({
    commands,
    idempotencyKey: null,
    timeoutMs: fixedLimits.timeoutDefaultMs,
  });
  const absent = leases.filter(
    (_, i) => outcome.kind === "results" && outcome.results[i]?.kind === "leaseNotFound",
  );
  if (absent.length > 0)
    for (const lease of await cluster.endedElsewhere(absent, instance)) watch.confirmEnded(lease);
}

/**
 * The voter that confirmed the expiry deletes the keys at once, and the others wait for their turn
 * (LEASES 11).
 */
function dueForDeletion({ cluster, expiryClock, watch }: Dependencies): readonly LeaseId[] {
  const nowMs = expiryClock.elapsedMs();
  const mayDelete = cluster.mayExpire();
  const confirmed: LeaseId[] = [];
  const others: LeaseId[] = [];
  for (const [id, { sinceMs, isConfirmed }] of watch.ended) {
    if (isConfirmed) confirmed.push(id);
    // A replica that does not vote only drops the leases whose keys the others have deleted.
    else if (!mayDelete || nowMs - sinceMs >= cluster.turnMs(id)) others.push(id);
  }
  return [...confirmed, ...others];
}

async function deleteKeys(parts: Dependencies, due: readonly LeaseId[]): Promise<void> {
  const commands = await deletesOf(parts, due);
  const withKeys = new Set(commands.map(({ lease }) => lease));
  for (const id of due) if (!withKeys.has(id)) parts.watch.dropEnded(id);
  if (!parts.cluster.mayExpire()) return;
  const alive = await findAlive(parts, withKeys);
  const deletes = commands.filter(({ lease }) => !alive.has(lease));
  await proposeDeletes(parts, deletes);
}

/**
 * False if an attached key has no record. Its attachment then stays, however often the key is
 * deleted.
 */
async function proposeDeletes(
  parts: Dependencies,
  deletes: readonly DeleteLeased[],
): Promise<boolean> {
  const results = await proposeAll(parts, deletes);
  if (!results.some((result) => result?.kind === "written" && result.version === 0)) return true;
  await parts.store.integrity.countLost();
  return false;
}

/**
 * A missing record does not prove that a lease is gone: this process may have read it while another
 * one was resyncing the data. So unconfirmed leases are probed through consensus, and the timers of
 * those that still exist are restarted (LEASES 11a).
 */
async function findAlive(
  parts: Dependencies,
  leases: ReadonlySet<LeaseId>,
): Promise<ReadonlySet<LeaseId>> {
  const { watch, scan } = parts;
  const unconfirmed = (): LeaseId[] =>
    [...leases].filter((id) => watch.ended.get(id)?.isConfirmed !== true);
  await Promise.all(
    batches(unconfirmed(), parts.limits.leaseCommandsTogether).map((some) => probe(parts, some)),
  );
  const alive = new Set(unconfirmed());
  for (const id of alive) watch.dropEnded(id);
  await scan.loadUnknown(alive);
  return alive;
}

/** The commands that delete the keys of these ended leases, or the first page of them. */
async function deletesOf(
  { store, limits }: Dependencies,
  leases: readonly LeaseId[],
): Promise<readonly DeleteLeased[]> {
  const commands: DeleteLeased[] = [];
  const limit = Math.ceil(limits.leasedKeysDeletedMax / leases.length);
  await Promise.all(
    leases.map(async (lease) => {
      const keys = await store.leaseKeys(lease, { after: null, limit });
      for (const key of keys) commands.push({ kind: "deleteLeased", lease, key });
    }),
  );
  return commands;
}

/**
 * Proposes in instances of moderate size, because each one waits for all commands in flight on any
 * of its keys.
 */
async function proposeAll(
  { limits, propose }: Dependencies,
  all: readonly Command[],
): Promise<readonly (CommandResult | undefined)[]> {
  const proposals = batches(all, limits.leaseCommandsTogether).map(async (commands) => {
    const { outcome } = await propose({
      commands,
      idempotencyKey: null,
      timeoutMs: fixedLimits.timeoutDefaultMs,
    });
    return commands.map((_, i) => (outcome.kind === "results" ? outcome.results[i] : undefined));
  });
  return (await Promise.all(proposals)).flat();
}

function batches<T>(items: readonly T[], size: number): readonly (readonly T[])[] {
  return Array.from({ length: Math.ceil(items.length / size) }, (_, i) =>
    items.slice(i * size, (i + 1) * size),
  );
}
