/**
 * The record of who held which lock, and the checks of exclusion, tokens, hand-overs and guarded
 * transactions. It outlives restores.
 */
import type { Client, LockHandle, LockOptions } from "../../../../epoxy-client/src/client.ts";
import { isLossReason } from "../../../../epoxy-client/src/kv/leases.ts";
import type { Stack } from "../stack.ts";
import { attempt } from "./work.ts";

export type Holdings = ReturnType<typeof createHoldings>;
export type Held = Pick<LockHandle, "token" | "signal" | "isValid"> &
  Partial<Pick<LockHandle, "slot">> & { readonly check?: Check };
type Check = NonNullable<Parameters<Client["txn"]>[0]["checks"]>[number];
type Acquired = {
  readonly token: number;
  readonly atMs: number;
  readonly restores: number;
  readonly held: Held;
  readonly limit: number;
};
type How = {
  readonly startedMs: number;
  readonly isBroken: boolean;
  readonly limit?: number;
  readonly handOver?: "client" | "route";
};

/** Like `client.lock`, but a loss is no error. Only a call that hides its loss is a violation. */
export async function lockChecked(
  stack: Pick<Stack, "count" | "violation">,
  client: Client,
  name: string,
  options: LockOptions,
  work: (held: LockHandle) => Promise<void>,
): Promise<void> {
  let ended: { signal: AbortSignal; isValid: boolean } | undefined;
  try {
    await client.lock(name, options, async (held) => {
      await work(held);
      ended = { signal: held.signal, isValid: held.isValid() };
    });
    if (!ended.isValid && ended.signal.reason.why !== "closed")
      stack.violation(`lock returned as usual, though ${name} was lost`);
  } catch (error) {
    if (ended === undefined || !isLossReason(error)) throw error;
    stack.count("lock: lost");
  }
}

export function createHoldings(stack: Pick<Stack, "count" | "violation" | "runtime">) {
  const byName = new Map<string, Acquired[]>();
  let restores = 0;
  return {
    recordRestore: () => void restores++,
    clear: () => byName.clear(),
    /**
     * @param startedMs when the call began that acquired the lock
     * @param isBroken whether other clients revoke or overwrite this lock. Then a slow response may
     *   return after that of a later holder
     * @param limit of the semaphore. Its holders overlap, so their responses may arrive in any
     *   order
     * @param handOver the kind of caller, if it is an ordered lock and so may be handed the lock
     */
    acquired(name: string, held: Held, { startedMs, isBroken, limit = 1, handOver }: How): void {
      const { token } = held;
      const earlier = byName.get(name) ?? [];
      stack.count(restores > 0 ? "lock: acquired after a restore" : "lock: acquired");
      if (!Number.isSafeInteger(token))
        stack.violation(`the fencing token ${token} is not below 2^53`);
      for (const other of earlier) {
        const isExclusive = !isBroken && held.isValid() && (limit === 1 || limit !== other.limit);
        if (
          token === other.token ||
          (token < other.token && (isExclusive || other.atMs < startedMs))
        )
          stack.violation(
            `${name} was acquired with the fencing token ${token} after ${other.token}`,
          );
        if (isExclusive && other.restores === restores && other.held.isValid())
          stack.violation(
            `the holders of ${name} with tokens ${other.token} and ${token} are both valid`,
          );
        // A delete takes a version, so only a hand-over gives the next token after a lock's.
        if (isBroken || other.limit > 1 || token !== other.token + 1) continue;
        if (handOver) stack.count(`hand-over: to a ${handOver} call`);
        else
          stack.violation(
            `${name} was handed over with the token ${token}, but not to an ordered lock`,
          );
      }
      const valid =
        earlier.filter((other) => other.restores === restores && other.held.isValid()).length + 1;
      if (limit > 1 && !isBroken && held.isValid()) {
        if (valid === limit) stack.count("semaphore: full");
        if (valid > limit)
          stack.violation(
            `the semaphore ${name} has ${valid} valid holders, and the limit ${limit}`,
          );
      }
      const atMs = stack.runtime.nowMs();
      byName.set(name, [...earlier, { token, atMs, restores, held, limit }]);
    },
    /**
     * Sends one transaction with the check of this holder, which must apply while that is valid,
     * and one with the check of a holder that it has succeeded, which must not.
     */
    async guard(name: string, held: Held, client: Client): Promise<void> {
      const all = byName.get(name) ?? [];
      const own = all.find((each) => each.held === held);
      const applies = async ({ check, token }: Held) => {
        const commands = [{ kind: "set", key: `guarded/${name}`, value: `${token}` } as const];
        const sent = await attempt(client.txn({ checks: [check], commands }));
        return sent.status === "ok" ? sent.value.results[0].ok : undefined;
      };
      const former = all.findLast(
        (other) =>
          other.held.check !== undefined &&
          other.restores === own.restores &&
          other.token < own.token &&
          (other.limit !== own.limit || other.held.slot === held.slot),
      );
      const [current, stale] = await Promise.all([applies(held), former && applies(former.held)]);
      if (current === false && held.isValid())
        stack.violation(`the check of ${name} failed for its valid holder ${held.token}`);
      if (stale === true)
        stack.violation(`the check of ${name} held for ${former.token}, after ${held.token}`);
      if (current === true) stack.count("guarded transaction: applied");
      if (stale === false) stack.count("guarded transaction: refused");
    },
  };
}
