/**
 * Refuses the requests in which a client from OpenAPI Generator would use another key or value than
 * its caller gave it. No form of the OpenAPI document prevents them.
 */
import type { FastifyRequest } from "fastify";
import { EpoxyError } from "../../protocol/errors.ts";
import type { Guard } from "../access/guards.ts";
import { ONE_KEY_ROUTE } from "../http/conditions.ts";
import { FILE_TYPE } from "./schemas/keys.ts";

const RUST_AGENT = /^OpenAPI-Generator\/[^/]+\/rust$/;

/** Generated Rust writes a space in a path as `+`, and a plus sign as `%2B`. */
export const refuseSpaceAsPlus: Guard = ({ headers, originalUrl }, _reply, { url }) => {
  if (url !== ONE_KEY_ROUTE || !RUST_AGENT.test(headers["user-agent"] ?? "")) return;
  if (/^[^?]*\+/.test(originalUrl))
    throw new EpoxyError(
      "badRequest",
      "this generated Rust client sent a space in the key as +, which names another key, so nothing was done: use propose (POST /v1/proposals) or read_keys (POST /v1/reads)",
    );
};

/**
 * The Java library `native` sends a file as its path in a JSON string.
 * @throws EpoxyError badRequest for such a body
 */
export function refusePathAsValue({ headers }: FastifyRequest, body: Buffer): void {
  const isGeneratedJava =
    headers["content-type"] === FILE_TYPE && headers["user-agent"]?.startsWith("Java-http-client/");
  if (isGeneratedJava && body.toString("latin1", 0, 1) === '"')
    throw new EpoxyError(
      "badRequest",
      "this generated Java client sent the path of a file instead of its content, so nothing was written: use propose (POST /v1/proposals)",
    );
}
