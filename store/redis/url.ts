/**
 * Reads the URL of a Redis, for every connection to it. A URL can set none of the options that the
 * store relies on.
 */
import { isIP } from "node:net";
import type { RedisOptions } from "ioredis";
import { EpoxyError } from "../../protocol/errors.ts";

export type RedisAddress = Pick<
  RedisOptions,
  "host" | "port" | "path" | "password" | "db" | "family" | "tls" | "connectionName"
> & {
  readonly username: string;
};

/** @throws EpoxyError badRequest saying what is wrong, without the password */
export function parseRedisUrl(text: string): RedisAddress {
  // `redis:6379`, as in a compose file, means the host `redis`.
  const full = /^redis:\d/i.test(text) ? `redis://${text}` : text;
  const url = URL.canParse(full) ? new URL(full) : null;
  const path = /^unix:(\/[^?#]*)/i.exec(full)?.[1];
  if (hasUnescapedDelimiter(full))
    throw refused('has a "/", "?" or "#" in its user or password: write them as %2F, %3F and %23');
  if (url === null || !(/^rediss?:\/\//i.test(full) || path !== undefined))
    throw refused("must be a URL like redis://127.0.0.1:6379");
  const query = (name: string) => url.searchParams.get(name) || undefined;
  const named = path === undefined ? url.pathname.replace(/^\/+|(?<!\/)\/+$/g, "") : "";
  const db = named || query("db") || "0";
  if (!/^\d+$/.test(db))
    throw refused(
      `names the database ${JSON.stringify(db.slice(0, 40))}: it must be a number, as in redis://127.0.0.1:6379/0`,
    );
  const host = url.hostname.replace(/^\[|\]$/g, "") || "localhost";
  // Node sends SNI only if it is given a name, and proxies route by it. RFC 6066 does not allow an
  // IP address there.
  const tls = path === undefined && isIP(host) === 0 ? { servername: host } : {};
  return {
    ...(path === undefined ? { host, port: Number(url.port || 6379) } : { path }),
    username: decoded(url.username) || query("username") || "",
    password: decoded(url.password) || query("password") || "",
    db: Number(db),
    family: Number(query("family")) || 0,
    ...(query("connectionName") === undefined
      ? {}
      : { connectionName: query("connectionName") as string }),
    ...(url.protocol === "rediss:" || query("tls") !== undefined ? { tls } : {}),
  };
}

/**
 * Whether the user or password has an unescaped `/`, `?` or `#`. That ends the URL's authority, so
 * the `@` comes after it.
 */
function hasUnescapedDelimiter(text: string): boolean {
  const [, behind = ""] = /^rediss?:\/\/[^/?#]*(.*)$/is.exec(text) ?? [];
  return (
    behind.includes("@") &&
    (behind.includes("#") || !/^[^@]*[?&](username|password|connectionName)=/.test(behind))
  );
}

function decoded(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    throw refused("has a % in its user or password: write it as %25");
  }
}

function refused(why: string): EpoxyError {
  return new EpoxyError("badRequest", `redis ${why}`);
}
