import { lookup } from "node:dns/promises";
import type { FastifyInstance } from "fastify";
import { EpoxyError } from "../../protocol/errors.ts";

/** The timeout for receiving a complete request. */
export const REQUEST_TIMEOUT_MS = 30_000;

/**
 * The connections that may wait to be accepted, which the kernel lowers to its own maximum. With
 * Node's 511, a burst of new clients makes the kernel drop and reset connections.
 */
const BACKLOG = 65_535;

type Port = { readonly host: string; readonly port: number };

/** A port cannot be opened, usually because it is in use. */
export class ListenError extends EpoxyError {}

export async function listen(app: FastifyInstance, at: Port, what: string): Promise<void> {
  try {
    // If `localhost` has two addresses, Fastify starts a second server, whose requests it aborts
    // when the first one is closed.
    const host =
      at.host === "localhost" ? (await lookup(at.host, { order: "ipv4first" })).address : at.host;
    await app.listen({ host, port: at.port, backlog: BACKLOG });
  } catch (error) {
    throw new ListenError(
      "notReady",
      `cannot listen for ${what} on ${at.host}:${at.port}: ${error instanceof Error ? error.message : String(error)}`,
    );
  }
}
