/**
 * One request of a waiter whose place the servers keep (LEASES 24a). Each step is derived from the
 * lock's keys, so another request, at any voter, continues where this one ends.
 */
import { EpoxyError } from "../../protocol/errors.ts";
import type {
  Check,
  Command,
  CommandResult,
  Key,
  KeyState,
  LeaseId,
} from "../../protocol/types.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { FREE_EVERY } from "./hand-over.ts";
import * as queues from "./queue.ts";

type Deps = Pick<AppDeps, "replica" | "store" | "clock" | "random">;

export type Acquisition = {
  readonly name: Key;
  readonly lease: LeaseId;
  readonly record: queues.LockRecord;
  readonly tokenBase: number;
  readonly timeoutMs: number;
  /** False for a request that takes no place. */
  readonly mayWait: boolean;
  /** Whether too little time is left to begin another proposal. */
  isLate(): boolean;
  readQueue(): Promise<queues.Queue>;
  /** @throws EpoxyError overloaded if this request may not wait here */
  admitWaiter(): void;
  propose(txn: Command): Promise<CommandResult | undefined>;
  /**
   * Waits until the name is freed or given to this lease after this position, or with `alsoOfQueue`
   * for any write to the lock's keys. It may also return true without one, and returns false at
   * once if the wait is over.
   */
  untilChange(position: string, alsoOfQueue: boolean): Promise<boolean>;
};

const FIRST_CELLS = 16;
/** The jitter of a waiter outside the queue, and the time that news takes to its region. */
const YIELD_MS = 200;

/**
 * @returns the lock's key, once it has the lease or the wait is over
 * @throws EpoxyError leaseNotFound, and what `propose` throws
 */
export async function acquire(deps: Deps, call: Acquisition): Promise<KeyState> {
  const { name, lease, record, timeoutMs } = call;
  /** The first list that followed the own ticket. Later waiters are behind it. */
  let earlier: readonly queues.Waiter[] | undefined;
  let maySkip = true;
  let mayYield = record.handOver !== undefined;
  for (;;) {
    const position = await deps.store.lastChange();
    // In this order, because one transaction serves the entry and writes the name.
    const entries = await queues.readOwnEntries(deps, name, lease);
    const lock = await queues.readHere(deps, name);
    if (lock.lease === lease) return lock;
    // The lock was broken, and one lease acquires it only once.
    if (entries.some((entry) => entry.record.served === true)) placeLost();
    // Another request is between its two writes, or its server has failed there.
    const pending = entries.find((entry) => entry.record.ticket === undefined);
    if (pending !== undefined) {
      if (await call.untilChange(position, true)) continue;
      // A short wait may end before the ticket has reached this datacenter.
      const latest = await deps.replica.read(pending.key, "linearizable", timeoutMs / 4);
      if (latest.version === pending.version) placeLost();
      continue;
    }
    if (call.isLate()) return lock;
    const isHeld = lock.value !== null && !queues.isMarker(lock.value);
    const queue = isHeld ? null : await call.readQueue();
    const isFree = queue !== null && (lock.value === null || !queue.hasSlots);
    // With a check of the version, a distant head would lose every race against a plain loop.
    const free =
      lock.value === null ? queues.isAbsent(name) : queues.hasVersion(name, lock.version);
    const [own] = entries.sort((a, b) => Number(a.record.ticket) - Number(b.record.ticket));
    if (own === undefined) {
      if (maySkip && isFree && queue.waiting.length === 0) await skip(deps, call, free, queue);
      else if (call.mayWait) await enqueue(deps, call);
      else return lock;
      maySkip = false;
      continue;
    }
    if (queue !== null) earlier ??= queue.waiting;
    const isAhead = ({ lease: other, ticket }: queues.Waiter) =>
      ticket === undefined
        ? earlier?.some((waiter) => waiter.lease === other)
        : ticket < Number(own.record.ticket);
    if (!isFree || queue.waiting.some(isAhead)) {
      if (!call.mayWait || !(await call.untilChange(position, !isHeld))) return lock;
    } else if (mayYield && lock.version % FREE_EVERY === 1) {
      mayYield = false;
      await deps.clock.sleep(Math.min(YIELD_MS, timeoutMs / 4));
    } else
      await call.propose(queues.serve(name, own, [free, queues.hasVersion(own.key, own.version)]));
  }
}

/** Acquires a free lock without a place, unless a waiter has come since the list (LEASES 21a). */
async function skip(
  deps: Deps,
  call: Acquisition,
  free: Check,
  { tailVersion }: queues.Queue,
): Promise<void> {
  const { name, lease, record } = call;
  let cell = queues.CELLS_MAX - 1;
  // The holder of a broken lock keeps its entry until its lease ends.
  while (await isTaken(deps, queues.cellKey(name, cell))) cell -= 1;
  const key = queues.cellKey(name, cell);
  const checks = [free, queues.hasVersion(queues.tailKey(name), tailVersion), queues.isAbsent(key)];
  await call.propose(queues.serve(name, { key, lease, record }, checks));
}

/** Takes a free cell, and then adds the ticket that this write has drawn (LEASES 21). */
async function enqueue(deps: Deps, call: Acquisition): Promise<void> {
  const { name, lease, record, tokenBase } = call;
  call.admitWaiter();
  for (let cells = FIRST_CELLS; !call.isLate(); cells = Math.min(queues.CELLS_MAX, 4 * cells)) {
    const cell = Math.floor(deps.random.next() * cells);
    const key = queues.cellKey(name, cell);
    // In a long queue, a round trip for each collision could use up every request's timeout.
    if (await isTaken(deps, key)) continue;
    const commands = [
      queues.attach(queues.tailKey(name), lease, Buffer.from(`${cell} ${lease}`)),
      queues.setEntry({ key, lease, record }),
    ];
    const result = await call.propose({ kind: "txn", checks: [queues.isAbsent(key)], commands });
    const [tail, entry] = result?.kind === "txn" ? result.results : [];
    if (tail?.kind !== "written" || entry?.kind !== "written") continue;
    const numbered = { key, lease, record: { ...record, ticket: tokenBase + tail.version } };
    const checks = [queues.hasVersion(key, entry.version)];
    await call.propose({ kind: "txn", checks, commands: [queues.setEntry(numbered)] });
    return;
  }
}

async function isTaken(deps: Deps, cell: Key): Promise<boolean> {
  return (await queues.readHere(deps, cell)).value !== null;
}

export function placeLost(): never {
  throw new EpoxyError(
    "leaseNotFound",
    "the lease has ended or lost its place in the queue: revoke it, and grant another one",
  );
}
