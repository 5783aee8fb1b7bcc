/** What a release adds to the revocation of the holder's lease (LEASES 20, 23a and 23b). */
import { createHmac, timingSafeEqual } from "node:crypto";
import type { Command, Key, LeaseId } from "../../protocol/types.ts";
import { hasPermission, type Permission, type TokenPermissions } from "../access/tokens.ts";
import type { AppDeps } from "../http/app-deps.ts";
import * as keys from "./keys.ts";
import type { Queue, Queues } from "./queue.ts";
import { readHere } from "./view.ts";

/** A caller that gives up within this time might not learn of a hand-over. */
const MARGIN_MS = 500;

/**
 * The transaction that clears a semaphore's marker or hands a lock over, before the lease with
 * these keys is revoked.
 */
export async function findRelease(
  deps: AppDeps & { readonly queues: Queues },
  permissions: TokenPermissions,
  lease: LeaseId,
  leased: readonly Key[],
): Promise<Command | null> {
  const key = leased.find(keys.isSlot);
  if (key !== undefined && hasPermission(permissions, "write", keys.nameOf(key))) {
    const [slot, lock] = await Promise.all([readHere(deps, key), readHere(deps, keys.nameOf(key))]);
    const limit = keys.limitIn(lock.value);
    if (limit !== null && slot.lease === lease) return keys.clearMarker(lock.key, limit, slot);
  }
  // Only a lock that is contended here has a view, so other revocations list nothing.
  const name = leased.find(deps.queues.isOpen);
  return name === undefined ? null : deps.queues.use(name, (queue) => handOver(deps, queue, lease));
}

async function handOver(deps: AppDeps, queue: Queue, holder: LeaseId): Promise<Command | null> {
  await queue.refresh();
  const { name, lock } = queue.view();
  const [head] = queue.line().waiters;
  if (lock.lease !== holder || !head?.handOver) return null;
  if ((head.untilMs ?? Number.POSITIVE_INFINITY) < deps.clock.wallMs() + MARGIN_MS) return null;
  const owner = keys.parseEntry(await readHere(deps, head.key))?.owner;
  const given = Buffer.from(head.handOver);
  const matches = (proof: string) =>
    proof.length === given.length && timingSafeEqual(Buffer.from(proof), given);
  if (owner === undefined || !proofsFor(deps, name, head.lease, owner).some(matches)) return null;
  return keys.takeLock(name, { ...head, owner }, [head], keys.hasVersion(name, lock.version));
}

/**
 * Attests that a token which may write `name` has asked for it, with this lease and value. The
 * entry cannot show that by itself, since a token for the keys below the name may write it too.
 *
 * @returns one proof for each secret, the newest first; none if any proof could be forged
 */
export function proofsFor(deps: AppDeps, name: Key, lease: LeaseId, owner: Uint8Array): string[] {
  const secrets = deps.peerSecrets.now().map((secret) => secret.reveal());
  const isConfined = ({ scope, prefix }: Permission) => scope === "write" && Boolean(prefix);
  if (secrets.length === 0 && !deps.tokens.now().some(isConfined)) secrets.push("");
  return secrets.map((secret) =>
    createHmac("sha256", secret)
      .update(`hand-over ${lease} ${name.length} ${name}`, "latin1")
      .update(owner)
      .digest("base64url")
      .slice(0, 22),
  );
}
