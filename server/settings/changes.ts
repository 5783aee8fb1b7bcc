/**
 * Compares reloaded settings with the running ones: what applies now, what needs a restart, and
 * what must be refused.
 */
import type { LoadedTls } from "../access/certificates.ts";
import { Secret } from "../access/secret.ts";
import { handshakeFault, loadFault } from "../access/tls-faults.ts";
import type { Settings } from "./settings.ts";
import { isSameStore } from "./store-credentials.ts";

export const RELOADABLE = [
  "tokens",
  "allowedOrigins",
  "apiTls",
  "peerTls",
  "peerSecrets",
  "storeUrl",
  "temporalApiKey",
] as const;
export type Reloadable = Pick<Settings, (typeof RELOADABLE)[number]>;

/**
 * The reloadable settings after a reload. Whether a port uses TLS, requires client certificates or
 * signatures, and which store is used, is fixed at startup. The credentials of another store are
 * not sent to the running one.
 */
export function reloaded(running: Reloadable, next: Settings): Reloadable {
  const tlsOf = (port: "apiTls" | "peerTls") =>
    isSameMode(running[port], next[port]) ? next[port] : running[port];
  return {
    tokens: next.tokens,
    allowedOrigins: next.allowedOrigins,
    apiTls: tlsOf("apiTls"),
    peerTls: tlsOf("peerTls"),
    peerSecrets:
      running.peerSecrets.length > 0 && next.peerSecrets.length > 0
        ? next.peerSecrets
        : running.peerSecrets,
    storeUrl: isSameStore(running.storeUrl, next.storeUrl) ? next.storeUrl : running.storeUrl,
    temporalApiKey: next.temporalApiKey,
  };
}

/** The changed settings that are read only at startup, by their names in the config file. */
export function awaitingRestart(started: Settings, next: Settings): string[] {
  const before = fixedAtStartup(started);
  const after = fixedAtStartup(next);
  const changed = Object.keys(before).filter((name) => !isSame(before[name], after[name]));
  if (!isSameStore(started.storeUrl, next.storeUrl)) changed.push("store");
  const usesRedisName =
    started.sources["store"] === undefined && next.sources["store"] === undefined;
  return changed.map((name) => (name === "store" && usesRedisName ? "redis" : name));
}

function fixedAtStartup(settings: Settings): Record<string, unknown> {
  // By exclusion, so that a new setting is reported without a change here.
  const {
    tokens,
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
  const { peerSecrets, temporalApiKey, ...others } = rest;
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
