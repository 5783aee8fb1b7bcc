/**
 * The gateway uses its own token at Epoxy, so it checks each caller's scopes and prefixes itself
 * (spec/CONSUL.md step 14).
 */
import { fromWire } from "../../epoxy-client/src/core/bytes.ts";
import { RequestError } from "../../epoxy-client/src/core/errors.ts";
import {
  checkPermission,
  hasPermission,
  JWT_CHARACTERS_MAX,
  type Scope,
  type TokenPermissions,
} from "../../server/access/tokens.ts";
import type { Changes } from "../cluster/changes.ts";
import type { Epoxy } from "../cluster/epoxy.ts";
import { type Session, type Stored, sessionOf } from "../rules/records.ts";
import { Refusal } from "../rules/refusal.ts";

/** A revoked token works for at most this long. */
const CACHE_MS = 5_000;
const CACHE_ENTRIES_MAX = 1_000;

/**
 * @returns null if the cluster refuses this token. A cluster without tokens grants everything to
 *   every caller
 */
export type LookUpToken = (token: string | null) => Promise<TokenPermissions | null>;

export function createTokenCache(epoxy: Epoxy, changes: Changes): LookUpToken {
  /** The oldest are first. */
  const cache = new Map<
    string | null,
    { readonly ageMs: () => number; readonly found: ReturnType<typeof lookUp> }
  >();
  const lookUp = async (token: string | null) => {
    try {
      const view = await epoxy.permissionsOf(token, changes.readTimeoutMs());
      const { tokenName: name, subject, expiresInMs = Number.POSITIVE_INFINITY } = view;
      const permissions = view.permissions.map(({ scope, prefix }) => ({
        name,
        ...(subject === undefined ? {} : { subject }),
        scope,
        prefix: Buffer.from(fromWire(prefix)).toString("latin1"),
      }));
      return { permissions, expiresInMs };
    } catch (error) {
      if (error instanceof RequestError && error.status === 401) return null;
      cache.delete(token);
      throw error;
    }
  };
  return async (given) => {
    const token =
      given !== null && given.length <= JWT_CHARACTERS_MAX && /^[\x21-\x7e]+$/.test(given)
        ? given
        : null;
    for (const [oldest, { ageMs }] of cache) {
      if (ageMs() < CACHE_MS && cache.size <= CACHE_ENTRIES_MAX) break;
      cache.delete(oldest);
    }
    const entry = cache.get(token) ?? {
      ageMs: epoxy.runtime.stopwatch(),
      found: lookUp(token),
    };
    cache.set(token, entry);
    const found = await entry.found;
    return found !== null && entry.ageMs() < found.expiresInMs ? found.permissions : null;
  };
}

/** @throws EpoxyError forbidden */
export function checkAccess(
  permissions: TokenPermissions,
  scope: Scope,
  keyOrPrefix: string,
): void {
  checkPermission(permissions, scope, Buffer.from(keyOrPrefix).toString("latin1"));
}

/** @throws EpoxyError forbidden if the token can read none of these keys or prefixes */
export function readableOf(permissions: TokenPermissions, names: readonly string[]): string[] {
  const readable = names.filter((name) =>
    hasPermission(permissions, "read", Buffer.from(name).toString("latin1")),
  );
  if (readable.length === 0) checkAccess(permissions, "read", names[0] ?? "");
  return readable;
}

/** Whether the token has this scope for every key that the session's creator could write. */
export function coversSession(
  permissions: TokenPermissions,
  scope: Scope,
  { prefixes }: Session,
): boolean {
  return prefixes.every((prefix) => hasPermission(permissions, scope, prefix));
}

/** @throws Refusal if the session exists, and the token may not use or end it */
export function checkSessionAccess(permissions: TokenPermissions, record: Stored): void {
  const session = sessionOf(record);
  if (session !== null && !coversSession(permissions, "write", session))
    throw new Refusal(
      403,
      "Permission denied: the session was created with a token for other keys, so create one with this token",
    );
}
