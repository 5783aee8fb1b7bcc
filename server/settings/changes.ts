/**
 * Compares reloaded settings with the running ones: what applies now, what needs a restart, and
 * what must be refused.
 */
import type { LoadedTls, TemporalTls } from "../access/certificates.ts";
import { Secret } from "../access/secret.ts";
import { handshakeFault, loadFault } from "../access/tls-faults.ts";
import { temporalKeyProblem } from "./saved-secrets.ts";
import type { Settings } from "./settings.ts";
import { isSameStore } from "./store-credentials.ts";

/** Epoxy's settings, and the files that Temporal's own settings name. */
export type Followed = Settings & { readonly temporalTls: TemporalTls | null };

export const RELOADABLE = [
  "tokens",
  "jwksFiles",
  "allowedOrigins",
  "apiTls",
  "peerTls",
  "peerSecrets",
  "storeUrl",
  "temporalApiKey",
  "temporalTls",
] as const;
export type Reloadable = Pick<Followed, (typeof RELOADABLE)[number]>;

/**
 * The reloadable settings after a reload. Whether a port uses TLS, requires client certificates or
 * signatures, and which store is used, is fixed at startup. The credentials of another store are
 * not sent to the running one.
 */
export function reloaded(running: Reloadable, next: Followed): Reloadable {
  const tlsOf = (port: "apiTls" | "peerTls") =>
    isSameMode(running[port], next[port]) ? next[port] : running[port];
  return {
    tokens: next.tokens,
    jwksFiles: next.jwksFiles,
    allowedOrigins: next.allowedOrigins,
    apiTls: tlsOf("apiTls"),
    peerTls: tlsOf("peerTls"),
    peerSecrets:
      running.peerSecrets.length > 0 && next.peerSecrets.length > 0
        ? next.peerSecrets
        : running.peerSecrets,
    storeUrl: isSameStore(running.storeUrl, next.storeUrl) ? next.storeUrl : running.storeUrl,
    temporalApiKey: next.temporalApiKey,
    temporalTls: running.temporalTls && (next.temporalTls ?? running.temporalTls),
  };
}

/** The changed settings that are read only at startup, by their names in the config file. */
export function awaitingRestart(started: Followed, next: Followed): string[] {
  const before = fixedAtStartup(started);
  const after = fixedAtStartup(next);
  const changed = Object.keys(before).filter((name) => !isSame(before[name], after[name]));
  if (!isSameStore(started.storeUrl, next.storeUrl)) changed.push("store");
  const usesRedisName =
    started.sources["store"] === undefined && next.sources["store"] === undefined;
  return changed.map((name) => (name === "store" && usesRedisName ? "redis" : name));
}

function fixedAtStartup(settings: Followed): Record<string, unknown> {
  // By exclusion, so that a new setting is reported without a change here.
  const {
    tokens,
    jwksFiles,
    allowedOrigins,
    replicas,
    files,
    sources,
    warnings,
    apiTls,
    peerTls,
    storeUrl,
    temporal,
    ...rest
  } = settings;
  const { peerSecrets, temporalApiKey, temporalTls, ...others } = rest;
  return {
    ...others,
    peerSecrets: peerSecrets.length > 0,
    temporal: temporal.address,
    temporalNamespace: temporal.namespace,
    temporalUi: temporal.uiUrl,
    apiTlsCert: apiTls !== null,
    apiTlsCa: (apiTls?.ca ?? null) !== null,
    peerTlsCert: peerTls !== null,
    peerTlsCa: (peerTls?.ca ?? null) !== null,
  };
}

/**
 * @throws Error if the reload would turn authentication off, which a truncated file or an empty
 *   template can do by accident
 */
export function refuseOpening(started: Settings, running: Reloadable, next: Settings): void {
  if (running.tokens.length > 0 && next.tokens.length === 0 && !(started.insecure && next.insecure))
    throw new Error(
      "no token is left, which would open the API to every client: add a token, or restart to serve without tokens",
    );
}

/**
 * Running files that fail the handshake test themselves may be replaced by others that fail it.
 * Otherwise datacenters that trust only each other's CAs could never renew their certificates.
 *
 * @throws Error if working certificate files would be replaced by broken ones
 */
export async function refuseBrokenTls(
  running: LoadedTls | null,
  next: LoadedTls | null,
): Promise<void> {
  if (running === null || next === null || isSame(running, next)) return;
  const fault = await handshakeFault(next);
  if (fault !== null && (loadFault(next) !== null || (await handshakeFault(running)) === null))
    throw new Error(fault);
}

/**
 * Credentials that were unusable already do not block a reload, which may revoke a token.
 *
 * @throws Error if working credentials for Temporal would be replaced by unusable ones
 */
export function refuseBrokenTemporal(running: Reloadable, next: Reloadable): void {
  const keyProblem = temporalKeyProblem(next.temporalApiKey);
  if (keyProblem !== null && temporalKeyProblem(running.temporalApiKey) === null)
    throw new Error(keyProblem);
  const before = running.temporalTls;
  const after = next.temporalTls;
  if (after?.fault != null && before?.fault === null && !isSame(before.pem, after.pem))
    throw new Error(after.fault);
}

/**
 * A generated file has no final newline, so `>>` puts the new secret on the line of the old one.
 * That would revoke the old secret without granting the new one.
 *
 * @throws Error if a generated secret is gone, and a new one begins with it
 */
export function refuseJoinedSecrets(running: Reloadable, next: Reloadable): void {
  const secretsOf = ({ tokens, peerSecrets }: Reloadable) =>
    new Set(
      [...tokens.flatMap(({ token }) => token ?? []), ...peerSecrets].map((each) => each.reveal()),
    );
  const before = secretsOf(running);
  const after = secretsOf(next);
  for (const secret of after) {
    const head = /^[0-9a-f]{64}(?=.{16})/.exec(secret)?.[0];
    if (head !== undefined && before.has(head) && !after.has(head) && !before.has(secret))
      throw new Error(
        "a new token or peer secret was appended to the line of the previous one, because its file had no final newline: put a line break after the first 64 characters",
      );
  }
}

function isSameMode(now: LoadedTls | null, next: LoadedTls | null): boolean {
  return (now === null) === (next === null) && (now?.ca === null) === (next?.ca === null);
}

export function isSame(a: unknown, b: unknown): boolean {
  return textOf(a) === textOf(b);
}

function textOf(value: unknown): string {
  return JSON.stringify(
    value,
    function (this: Record<string, unknown>, key: string, shown: unknown) {
      const given = this[key];
      return given instanceof Secret ? given.reveal() : shown;
    },
  );
}
