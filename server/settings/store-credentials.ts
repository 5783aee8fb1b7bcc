/**
 * The user and password in the URL of a store, which can be given separately and can change while a
 * process runs.
 */
import { isDeepStrictEqual } from "node:util";
import { isPostgresUrl, parsePostgresUrl } from "../../store/postgres/url.ts";
import { parseRedisUrl } from "../../store/redis/url.ts";

export function hasPassword(url: string): boolean {
  return Boolean((isPostgresUrl(url) ? parsePostgresUrl(url).server : parseRedisUrl(url)).password);
}

/** @param url is valid and has no password */
export function withPassword(url: string, password: string): string {
  const encoded = encodeURIComponent(password);
  if (isPostgresUrl(url))
    return url.replace(/^(\w+:\/\/)(?:([^/?#]*?):?@(?=[^@/?#]*(?:[/?#]|$)))?/, `$1$2:${encoded}@`);
  // A parameter, because the URL of a Unix socket has no other place for it.
  const [, base = "", query = ""] = /^([^?#]*)\??([^#]*)/.exec(url) ?? [];
  return `${base}?password=${encoded}${query === "" ? "" : `&${query}`}`;
}

/**
 * Whether two valid URLs differ at most in their credentials, and in `failover`, which is a setting
 * of its own.
 */
export function isSameStore(a: string, b: string): boolean {
  return isDeepStrictEqual(locationOf(a), locationOf(b));
}

function locationOf(url: string): object {
  if (!isPostgresUrl(url)) return { ...parseRedisUrl(url), username: "", password: "" };
  const { server, tls, schema } = parsePostgresUrl(url);
  // PostgreSQL's default database is the one with the user's name.
  return {
    ...server,
    user: "",
    password: "",
    database: server.database ?? server.user,
    tls,
    schema,
  };
}
