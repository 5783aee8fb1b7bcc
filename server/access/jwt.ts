/**
 * Verifies JWTs (RFC 7519) for the identities in `tokens`. The app gets this check as a dependency,
 * which keeps `jose` out of the test server's bundle.
 */
import { hash } from "node:crypto";
import {
  createLocalJWKSet,
  decodeJwt,
  decodeProtectedHeader,
  errors,
  type JWK,
  type JWTPayload,
  jwtVerify,
} from "jose";
import type { Clock, Logger } from "../../proposals/ports.ts";
import { createSemaphore } from "../../proposals/semaphore.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { aggregateDenials } from "../telemetry/audit-denials.ts";
import type { IssuerKeys } from "./issuer-keys.ts";
import { ALGORITHMS } from "./jwks.ts";
import type { Live } from "./live.ts";
import {
  type ApiToken,
  type Identity,
  JWT_CHARACTERS_MAX,
  type JwtCheck,
  keySourceOf,
  type TokenPermissions,
} from "./tokens.ts";

const SKEW_SECONDS = 60;
export const CACHED_MAX = 10_000;
/** Signatures are verified in Node's four threads, which the audit log and DNS also need. */
const VERIFYING_MAX = 2;
export const PENDING_MAX = 1_000;
const LOGGED_CLAIM_MAX = 256;

type Input = {
  readonly tokens: Live<readonly ApiToken[]>;
  readonly keys: IssuerKeys;
  readonly clock: Pick<Clock, "wallMs" | "after">;
  readonly log: Logger;
};
/** A token whose claims match `entries`. Nothing in it is verified yet. */
type Candidate = {
  readonly token: string;
  readonly kid: unknown;
  readonly claims: JWTPayload;
  readonly expiresAtMs: number;
  readonly entries: readonly Identity[];
};
/** Why a token is refused. It never quotes the token. */
type Reason = string;

export function createJwtCheck({ tokens, keys, clock, log }: Input): JwtCheck {
  // A change replaces the cache too, so a verification that began earlier cannot fill the new one.
  let state = stateOf(tokens, keys);
  for (const source of [tokens, keys])
    source.onChange(() => {
      state = stateOf(tokens, keys);
    });
  const pending = new Map<string, Promise<TokenPermissions>>();
  const { withPermit } = createSemaphore(VERIFYING_MAX);
  const refuse = createRefusals(clock, log);

  /** The checks that need no cryptography, so that most bad tokens never wait in the queue. */
  const screen = (token: string): Candidate => {
    const decoded = decode(token);
    if (typeof decoded === "string") throw refuse(decoded);
    const { header, claims } = decoded;
    if (!ALGORITHMS.includes(header.alg as string))
      throw refuse("it is not signed with an asymmetric algorithm", claims);
    if (!Number.isFinite(claims.exp)) throw refuse("it has no expiry", claims);
    const expiresAtMs = ((claims.exp as number) + SKEW_SECONDS) * 1_000;
    if (clock.wallMs() >= expiresAtMs) throw refuse("it has expired", claims);
    const entries = entriesFor(claims, state.identities);
    if (typeof entries === "string") throw refuse(entries, claims);
    return { token, kid: header.kid, claims, expiresAtMs, entries };
  };

  /**
   * The error for a token that no key has verified. Many issuers sign with a key as soon as they
   * publish it, so the refusal is retryable until the keys are newer than the token.
   */
  const refuseUnverified = ({ kid, claims, entries }: Candidate, reason: Reason): EpoxyError => {
    const issuedByMs = issuedBy(claims, clock.wallMs());
    const stale = [...new Set(entries.map(keySourceOf))].filter((source) => {
      const known = state.keys.get(source);
      if (kid !== undefined && known?.some((key) => key.kid === kid)) return false;
      return keys.refreshIfOlder(source, issuedByMs) || known === undefined;
    });
    if (stale.length === 0) return refuse(reason, claims);
    const since = stale.every((source) => state.keys.has(source)) ? " since it was issued" : "";
    return refuse(`the keys of its entry have not been fetched${since}`, claims, "notReady");
  };

  const verify = async (candidate: Candidate, id: string): Promise<TokenPermissions> => {
    const began = state;
    const { token, claims, expiresAtMs, entries } = candidate;
    const signers = new Map<string, string>();
    let reason: Reason = "no key of its entry has its key id and algorithm";
    for (const source of new Set(entries.map(keySourceOf)))
      for (const key of began.keys.get(source) ?? []) {
        if (signers.has(source) || (candidate.kid ?? key.kid) !== key.kid) continue;
        try {
          await jwtVerify(token, key.resolve, optionsFor(entries, clock.wallMs()));
          signers.set(source, key.json);
        } catch (error) {
          reason = reasonOf(error) ?? reason;
        }
      }
    if (state !== began) return verify(screen(token), id);
    // Issuers may share a name, so an entry counts only if its own keys verified the token.
    const granted = entries.filter((entry) => signers.has(keySourceOf(entry)));
    if (granted.length === 0) throw refuseUnverified(candidate, reason);
    // Otherwise the namespace of a retry would depend on which keys its server has at that time.
    if (new Set(granted.map((entry) => entry.idempotencyNamespace)).size > 1)
      throw refuse("its entries differ in their idempotencyNamespace", claims);
    const isValid = () =>
      clock.wallMs() < expiresAtMs &&
      [...signers].every(([source, json]) => keys.now().get(source)?.includes(json));
    const jwt = { subject: claims.sub as string, expiresAtMs, isValid };
    const permissions = Object.assign(granted, { jwt });
    if (began.cache.size >= CACHED_MAX) began.cache.delete(began.cache.keys().next().value ?? "");
    began.cache.set(id, permissions);
    return permissions;
  };

  return (token) => {
    if (state.identities.length === 0) return null;
    const id = hash("sha256", token, "base64");
    const known = state.cache.get(id);
    if (known !== undefined && clock.wallMs() < known.jwt.expiresAtMs) return known;
    const { claims } = screen(token);
    const shared = pending.get(id);
    if (shared !== undefined) return shared;
    if (pending.size >= PENDING_MAX)
      throw refuse("too many tokens wait for their verification", claims, "overloaded");
    // The entries may change while the token waits, so it is screened again.
    const verified = withPermit(async () => verify(screen(token), id)).finally(() =>
      pending.delete(id),
    );
    pending.set(id, verified);
    return verified;
  };
}

function stateOf(tokens: Input["tokens"], keys: IssuerKeys) {
  // Each key is a set of its own, so that it is known which key verified a token.
  const load = (json: string) => {
    const key = JSON.parse(json) as JWK;
    return { json, kid: key.kid, resolve: createLocalJWKSet({ keys: [key] }) };
  };
  return {
    identities: tokens.now().filter((entry) => entry.token === undefined),
    keys: new Map([...keys.now()].map(([source, set]) => [source, set.map(load)])),
    /** By the hash of the token. Only verified tokens enter, so bad ones cannot evict them. */
    cache: new Map<string, Required<Pick<TokenPermissions, "jwt">> & TokenPermissions>(),
  };
}

function decode(token: string) {
  if (token.length > JWT_CHARACTERS_MAX) return `it has more than ${JWT_CHARACTERS_MAX} characters`;
  try {
    return { header: decodeProtectedHeader(token), claims: decodeJwt(token) };
  } catch {
    return "it is neither a configured token nor a JWT";
  }
}

/**
 * Only the most specific entries count, since the idempotency namespaces of the others may differ.
 * The claims alone decide, so a server that lacks some keys never falls back on a wider entry.
 */
function entriesFor(claims: JWTPayload, identities: readonly Identity[]): Identity[] | Reason {
  const ofIssuer = identities.filter(({ issuer }) => issuer === claims.iss);
  if (ofIssuer.length === 0) return "no entry has its issuer";
  const sub = typeof claims.sub === "string" ? claims.sub : "";
  const ofSubject = ofIssuer.filter(({ subject, subjectPrefix }) =>
    subjectPrefix === undefined ? subject === sub : sub.startsWith(subjectPrefix),
  );
  if (ofSubject.length === 0) return "no entry of its issuer has its subject";
  const audiences = [claims.aud].flat();
  const entries = ofSubject.filter(({ audience }) => audiences.includes(audience));
  if (entries.length === 0) return "no entry of its subject has its audience";
  const specificity = ({ subjectPrefix }: Identity) => subjectPrefix?.length ?? Infinity;
  const highest = Math.max(...entries.map(specificity));
  return entries.filter((entry) => specificity(entry) === highest);
}

/**
 * The latest time at which the token can have been signed, by this clock. It is 0 without a
 * plausible `iat`, because no fetch would ever make the refusal of such a token final.
 */
function issuedBy({ iat }: JWTPayload, nowMs: number): number {
  const isPlausible = typeof iat === "number" && iat <= nowMs / 1_000 + SKEW_SECONDS;
  return isPlausible ? (iat + SKEW_SECONDS) * 1_000 : 0;
}

/** `jose` checks only what it is asked to. It knows no prefixes, so `screen` checks the subject. */
function optionsFor(entries: readonly Identity[], nowMs: number) {
  const { issuer, audience } = entries[0] as Identity;
  return {
    issuer,
    audience,
    algorithms: ALGORITHMS,
    requiredClaims: ["exp"],
    clockTolerance: SKEW_SECONDS,
    currentDate: new Date(nowMs),
  };
}

/** The messages of `jose` may quote the token's header. null: the key is for other tokens. */
function reasonOf(error: unknown): Reason | null {
  if (error instanceof errors.JWKSNoMatchingKey) return null;
  if (error instanceof errors.JWSSignatureVerificationFailed) return "its signature is wrong";
  if (error instanceof errors.JWTExpired) return "it has expired";
  const { claim, reason } = error as Partial<errors.JWTClaimValidationFailed>;
  return claim === "nbf" && reason === "check_failed" ? "it is not valid yet" : "it is malformed";
}

/**
 * @returns a function that logs a refusal, and returns its error. A 401 does not say why, so that
 *   it does not reveal which identities exist
 */
function createRefusals(clock: Input["clock"], log: Logger) {
  const isLeftOut = aggregateDenials(
    ({ leftOut, addresses: reasons }) => log.warn({ leftOut, reasons }, "more tokens were refused"),
    clock,
  );
  return (
    reason: Reason,
    { iss, aud, sub }: JWTPayload = {},
    code?: "notReady" | "overloaded",
  ): EpoxyError => {
    if (!isLeftOut(reason))
      log.warn(
        { reason, issuer: printable(iss), audience: printable(aud), subject: printable(sub) },
        "a token was refused",
      );
    return code === undefined
      ? new EpoxyError(
          "unauthenticated",
          "this token is not known here, or not valid now: the server's log says why",
        )
      : new EpoxyError(
          code,
          `this token cannot be verified now: ${reason}`,
          code === "notReady" ? { reason: "issuerKeys" } : {},
        );
  };
}

/** Anyone can choose the claims of a refused token. */
function printable(claim: unknown): string {
  const texts = [claim].flat().filter((each) => typeof each === "string");
  return texts
    .join(" ")
    .slice(0, LOGGED_CLAIM_MAX)
    .replace(/[^ -~]/g, "?");
}
