/**
 * Installs the files of deploy/redis for a local Redis, so that development and tests run the
 * configuration that is shipped.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { packageRoot } from "../package-root.ts";

/**
 * These protect nothing: a local Redis listens on loopback only, and its default user needs no
 * password.
 */
export const redisPasswords = {
  epoxy: "epoxy-dev-password",
  operator: "operator-dev-password",
} as const;

export type RedisFiles = {
  /** Where redis.conf and users.acl are written. */
  readonly folder: string;
  /** The data directory of Redis. */
  readonly data: string;
  readonly port: number;
  /** Whether the default user may log in without a password, as a plain `redis-cli` does. */
  readonly allowsAnonymous: boolean;
};

/** Changes only the port, paths and passwords. @returns the path of redis.conf */
export function writeRedisFiles({ folder, data, port, allowsAnonymous }: RedisFiles): string {
  const users = install("users.acl", folder, {
    ">SECRET": `>${redisPasswords.epoxy}`,
    ">ANOTHER": `>${redisPasswords.operator}`,
    ...(allowsAnonymous ? { "user default off": "user default on nopass" } : {}),
  });
  return install("redis.conf", folder, {
    "port 6379": `port ${port}`,
    "aclfile /etc/redis/users.acl": `aclfile ${JSON.stringify(users)}`,
    "dir /var/lib/redis": `dir ${JSON.stringify(data)}`,
  });
}

/** The URL with which servers and workers log in as the shipped user. @param url without a user */
export function asEpoxyUser(url: string): string {
  return url.replace("://", `://epoxy:${redisPasswords.epoxy}@`);
}

function install(
  name: string,
  folder: string,
  replacements: Readonly<Record<string, string>>,
): string {
  const source = join(packageRoot, "deploy", "redis", name);
  let text = readFileSync(source, "utf8");
  for (const [from, to] of Object.entries(replacements)) {
    if (!text.includes(from))
      throw new Error(
        `${source} was changed and no longer contains "${from}": restore the file of the package`,
      );
    // A function, because a replacement string would expand "$&" in a path.
    text = text.replace(from, () => to);
  }
  const path = join(folder, name);
  writeFileSync(path, text);
  return path;
}
