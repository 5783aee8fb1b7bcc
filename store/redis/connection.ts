/** Creates the ioredis clients of the store. */
import { connect, isIP, type Socket } from "node:net";
import { AbstractConnector, Redis, type RedisOptions } from "ioredis";
import { lookup } from "../../lib/dns/lookup.ts";

/**
 * ioredis listens for only the first error of each socket. A TLS socket can emit a second one, such
 * as the alert of a Redis whose handshake was aborted, and an error without a listener would end
 * the process. The first error has already failed the connection.
 */
export function createRedis(options: Omit<RedisOptions, "replyMapping">): Redis {
  const redis = new Redis({ ...options, ...resolution(options) });
  // The socket is created just after this event. There is none if the client was disconnected
  // first.
  redis.on("connecting", () => setImmediate(() => redis.stream?.on("error", () => undefined)));
  return redis;
}

/** ioredis passes `lookup` to a socket only among the TLS options. */
function resolution({
  host,
  tls,
}: Pick<RedisOptions, "host" | "tls">): Pick<RedisOptions, "tls" | "Connector"> {
  if (host === undefined || isIP(host) !== 0) return {};
  return tls
    ? { tls: { ...(typeof tls === "string" ? { profile: tls } : tls), lookup } }
    : { Connector: TcpConnector };
}

type TcpOptions = {
  readonly host: string;
  readonly port: number;
  readonly family: number;
  readonly disconnectTimeout: number;
};

class TcpConnector extends AbstractConnector {
  readonly #options: TcpOptions;

  constructor(options: unknown) {
    super((options as TcpOptions).disconnectTimeout);
    this.#options = options as TcpOptions;
  }

  override async connect(): Promise<Socket> {
    const { host, port, family } = this.#options;
    this.stream = connect({ host, port, family, lookup }).once("error", (error) => {
      this.firstError = error;
    });
    return this.stream;
  }
}
