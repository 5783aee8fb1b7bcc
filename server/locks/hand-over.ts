/** A release gives an ordered lock to the next waiter in its own log entry (LEASES 23a to 23c). */
import { createHmac, timingSafeEqual } from "node:crypto";
import type { Command, Key, LeaseId } from "../../protocol/types.ts";
import type { Permission } from "../access/tokens.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { bytesFromJson } from "../http/json.ts";
import {
  hasVersion,
  lockNameOf,
  type Queue,
  readEntry,
  readHere,
  readOwnEntries,
  readQueue,
  type StoredEntry,
  serve,
  type Waiter,
} from "./queue.ts";

type Deps = Pick<AppDeps, "replica" | "peerSecrets" | "tokens">;

/** A holder whose version is a multiple of this frees the key, for waiters outside the queue. */
export const FREE_EVERY = 16;

/**
 * Attests that a token which may write `name` has asked for it, with this lease and value. The
 * entry cannot show that by itself, since a token for the keys below the name may write it too.
 *
 * @returns one proof for each secret, the newest first; none if any proof could be forged
 */
export function proofsFor(deps: Deps, name: Key, lease: LeaseId, value: Uint8Array): string[] {
  const secrets = deps.peerSecrets.now().map((secret) => secret.reveal());
  const isConfined = ({ scope, prefix }: Permission) => scope === "write" && Boolean(prefix);
  if (secrets.length === 0 && !deps.tokens.now().some(isConfined)) secrets.push("");
  return secrets.map((secret) =>
    createHmac("sha256", secret)
      .update(`hand-over ${lease} ${name.length} ${name}`, "latin1")
      .update(value)
      .digest("base64url")
      .slice(0, 22),
  );
}

function isProven(deps: Deps, name: Key, { lease, record }: StoredEntry): boolean {
  const given = Buffer.from(typeof record.handOver === "string" ? record.handOver : "");
  return proofsFor(deps, name, lease, bytesFromJson(record.owner, "the owner")).some(
    (proof) => proof.length === given.length && timingSafeEqual(Buffer.from(proof), given),
  );
}

/**
 * The transaction that precedes the revocation of a lease with these keys; null if the revocation
 * is to free the lock, or releases none.
 */
export async function findHandOver(
  deps: Deps,
  lease: LeaseId,
  keys: readonly Key[],
  readTokenBase: () => Promise<number>,
): Promise<Command | null> {
  const name = keys.map(lockNameOf).find((each) => each !== null && keys.includes(each));
  if (name == null) return null;
  const [lock, entries] = await Promise.all([
    readHere(deps, name),
    readOwnEntries(deps, name, lease),
  ]);
  const own = entries.find(({ record }) => record.served === true)?.record;
  if (lock.lease !== lease || !own?.handOver || lock.version % FREE_EVERY === 0) return null;
  const [tokenBase, queue] = await Promise.all([readTokenBase(), readQueue(deps, name)]);
  const head = headOf(queue, tokenBase, lease, own.ticket);
  const entry = head === undefined ? null : await readEntry(deps, name, head.key);
  if (entry === null || entry.record.ticket !== head?.ticket || !isProven(deps, name, entry))
    return null;
  return serve(name, entry, [hasVersion(name, lock.version), hasVersion(entry.key, entry.version)]);
}

/** Undefined unless this list proves that no unserved entry is ahead, however stale it is. */
function headOf(
  { waiting, tailVersion }: Queue,
  tokenBase: number,
  holder: LeaseId,
  holderTicket = Number.NaN,
): Waiter | undefined {
  const others = waiting.filter(({ lease }) => lease !== holder);
  const lowest = others.reduce((low, { ticket = low }) => Math.min(low, ticket), Infinity);
  const isHead =
    lowest === holderTicket + 1 ||
    (lowest <= tokenBase + tailVersion && others.every(({ ticket }) => ticket !== undefined));
  return isHead ? others.find(({ ticket }) => ticket === lowest) : undefined;
}
