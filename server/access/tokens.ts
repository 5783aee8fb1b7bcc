/**
 * Checks the bearer tokens of the public API. Without configured tokens the API is open, which
 * settings.ts allows only in a few cases.
 */

import { hash, timingSafeEqual } from "node:crypto";
import type { FastifyInstance, FastifyRequest } from "fastify";
import { unwrapped } from "../../lib/input/unwrapped.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import type { Guard, Route } from "./guards.ts";
import type { Live } from "./live.ts";
import type { Secret } from "./secret.ts";

export const TOKEN_CHARACTERS_MIN = 16;
export const TOKEN_CHARACTERS_MAX = 4_096;
/** An issuer may list a user's groups in each token. This leaves 4 KiB for the other headers. */
export const JWT_CHARACTERS_MAX = 12_288;
const DESCRIBED_PREFIX_BYTES = 64;

/** Whether the text has the characters and the minimum length of a token. */
export function isWellFormedToken(text: string): boolean {
  return /^[\x21-\x7e]+$/.test(text) && text.length >= TOKEN_CHARACTERS_MIN;
}

/** Each scope includes the ones before it. */
export const SCOPES = ["read", "write", "admin"] as const;
export type Scope = (typeof SCOPES)[number];
/**
 * A token's permission. `prefix` has one character per byte, like a key. Without it the scope
 * covers all keys, and keyless routes.
 */
export type Permission = { readonly scope: Scope; readonly prefix?: string };
/**
 * They are the same in all entries of a token. The name is only for the audit log and the metrics,
 * so naming a token cannot affect a retry.
 */
type TokenAttributes = {
  readonly name?: string | undefined;
  readonly idempotencyNamespace?: string | undefined;
  /** The most watch streams that the token may have open at one server. */
  readonly watchers?: number | undefined;
  /** The rate at which the token may write through one server. */
  readonly writeBytesPerSecond?: number | undefined;
};
type Entry = Permission & TokenAttributes & Partial<Claims>;
/** An identity has either `subject` or `subjectPrefix`. */
type Claims = {
  readonly issuer: string;
  readonly audience: string;
  readonly subject?: string;
  readonly subjectPrefix?: string;
};
type KeySource = { readonly jwksFile?: string; readonly jwksUrl?: string };
/** An entry for the JWTs that have these claims, and are signed with a key of its one source. */
export type Identity = Entry & Claims & KeySource & { readonly token?: undefined };
/** The same token or identity may be listed several times, with different permissions. */
export type ApiToken = (Entry & KeySource & { readonly token: Secret }) | Identity;
/** The configured entries that a token matches. */
export type TokenPermissions = readonly Entry[] & {
  /** Absent for a static token. */
  readonly jwt?: {
    /** The token's own subject, of which its entries may have only a prefix. */
    readonly subject: string;
    /** It includes the allowed clock skew. */
    readonly expiresAtMs: number;
    /** False once the token has expired, or the key that signed it has been removed. */
    isValid(): boolean;
  };
};
/**
 * Returns a promise unless the token is cached, and null if no identity is configured.
 * @throws EpoxyError unauthenticated, notReady, overloaded
 */
export type JwtCheck = (token: string) => TokenPermissions | Promise<TokenPermissions> | null;

export function keySourceOf({ jwksFile, jwksUrl }: Identity): string {
  return jwksUrl ?? (jwksFile as string);
}

const EVERYTHING: TokenPermissions = [{ scope: "admin" }];

declare module "fastify" {
  interface FastifyRequest {
    /** The permissions of the client's token. */
    permissions: TokenPermissions;
  }
}

/**
 * Authorizes requests before the body is read: a route with a scope in its config needs a token of
 * that scope. Unless the route `checksKeys`, the token must have the scope for all keys. Without
 * configured tokens every route is open, and only hosts.ts guards against cross-site requests.
 */
export function requireToken(
  app: FastifyInstance,
  tokens: Live<readonly ApiToken[]>,
  checkJwt?: JwtCheck,
): Guard {
  const permissionsOf = createTokenCheck(tokens, checkJwt);
  // Fastify shares the initial value between requests. Routes without a scope never read it.
  app.decorateRequest("permissions", null as unknown as TokenPermissions);
  return (request, _reply, route) => {
    if (route.scope === undefined) return;
    const found = permissionsOf(request.headers.authorization);
    return found instanceof Promise
      ? found.then(authorize.bind(null, request, route))
      : authorize(request, route, found);
  };
}

function authorize(
  request: FastifyRequest,
  { scope = "admin", checksKeys, auditsBody }: Route,
  permissions: TokenPermissions,
): undefined {
  request.permissions = permissions;
  if (auditsBody && request.audit !== undefined) return;
  if (checksKeys) checkScope(permissions, scope);
  else checkPermission(permissions, scope, "");
}

/** The prefix of a token that may read the metrics, and no data. */
export const METRICS_PREFIX = ".metrics/";

/**
 * The prefix must be exact. The metrics name other teams, so a token whose prefix merely covers it,
 * such as `.`, does not get them.
 *
 * @throws EpoxyError forbidden
 */
export function checkMayScrape(permissions: TokenPermissions): void {
  if (!prefixesOf(permissions, "read").some((prefix) => prefix === "" || prefix === METRICS_PREFIX))
    throw new EpoxyError(
      "forbidden",
      `the metrics need a token for all keys, or one with the prefix ${METRICS_PREFIX}`,
    );
}

/** Whether the permissions grant `scope` for this key, or for all keys with this prefix. */
export function hasPermission(
  permissions: TokenPermissions,
  scope: Scope,
  keyOrPrefix: string,
): boolean {
  return permissions.some(
    (permission) => includes(permission, scope) && keyOrPrefix.startsWith(permission.prefix ?? ""),
  );
}

/** The prefixes for which the permissions grant `scope`. */
export function prefixesOf(permissions: TokenPermissions, scope: Scope): string[] {
  return permissions
    .filter((permission) => includes(permission, scope))
    .map(({ prefix = "" }) => prefix);
}

/** @throws EpoxyError forbidden unless `hasPermission` */
export function checkPermission(
  permissions: TokenPermissions,
  scope: Scope,
  keyOrPrefix: string,
): void {
  if (hasPermission(permissions, scope, keyOrPrefix)) return;
  checkScope(permissions, scope);
  const prefixes = prefixesOf(permissions, scope).map((prefix) => JSON.stringify(textOf(prefix)));
  const wanted =
    keyOrPrefix === "" ? "this needs a token for all keys" : "this token is not for this key";
  throw new EpoxyError(
    "forbidden",
    `${wanted}: its scope ${scope} is for keys that begin with ${prefixes.join(" or ")}`,
  );
}

/** @throws EpoxyError forbidden unless the permissions grant `scope` for at least some keys */
export function checkScope(permissions: TokenPermissions, scope: Scope): void {
  if (!permissions.some((permission) => includes(permission, scope)))
    throw new EpoxyError("forbidden", `this needs a token of scope ${scope}`);
}

/**
 * Identifies a token to operators without its secret: by its name, subject or first entry. It uses
 * only the configuration, which therefore bounds the number of descriptions.
 */
export function describeToken([first]: TokenPermissions): string {
  if (first === undefined || first === EVERYTHING[0]) return "no token";
  const { name, subject, subjectPrefix, scope, prefix = "" } = first;
  const keys = prefix === "" ? "" : ` for ${textOf(prefix.slice(0, DESCRIBED_PREFIX_BYTES))}`;
  return name ?? subject ?? subjectPrefix ?? `${scope} token${keys}`;
}

function includes(permission: Permission, scope: Scope): boolean {
  return SCOPES.indexOf(permission.scope) >= SCOPES.indexOf(scope);
}

/**
 * Prometheus sends the whole line of a token file. Its attributes are dropped, because only those
 * in the server's settings count.
 */
export function withoutAttributes(authorization: string): string {
  if (!authorization.includes("=")) return authorization;
  const [scheme, token, ...words] = authorization.split(/[ \t]+/);
  const hasAttributes =
    words.length > 0 &&
    words.every((word) => /^(name|idempotencyNamespace|watchers|writeBytesPerSecond)=/.test(word));
  return hasAttributes ? `${scheme} ${token}` : authorization;
}

function textOf(bytes: string): string {
  return Buffer.from(bytes, "latin1").toString("utf8");
}

/**
 * @returns a function that maps an Authorization header to its permissions. It throws EpoxyError
 *   unauthenticated
 */
function createTokenCheck(
  tokens: Live<readonly ApiToken[]>,
  checkJwt: JwtCheck | undefined,
): (authorization: string | undefined) => TokenPermissions | Promise<TokenPermissions> {
  const sha256 = (text: string): Buffer => hash("sha256", text, "buffer");
  const hashesOf = (spelling: (text: string) => string) =>
    tokens
      .now()
      .filter((entry) => entry.token !== undefined)
      .map((permission) => ({ permission, hash: sha256(spelling(permission.token.reveal())) }));
  const hashAll = () => ({ exact: hashesOf((text) => text), withoutQuotes: hashesOf(unwrapped) });
  let known = hashAll();
  tokens.onChange(() => {
    known = hashAll();
  });
  /** Compares with every token, even after a match, to prevent timing attacks. */
  const matching = (text: string, hashes: typeof known.exact): TokenPermissions => {
    const given = sha256(text);
    return hashes
      .filter((each) => timingSafeEqual(each.hash, given))
      .map(({ permission }) => permission);
  };
  return (authorization) => {
    if (tokens.now().length === 0) return EVERYTHING;
    const given = /^Bearer ([\x21-\x7e]+)$/i.exec(withoutAttributes(authorization ?? ""))?.[1];
    if (given === undefined)
      throw new EpoxyError("unauthenticated", "a token is needed: Authorization: Bearer TOKEN");
    const exact = matching(given, known.exact);
    const permissions =
      exact.length === 0 ? matching(unwrapped(given), known.withoutQuotes) : exact;
    // A static token may look like a JWT, so it comes first.
    const found = permissions.length > 0 ? permissions : checkJwt?.(unwrapped(given));
    if (found == null) throw new EpoxyError("unauthenticated", "this token is not known here");
    return found;
  };
}
