/**
 * Single and multiplexed writes, acquisitions of locks and hand-overs, each of which must be in the
 * audit log once it is acknowledged.
 */
import { jsonWith } from "../../../../epoxy-client/src/transport/outcome.ts";
import { call } from "../../../../epoxy-client/src/transport/transport.ts";
import { sendAcquire } from "../../../support/lock-route.ts";
import { transportOf } from "../clients.ts";
import { type Actor, attempt, type Work } from "./work.ts";

type Acknowledged = { readonly kind: string; readonly key: string; readonly lease?: string };

/**
 * The value of these writes, and a part of every token. Its length is a multiple of three, so that
 * its base64 has no padding.
 */
export const SECRET = "confidential";

export const audited: Actor = async (work) => {
  const { stack, rng, prefix } = work;
  const { audit } = stack;
  if (audit === null) return async () => {};
  const acknowledged: Acknowledged[] = [];
  let writes = 0;
  const locking = (async () => {
    while (await work.rest(1_000)) await passLock(work, `${prefix}${writes++}`, acknowledged);
  })();
  while (await work.rest(3_000)) {
    const client = work.client();
    const write = async () => {
      const key = `${prefix}${writes++}`;
      const writing = rng.chance(0.5)
        ? client.put(key, SECRET)
        : client.txn({ checks: [], commands: [{ kind: "set", key, value: SECRET }] });
      if ((await attempt(writing)).status === "ok") acknowledged.push({ kind: "write", key });
    };
    await Promise.all(Array.from({ length: rng.pick([1, 3]) }, write));
  }
  await locking;
  return async () => {
    // The last line may be incomplete.
    const lines = audit.take().split("\n").slice(0, -1);
    const leak = lines.find((line) => line.includes(SECRET) || line.includes(btoa(SECRET)));
    if (leak !== undefined)
      stack.violation(`the audit log has a value or a token: ${leak.slice(0, 500)}`);
    const logged = lines
      .filter((line) => line.includes(prefix))
      .map((line) => JSON.parse(line))
      .flatMap(({ outcome, tokenName, keys }) =>
        outcome === "ok" && tokenName === audit.tokenName ? keys : [],
      );
    for (const { kind, key, lease } of acknowledged) {
      if (logged.some((each) => each.key === key && each.action === "set" && each.lease === lease))
        stack.count(`audit: ${kind} found`);
      else
        stack.violation(
          `the audit log lacks the acknowledged ${kind} of ${key}, or the name of its token`,
        );
    }
  };
};

/**
 * One lease acquires a lock, and hands it to another. No request is retried, because a retry can
 * acknowledge the write of an attempt whose server failed before it logged.
 */
async function passLock(work: Work, key: string, acknowledged: Acknowledged[]): Promise<void> {
  const client = work.client();
  const once = { ...transportOf(client), maxAttempts: 1 };
  const granted = await Promise.all([0, 1].map(() => attempt(client.lease({ ttlMs: 6_000 }))));
  const [first, next] = granted.map(({ value }) => value);
  const acquire = (lease) => sendAcquire(once, lease, { key, value: SECRET, waitMs: 1 });
  const pass = async () => {
    const { ok, version } = await acquire(first);
    if (!ok) return;
    acknowledged.push({ kind: "acquisition", key, lease: first.id });
    await acquire(next);
    const path = `/v1/leases/${first.id}/revoke`;
    await call(once, { method: "POST", path, effect: "idempotent", take: jsonWith("ended") });
    if ((await client.get(key))?.version === version + 1)
      acknowledged.push({ kind: "hand-over", key, lease: next.id });
  };
  if (first && next) await attempt(pass());
  await Promise.all([first, next].map((lease) => lease && attempt(lease.revoke())));
}
