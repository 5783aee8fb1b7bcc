import { createRedis } from "./connection.ts";
import { parseRedisUrl, type RedisAddress } from "./url.ts";

/**
 * Runs commands over a separate connection.
 * @throws Error if Redis is unreachable, times out or replies with an error
 */
export function queryRedis(
  url: string,
  commands: readonly (readonly string[])[],
  timeoutMs = 2_000,
): Promise<unknown[]> {
  return query(parseRedisUrl(url), commands, timeoutMs);
}

/**
 * Like `queryRedis`, but as the default user, which Redis assumes for a connection without a user
 * name.
 */
export function queryAsDefaultUser(
  url: string,
  commands: readonly (readonly string[])[],
  timeoutMs = 2_000,
): Promise<unknown[]> {
  const address = parseRedisUrl(url);
  const isDefault = ["", "default"].includes(address.username);
  return query(
    isDefault ? address : { ...address, username: "", password: "" },
    commands,
    timeoutMs,
  );
}

async function query(
  address: RedisAddress,
  commands: readonly (readonly string[])[],
  timeoutMs: number,
): Promise<unknown[]> {
  const redis = createRedis({
    ...address,
    lazyConnect: true,
    enableReadyCheck: false,
    connectTimeout: timeoutMs,
    commandTimeout: timeoutMs,
    retryStrategy: () => null,
    maintNotifications: "disabled",
    disableClientInfo: true,
  });
  // This event has the reason. The commands themselves only fail because the connection is closed.
  const refused = new Promise<never>((_, reject) => redis.on("error", reject));
  try {
    await Promise.race([refused, redis.connect()]);
    return await Promise.race([
      refused,
      Promise.all(commands.map(([name = "", ...args]) => redis.call(name, ...args))),
    ]);
  } finally {
    redis.disconnect();
  }
}
