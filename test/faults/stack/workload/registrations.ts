/**
 * Registrations, whose keys an operator deletes and whose leases it revokes. A key must return and
 * stay for as long as its registration is open, and be gone afterwards.
 */
import type { Client } from "../../../../epoxy-client/src/client.ts";
import { type Actor, attempt, eventually, insist, listing, type Work } from "./work.ts";

const KEYS = 3;
/** Short, so that faults expire some leases. */
const TTL_MS = 2_000;
/** A lease that nobody renews has expired by then (spec/LEASES.md L3). */
const EXPIRED_MS = TTL_MS + 5_000;

export const registrations: Actor = async (work) => {
  const { stack, rng, prefix } = work;
  const open = new Map<string, Awaited<ReturnType<Client["register"]>>>();
  const closed: string[] = [];
  const close = async (key: string) => {
    const registration = open.get(key);
    open.delete(key);
    const { status } = await attempt(registration.close());
    stack.count(`registration: close ${status}`);
    if (status === "ok") closed.push(key);
  };
  for (let next = 0; ; ) {
    if (open.size < KEYS) {
      const key = `${prefix}${next++}`;
      const made = await attempt(work.client().register(key, key, { ttlMs: TTL_MS }));
      stack.count(`registration: ${made.status}`);
      if (made.status === "ok") open.set(key, made.value);
    } else {
      // Only the newest is closed, since closing the others would hide their loss.
      const keys = [...open.keys()];
      await (rng.chance(0.25) ? close(keys.at(-1)) : remove(work, rng.pick(keys)));
    }
    if (!(await work.rest(open.size < KEYS ? 100 : 1_500))) break;
  }
  // This cannot wait for the final check, before which the cluster must be idle for an instant.
  await Promise.all([...open.keys()].map((key) => checkStays(work, work.client(), key)));
  await Promise.all([...open.keys()].map(close));
  return async (client) => {
    // Longer than the pause between two rounds of a registration.
    await stack.runtime.sleep(TTL_MS / 2);
    const stored = await listing(stack, client, prefix);
    for (const key of closed.filter((each) => stored.has(each)))
      stack.violation(`${key} exists after its registration was closed`);
  };
};

async function remove({ stack, rng, client }: Work, key: string): Promise<void> {
  const how = rng.pick(["delete", "revoke"] as const);
  const lease = (await attempt(client().get(key))).value?.lease;
  if (lease === undefined) return;
  const removing = how === "delete" ? client().delete(key) : client().revokeLease(lease);
  stack.count(`registration: ${how} ${(await attempt<unknown>(removing)).status}`);
}

/** The key alone proves nothing, since it outlasts the last renewal of its lease. */
async function checkStays({ stack }: Work, client: Client, key: string): Promise<void> {
  const { nowMs } = stack.runtime;
  let first: { readonly lease: string | undefined; readonly atMs: number } | undefined;
  const hasStayed = async () => {
    const startedMs = nowMs();
    const found = await insist(stack, () => client.get(key));
    if (found?.value !== key || found.lease === undefined) return false;
    if (first?.lease !== found.lease) first = { lease: found.lease, atMs: nowMs() };
    return startedMs > first.atMs + EXPIRED_MS;
  };
  if (await eventually(stack, hasStayed, 1_000)) stack.count("registration: kept");
  else stack.violation(`the registration of ${key} is lost, though its client is connected`);
}
