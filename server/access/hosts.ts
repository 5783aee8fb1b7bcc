/**
 * Protects a port without authentication from DNS rebinding and cross-site request forgery. Any
 * local process may use the port, but a page of another site in a local browser may not, even if
 * that page is served from another port of this machine.
 */

import { isIP } from "node:net";
import type { FastifyBaseLogger } from "fastify";
import { EpoxyError } from "../../protocol/errors.ts";
import type { Guard } from "./guards.ts";
import type { Live } from "./live.ts";
import { isAllowedOrigin, type Origins } from "./origins.ts";
import type { ApiToken } from "./tokens.ts";

export type Hosts = {
  /**
   * Allowed host names, in addition to IP addresses and private names. A name with a leading dot
   * allows all its subdomains.
   */
  readonly names: readonly string[];
  /** Set by `--insecure`: requests for other host names are served too, with a warning. */
  readonly takesOthers: boolean;
};

const WARNINGS_MAX = 10;
/**
 * Names that no public site can have, so none can rebind them: those without a dot (a proxy's
 * upstream), or in a private domain.
 */
const PRIVATE_NAME = /^[^.]+$|\.(localhost|internal|local|test|home\.arpa)$/;

type Open = {
  readonly hosts: Hosts;
  /** The check is off when tokens are configured, since a cross-site page cannot know one. */
  readonly tokens: Live<readonly ApiToken[]>;
  readonly allowedOrigins: Origins;
  readonly log: FastifyBaseLogger;
};

export function refuseOtherSites({ hosts, tokens, allowedOrigins, log }: Open): Guard {
  const { names, takesOthers } = hosts;
  const warned = new Set<string>();
  const isOurs = (name: string) =>
    isIP(name) !== 0 ||
    PRIVATE_NAME.test(name) ||
    names.some(
      (allowed) => allowed === name || (allowed.startsWith(".") && name.endsWith(allowed)),
    );
  /** The last Host header that named this server. Clients repeat it, so it is parsed once. */
  let knownHost = "localhost";
  const checkHost = (host: string): void => {
    const name = hostname(host);
    if (isOurs(name)) {
      knownHost = host;
      return;
    }
    const unknown = `a request is for the host ${JSON.stringify(name.slice(0, 80))}, which is not a name of this server: if it is one, add it to allowedHosts`;
    if (!takesOthers) throw new EpoxyError("forbidden", unknown);
    if (!warned.has(name) && warned.size < WARNINGS_MAX) log.warn({}, unknown);
    warned.add(name);
  };
  return ({ method, headers }) => {
    if (tokens.now().length > 0) return;
    if (headers.host !== undefined && headers.host !== knownHost) checkHost(headers.host);
    // Browsers hide the response from other sites, so only unsafe methods are refused. Links to the
    // console still work.
    if (method === "GET" || method === "HEAD") return;
    // Sec-Fetch-Site is reliable even if a proxy has rewritten Host.
    const site = headers["sec-fetch-site"];
    if (
      site === "same-origin" ||
      (site !== "cross-site" && isOwnPage(headers, names)) ||
      isAllowedOrigin(allowedOrigins, headers.origin)
    )
      return;
    throw new EpoxyError(
      "forbidden",
      "a page of another site sent this request from a browser: that needs a token, and this server has none. If the site is yours, add it to allowedOrigins",
    );
  };
}

/**
 * Blocks browsers from the peer port. Browsers send one of these headers with every POST, and peers
 * send neither.
 */
export const refuseBrowsers: Guard = ({ headers }) => {
  if (headers.origin !== undefined || headers["sec-fetch-site"] !== undefined)
    throw new EpoxyError(
      "forbidden",
      "this port is for datacenters, and the request comes from a browser",
    );
};

/** Some proxies pass Host on without its port. */
function isOwnPage(
  {
    origin,
    host = "",
  }: { readonly origin?: string | undefined; readonly host?: string | undefined },
  names: readonly string[],
): boolean {
  if (origin === undefined) return true;
  const page = hostOf(origin);
  return (
    page === host ||
    names.includes(hostname(page)) ||
    (!/:\d+$/.test(host) && hostname(page) === hostname(host))
  );
}

/** `HOST:PORT` of an origin; "" for one that names none, as that of a file. */
function hostOf(origin: string): string {
  return URL.canParse(origin) ? new URL(origin).host : "";
}

/** Without port, brackets and the dot at the end. */
export function hostname(host: string): string {
  return host
    .toLowerCase()
    .replace(/:\d*$/, "")
    .replace(/^\[(.*)\]$/, "$1")
    .replace(/\.$/, "");
}
