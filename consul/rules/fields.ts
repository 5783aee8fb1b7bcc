/**
 * Parses the fields of requests as loosely as Consul does. Each function throws a `Refusal` for
 * invalid input.
 */
import { parse } from "lossless-json";
import { isWellFormed } from "../../epoxy-client/src/core/bytes.ts";
import { CONSUL_PREFIX } from "../../lib/input/consul-value.ts";
import { KEY_BYTES_MAX } from "./limits.ts";
import { quoteStart, Refusal } from "./refusal.ts";

const UNIT_MS: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3,
  ms: 1,
  s: 1e3,
  m: 6e4,
  h: 36e5,
};
/** Consul does not check where the hyphens of a UUID are. */
const SESSION_ID = /^[0-9a-f-]{36}$/i;
/** It is no UUID, so no session has it. */
const UNKNOWN_SESSION = "unknown";

export function malformedField(name: string, wanted: string): Refusal {
  return new Refusal(400, `Request decode failed: ${name} must be ${wanted}`);
}

/** Integers become bigints, because flags have 64 bits. */
export function parseBody(body: Uint8Array): unknown {
  try {
    const text = new TextDecoder("utf-8", { fatal: true }).decode(body);
    return parse(text, null, (number) =>
      /^\d{1,20}$/.test(number) ? BigInt(number) : Number(number),
    );
  } catch {
    throw malformedField("the body", "JSON in UTF-8");
  }
}

/**
 * The fields of an object by their names in lower case. As in Go, a field that is null counts as
 * absent.
 */
export function fieldsOf(json: unknown, name: string): ReadonlyMap<string, unknown> {
  if (typeof json !== "object" || Array.isArray(json)) throw malformedField(name, "an object");
  return new Map(
    Object.entries(json ?? {}).flatMap(([field, value]) =>
      value === null ? [] : [[field.toLowerCase(), value]],
    ),
  );
}

export function parseTextField(json: unknown, name: string): string {
  if (json === undefined) return "";
  if (typeof json !== "string" || !isWellFormed(json)) throw malformedField(name, "text");
  return json;
}

export function uint64Of(given: unknown, name: string): bigint {
  const number =
    typeof given === "string" && /^\d{1,20}$/.test(given) ? BigInt(given) : (given ?? 0n);
  if (typeof number !== "bigint" || number >= 2n ** 64n)
    throw new Refusal(400, `Invalid ${name}: give a whole number from 0 to 2^64 - 1`);
  return number;
}

/** A duration in Go's syntax, such as `1m30s` or `15.0s`. */
export function durationMsOf(text: string, name: string): number {
  if (text === "0" || text === "") return 0;
  const parts = [...text.slice(0, 64).matchAll(/([\d.]{1,30})(ns|us|µs|ms|s|m|h)/gy)];
  const ms = parts.reduce(
    (sum, [, number, unit = ""]) => sum + Number(number) * (UNIT_MS[unit] as number),
    0,
  );
  if (Number.isNaN(ms) || parts.map(([part]) => part).join("") !== text)
    throw new Refusal(
      400,
      `Invalid ${name} ${quoteStart(text)}: give a duration such as 15s or 1m30s`,
    );
  return ms;
}

export function checkPrefix(prefix: string): string {
  if (prefix.startsWith(CONSUL_PREFIX))
    throw new Refusal(403, `Permission denied: ${CONSUL_PREFIX} is reserved for the gateway`);
  if (Buffer.byteLength(prefix) > KEY_BYTES_MAX)
    throw new Refusal(400, `The key ${quoteStart(prefix)} has more than ${KEY_BYTES_MAX} bytes`);
  return prefix;
}

export function checkKey(key: string): string {
  if (key === "") throw new Refusal(400, "Missing key name");
  return checkPrefix(key);
}

/** @returns null for the empty text */
export function sessionIdOf(text: string): string | null {
  if (text === "") return null;
  if (!SESSION_ID.test(text))
    throw new Refusal(500, `invalid session ${quoteStart(text)}: it is no UUID`);
  return text.toLowerCase();
}

/**
 * The id that a release or a check compares with the holder's. Consul does not look it up, so a
 * malformed one is only a mismatch.
 */
export function holderIdOf(text: string): string | null {
  return text === "" || SESSION_ID.test(text) ? sessionIdOf(text) : UNKNOWN_SESSION;
}
