/**
 * Locks and elections: contenders, an operator who breaks a lock, and a standby that must take
 * over.
 */
import type { Client, LockHandle } from "../../../../epoxy-client/src/client.ts";
import { type Held, type Holdings, lockChecked } from "./holdings.ts";
import { type Actor, attempt, eventually, insist, type Work } from "./work.ts";

/**
 * A client that keeps getting prompt responses for this long is connected, and must have noticed a
 * change.
 */
const CONNECTED_MS = 18_000;
const PROMPT_MS = 2_000;

/**
 * Three clients contend for one default lock. Its name is the same after a restore, so that
 * tokens are compared across it.
 */
export function contenders(holdings: Holdings, name: string): Actor {
  return async (work) => {
    const { stack, rng, stopped } = work;
    const lane = async () => {
      const client = work.client();
      while (await work.rest(1_000)) {
        const startedMs = stack.runtime.nowMs();
        const options = {
          ttlMs: rng.pick([3_000, 6_000]),
          waitMs: rng.pick([0, 2_000, undefined]),
          signal: stopped,
        };
        const hold = async (held: Held) => {
          holdings.acquired(name, held, { startedMs, isBroken: false });
          // It ignores its signal, as a paused process would.
          await work.rest(rng.pick([300, 300, 5_000]));
          await holdings.guard(name, held, client);
        };
        await attempt(lockChecked(stack, client, name, options, hold));
      }
    };
    await Promise.all([lane(), lane(), lane()]);
    return async () => {};
  };
}

/** A leader whose lease is revoked, or whose key is deleted or overwritten, must be notified. */
export function brokenLocks(holdings: Holdings): Actor {
  return async (work) => {
    const { stack, rng, stopped } = work;
    const holder = work.client();
    const operator = work.client();
    for (let round = 0; await work.rest(1_500); round++) {
      const name = `${work.prefix}${round}`;
      const elect = async (client: Client, value: string) => {
        const startedMs = stack.runtime.nowMs();
        const won = await attempt(client.elect(name, value, { ttlMs: 6_000, signal: stopped }));
        if (won.status === "ok") holdings.acquired(name, won.value, { startedMs, isBroken: true });
        return won.status === "ok" ? won.value : null;
      };
      const held = await elect(holder, "first");
      if (held === null) continue;
      const how = rng.pick(["revoke", "delete", "overwrite"] as const);
      if ((await attempt(breakLock(operator, name, how))).status === "ok") {
        const next = how === "overwrite" ? null : await elect(operator, "second");
        const hasNoticed = () => held.signal.aborted && !held.isValid();
        if (await staysUnaware(work, () => holder.get(name), hasNoticed))
          stack.violation(
            `the holder of ${name} was not notified of the ${how}, though it is connected`,
          );
        stack.count(`lock: ${how}`);
        if (next !== null) await attempt(next.lease.revoke());
      }
      await attempt(held.lease.revoke());
    }
    return async () => {};
  };
}

async function breakLock(
  client: Client,
  name: string,
  how: "revoke" | "delete" | "overwrite",
): Promise<unknown> {
  if (how === "delete") return client.delete(name);
  if (how === "overwrite") return client.put(name, "foreign");
  const lease = (await client.get(name))?.lease;
  return lease === undefined ? null : client.revokeLease(lease);
}

/**
 * A standby waits while the leader resigns. It must take over, also if the datacenter at which it
 * waits is partitioned.
 */
export const handovers: Actor = async (work) => {
  const { stack } = work;
  const name = `${work.prefix}leader`;
  const over = new AbortController();
  let observed: unknown;
  const seen = { changes: 0, handovers: 0 };
  const observer = work.client();
  const observing = insist(stack, async () => {
    for await (const value of observer.leader(name, { signal: over.signal })) {
      observed = value;
      seen.changes++;
    }
  });
  const checking = checkObserver(work, observer, seen);
  let leader = null as LockHandle | null;
  while (!work.stopped.aborted) {
    const client = work.client();
    let isOver = false;
    const waiting = attempt(
      client.elect(name, "leader", { ttlMs: 6_000, signal: work.stopped }),
    ).finally(() => {
      isOver = true;
    });
    if (leader !== null) await work.rest(3_000);
    const hasResigned = leader !== null && (await attempt(leader.lease.revoke())).status === "ok";
    // A standby must write. Slow stores can serve reads promptly while each grant outlasts its TTL.
    const probe = () =>
      Promise.all([client.get(name), client.put(`${work.prefix}probe`, "")]).then(([read]) => read);
    if (hasResigned && (await staysUnaware(work, probe, () => isOver)))
      stack.violation(
        `a standby still waits for ${name} long after its leader resigned, though its client reads and writes`,
      );
    const won = await waiting;
    if (won.status !== "ok" && !work.stopped.aborted)
      stack.violation(`a standby without waitMs gave up: ${won.error.message}`);
    leader = won.status === "ok" ? won.value : null;
    if (!hasResigned || leader === null) continue;
    stack.count("lock: a standby took over");
    seen.handovers++;
  }
  await checking;
  if (leader !== null) await attempt(leader.lease.revoke());
  return async (client) => {
    await insist(stack, () => client.put(name, "last"));
    if (!(await eventually(stack, () => observed === "last")))
      stack.violation(`leader() still names ${observed} for ${name}`);
    over.abort();
    await observing;
  };
};

/** `leader()` must keep reporting changes while leaders come and go. */
async function checkObserver(
  work: Work,
  client: Client,
  seen: Readonly<{ changes: number; handovers: number }>,
): Promise<void> {
  while (!work.stopped.aborted) {
    const before = { ...seen };
    // The first handover may have been reported already.
    while (seen.handovers < before.handovers + 2 && seen.changes === before.changes)
      if (!(await work.rest(500))) return;
    if (
      await staysUnaware(
        work,
        () => client.get(`${work.prefix}absent`),
        () => seen.changes > before.changes || work.stopped.aborted,
      )
    )
      work.stack.violation(
        `leader() reports no change below ${work.prefix}, though its client is connected`,
      );
  }
}

/**
 * Whether the client goes on getting responses without noticing. Only consecutive responses count,
 * so that outages are excused.
 */
async function staysUnaware(
  { stack }: Work,
  probe: () => ReturnType<Client["get"]>,
  hasNoticed: () => boolean,
): Promise<boolean> {
  const { runtime } = stack;
  for (let sinceMs = runtime.nowMs(); runtime.nowMs() - sinceMs < CONNECTED_MS; ) {
    for (let i = 0; i < 10 && !hasNoticed(); i++) await runtime.sleep(100);
    if (hasNoticed()) return false;
    const startMs = runtime.nowMs();
    const read = await attempt(probe());
    // After a write with an unknown outcome, a standby may have to wait for the expiry of its own
    // earlier lease.
    const isExcused =
      read.status !== "ok" ||
      read.value?.value === "leader" ||
      runtime.nowMs() - startMs > PROMPT_MS;
    if (isExcused) sinceMs = runtime.nowMs();
  }
  return !hasNoticed();
}
