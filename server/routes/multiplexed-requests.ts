/** Parses the requests in the body of `POST /v1/joined`. */

import { type IncomingHttpHeaders, maxHeaderSize } from "node:http";
import { createTimeline } from "../../proposals/timeline.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { ONE_KEY_ROUTE } from "../http/conditions.ts";
import { asList, asObject, onlyFields } from "../http/fields.ts";
import { expected } from "../http/json.ts";
import type { RouteRequest } from "../http/request.ts";

const FIELDS = ["method", "path", "headers", "body"] as const;

/** @throws EpoxyError badRequest */
export function parseList(body: unknown): readonly unknown[] {
  const requests = asList(
    onlyFields(asObject(body, "the body"), ["requests"], "the body")["requests"],
    "requests",
  );
  if (requests.length < 1 || requests.length > fixedLimits.multiplexedMax)
    throw expected(
      "requests",
      `a list of 1 to ${fixedLimits.multiplexedMax} requests; there are ${requests.length}`,
    );
  return requests;
}

/**
 * Applies Node's limit on the URL and headers of a plain request, on which their parsers rely.
 * @throws EpoxyError badRequest, tooLarge
 */
export function parseRequest<Handler extends { readonly method: string; readonly route: string }>(
  json: unknown,
  where: string,
  handlers: readonly Handler[],
  carrier: Pick<RouteRequest, "headers" | "permissions">,
): { readonly handler: Handler; readonly routeRequest: RouteRequest } {
  const {
    method,
    path,
    headers: given = {},
    body,
  } = onlyFields(asObject(json, where), FIELDS, where);
  const originalUrl = typeof path === "string" ? path : "";
  const route = originalUrl.startsWith("/v1/kv/") ? ONE_KEY_ROUTE : originalUrl;
  const handler = handlers.find((each) => each.method === method && each.route === route);
  if (handler === undefined)
    throw expected(
      where,
      `one of ${handlers.map((each) => `${each.method} ${each.route}`).join(", ")}`,
    );
  const fields = asObject(given, `${where}.headers`);
  const headers: IncomingHttpHeaders = { traceparent: carrier.headers["traceparent"] };
  let bytesLeft = subtractBytes(maxHeaderSize, originalUrl, where);
  for (const name in fields) {
    const value = fields[name];
    if (typeof value !== "string") throw expected(`${where}.headers`, "an object of texts");
    bytesLeft = subtractBytes(subtractBytes(bytesLeft, name, where), value, where);
    // HTTP trims header values. Untrimmed, an idempotency key would differ from the same key in a
    // plain request.
    headers[name.toLowerCase()] = value.trim();
  }
  return {
    handler,
    routeRequest: {
      originalUrl,
      headers,
      body,
      permissions: carrier.permissions,
      timeline: createTimeline(),
      instance: null,
    },
  };
}

/** @throws EpoxyError tooLarge if `text` has more than `bytesLeft` */
function subtractBytes(bytesLeft: number, text: string, where: string): number {
  const left = bytesLeft - Buffer.byteLength(text);
  if (left >= 0) return left;
  throw new EpoxyError(
    "tooLarge",
    `the path and headers of ${where} have more than ${maxHeaderSize} bytes`,
    { where },
  );
}
