/** Request headers that several routes read. */

import { hash } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import { fixedLimits } from "../../protocol/limits.ts";
import type { LeaseId } from "../../protocol/types.ts";
import type { TokenPermissions } from "../access/tokens.ts";
import { expected, leaseFromJson } from "./json.ts";

/** @throws EpoxyError badRequest */
export function timeoutOf(headers: IncomingHttpHeaders): number {
  const text = headers["epoxy-timeout-ms"];
  if (text === undefined) return fixedLimits.timeoutDefaultMs;
  const timeoutMs =
    typeof text === "string" && /^[1-9]\d{0,5}$/.test(text) ? Number(text) : Number.NaN;
  if (!(timeoutMs <= fixedLimits.timeoutMaxMs))
    throw expected("header Epoxy-Timeout-Ms", `an integer from 1 to ${fixedLimits.timeoutMaxMs}`);
  return timeoutMs;
}

/**
 * A key may begin with the hour of its first attempt and a tab: spec/KEYS.md rule 9.
 * @throws EpoxyError badRequest
 */
export function idempotencyKeyOf(
  headers: IncomingHttpHeaders,
  permissions: TokenPermissions,
): string | null {
  const text = headers["idempotency-key"];
  if (text === undefined) return null;
  if (
    typeof text !== "string" ||
    text.length > fixedLimits.idempotencyKeyBytesMax ||
    !/^(?:[1-9]\d{0,6}\t)?[\x20-\x7e]+$/.test(text)
  ) {
    throw expected(
      "header Idempotency-Key",
      `1 to ${fixedLimits.idempotencyKeyBytesMax} printable ASCII characters`,
    );
  }
  return inNamespace(text, permissions);
}

/**
 * The idempotency key that replicas see (spec/KEYS.md, "Namespaces"). No client can send the
 * character DEL, so a token without a namespace cannot forge it. The hash keeps the longest key
 * within the limit.
 */
export function inNamespace(key: string, permissions: TokenPermissions): string {
  const namespace = permissions[0]?.idempotencyNamespace;
  if (namespace === undefined) return key;
  const hour = key.slice(0, key.indexOf("\t") + 1);
  return `${hour}\x7f${hash("sha256", `${namespace}\n${key}`, "base64url")}`;
}

/** The lease to attach the written key to; null without one. @throws EpoxyError badRequest */
export function parseLeaseHeader(headers: IncomingHttpHeaders): LeaseId | null {
  const text = headers["epoxy-lease"];
  return text === undefined ? null : leaseFromJson(text, "header Epoxy-Lease");
}

/** True when the header Accept names JSON, and does not prefer bytes. */
export function wantsJson(accept: string | undefined): boolean {
  if (accept === "application/json") return true;
  if (accept === undefined || accept === "*/*") return false;
  let json = 0;
  let bytes = 0;
  for (const part of accept.split(",")) {
    const [type = "", ...parameters] = part.split(";").map((text) => text.trim().toLowerCase());
    const given = parameters.find((parameter) => parameter.startsWith("q="));
    const quality = given === undefined ? 1 : Number(given.slice(2)) || 0;
    if (type === "application/json") json = quality;
    if (type === "application/octet-stream") bytes = quality;
  }
  return json > 0 && json >= bytes;
}
