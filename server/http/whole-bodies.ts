/**
 * Refuses bodies that are compressed or only a part of a value. Stored as they are, they would be
 * wrong values.
 */

import { EpoxyError } from "../../protocol/errors.ts";
import type { Guard } from "../access/guards.ts";

/**
 * Values of Content-Encoding that mean no compression. Some clients put a character set or a
 * transfer encoding here.
 */
const AS_IT_IS = /^(identity|none|binary|[78]bit|utf-?8|(us-)?ascii|iso-8859-1|windows-1252)?$/i;

export const requireWholeBody: Guard = ({ method, headers }, reply) => {
  if (method === "GET" || method === "HEAD") return;
  if (headers["content-range"] !== undefined)
    throw new EpoxyError(
      "badRequest",
      "a part of a value cannot be written: send all of it, without Content-Range",
    );
  const { "content-encoding": encoding = "", "transfer-encoding": transfer = "" } = headers;
  // Some clients send an encoding even when there is no body.
  if (transfer === "" && (encoding === "" || !(Number(headers["content-length"]) > 0))) return;
  if (AS_IT_IS.test(encoding) && /^(chunked)?$/i.test(transfer)) return;
  reply.header("accept-encoding", "identity");
  const name = AS_IT_IS.test(encoding) ? "Transfer-Encoding" : "Content-Encoding";
  throw new EpoxyError(
    "unsupportedMediaType",
    `the body must not be compressed: send it as it is, without ${name}`,
  );
};
