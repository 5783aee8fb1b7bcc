/** Observes the keys of the shared locks at a datacenter that has no faults. */
import { createClient, parseLockKey } from "../../../epoxy-client/src/client.ts";
import type { TortureCluster } from "../torture/cluster.ts";
import type { Ending } from "./driver.ts";
import { ADMIN_TOKEN } from "./identities.ts";
import { LOCK_PREFIX } from "./workload.ts";

export type LockObserver = {
  /** A time by which the lease that got this token was in the queue, if it ever was. */
  queuedMs(name: string, token: number): number | undefined;
  /** The acquisitions that replaced a holder without a deletion of the key. */
  handOvers(): number;
  /** The keys that holders and waiters have now. */
  keys(): Promise<unknown[]>;
};

export async function observeLocks(
  t: Ending,
  cluster: TortureCluster,
  fail: (error: Error) => void,
): Promise<LockObserver> {
  const client = createClient({ endpoints: [cluster.api(3).url], token: ADMIN_TOKEN });
  const { position } = await client.snapshot({ prefix: LOCK_PREFIX });
  const events = client.watch({ prefix: LOCK_PREFIX, after: position });
  t.after(() => Promise.all([events.return?.(), client.close()]));
  const queuedMs = new Map<unknown, number>();
  // By name and version. A cluster that was never restored has the version as the token.
  const leases = new Map<string, unknown>();
  let handOvers = 0;
  const follow = async () => {
    for await (const { event, data } of events) {
      if (event !== "put") continue;
      const { key, version, lease } = data;
      const kind = parseLockKey(key)?.kind;
      if (kind === "queue" && !queuedMs.has(lease)) queuedMs.set(lease, performance.now());
      if (kind !== undefined) continue;
      leases.set(`${key} ${version}`, lease);
      if (leases.has(`${key} ${version - 1}`)) handOvers++;
    }
  };
  follow().catch(fail);
  return {
    queuedMs: (name, token) => queuedMs.get(leases.get(`${name} ${token}`)),
    handOvers: () => handOvers,
    keys: async () => (await client.list({ prefix: LOCK_PREFIX })).entries.map(({ key }) => key),
  };
}
