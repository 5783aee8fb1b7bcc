import { lookup } from "node:dns/promises";
import type { FastifyInstance } from "fastify";
import { EpoxyError } from "../../protocol/errors.ts";

/** A request must arrive whole within this time. */
export const REQUEST_TIMEOUT_MS = 30_000;

type Port = { readonly host: string; readonly port: number };

export async function listen(app: FastifyInstance, at: Port, what: string): Promise<void> {
  try {
    // When `localhost` has two addresses, Fastify makes a second server, and cuts its requests when the first one is closed.
    const host = at.host === "localhost" ? (await lookup(at.host, { order: "ipv4first" })).address : at.host;
    await app.listen({ host, port: at.port });
  } catch (error) {
    throw new EpoxyError(
      "notReady",
      `cannot listen for ${what} on ${at.host}:${at.port}: ${error instanceof Error ? error.message : String(error)}`,
    );
  }
}
