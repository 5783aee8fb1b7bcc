/**
 * Parses the bodies of `/v1/txn` and `/v1/session/create`. Each function throws a `Refusal` for
 * invalid input.
 */
import {
  checkKey,
  durationMsOf,
  fieldsOf,
  holderIdOf,
  malformedField,
  parseBody,
  parseTextField,
  sessionIdOf,
  uint64Of,
} from "./fields.ts";
import { OPERATIONS_MAX, VALUE_BYTES_MAX } from "./limits.ts";
import type { Session } from "./records.ts";
import { quoteStart, Refusal } from "./refusal.ts";
import { type Operation, VERBS } from "./verbs.ts";

const HOUR_MS = 3_600_000;
/** As in Consul. */
const TTL_MS = { min: 10_000, max: 24 * HOUR_MS };
/** Consul ends a session after twice its TTL, and Patroni halves its TTL for that reason. */
const TTL_FACTOR = 2;
const DELAY_MS_MAX = 60_000;
const NODE_CHECK = "serfHealth";

/** OpenTofu splits its state when it sees "too large", and Vault looks for "Value exceeds". */
export function tooLarge(bytesMax: number): Refusal {
  return new Refusal(413, `Value exceeds ${bytesMax} byte limit: the request is too large`);
}

export function parseTransaction(body: Uint8Array): Operation[] {
  const list = parseBody(body) ?? [];
  if (!Array.isArray(list)) throw malformedField("the body", "a list of operations");
  if (list.length > OPERATIONS_MAX)
    throw new Refusal(
      413,
      `Transaction contains too many operations (${list.length} > ${OPERATIONS_MAX})`,
    );
  const operations = list.map(parseOperation);
  if (operations.reduce((sum, { value }) => sum + value.length, 0) > VALUE_BYTES_MAX)
    throw tooLarge(VALUE_BYTES_MAX);
  return operations;
}

function parseOperation(json: unknown): Operation {
  const kinds = fieldsOf(json, "an operation");
  const fields = fieldsOf(kinds.get("kv") ?? null, "KV");
  const verb = VERBS.find((known) => known === fields.get("verb"));
  if (verb === undefined || kinds.size > 1)
    throw new Refusal(
      400,
      `Epoxy serves only KV operations in a transaction, with these verbs: ${VERBS.join(", ")}`,
    );
  for (const name of ["namespace", "partition"]) checkTenancy(name, fields.get(name));
  const base64 = parseTextField(fields.get("value"), "Value").replaceAll(/[\r\n]/g, "");
  const value = Buffer.from(base64, "base64");
  if (value.toString("base64") !== base64) throw malformedField("Value", "base64");
  const idOf = verb === "lock" ? sessionIdOf : holderIdOf;
  return {
    verb,
    value,
    key: checkKey(parseTextField(fields.get("key"), "Key")),
    flags: uint64Of(fields.get("flags"), "Flags"),
    index: uint64Of(fields.get("index"), "Index"),
    session: ["lock", "unlock", "check-session"].includes(verb)
      ? idOf(parseTextField(fields.get("session"), "Session"))
      : null,
  };
}

/** Ignoring a namespace or partition would merge key spaces. */
export function checkTenancy(name: string, given: unknown): void {
  if (given && given !== "default")
    throw new Refusal(400, `Epoxy has no ${name}s: leave the ${name} out, and use a key prefix`);
}

/** `leaseMs` is null for a session without a TTL, which lives until it is destroyed. */
export type NewSession = { readonly session: Session; readonly leaseMs: number | null };

export function parseSession(
  body: Uint8Array,
  { node, prefixes }: Pick<Session, "node" | "prefixes">,
): NewSession {
  const fields = fieldsOf(body.length === 0 ? null : parseBody(body), "the body");
  for (const name of ["namespace", "partition"]) checkTenancy(name, fields.get(name));
  const text = (name: string) => parseTextField(fields.get(name.toLowerCase()), name);
  const checks = checksOf(fields);
  const ttl = text("TTL");
  const behavior = text("Behavior") || "release";
  const ttlMs = durationMsOf(ttl, "Session TTL");
  if (ttlMs === 0 && checks.length > 0)
    throw new Refusal(
      400,
      'Epoxy cannot end a session when its node fails: give it a TTL, or "Checks": [] to keep it until it is destroyed',
    );
  if (ttlMs !== 0 && (ttlMs < TTL_MS.min || ttlMs > TTL_MS.max))
    throw new Refusal(500, `Invalid Session TTL ${quoteStart(ttl)}, must be between 10s and 24h`);
  if (behavior !== "release" && behavior !== "delete")
    throw new Refusal(
      500,
      `Invalid Behavior setting ${quoteStart(behavior)}: give release or delete`,
    );
  const delayMs = Math.min(delayMsOf(fields.get("lockdelay") ?? "15s"), DELAY_MS_MAX);
  return {
    session: {
      name: text("Name"),
      node: text("Node") || node,
      ttl,
      behavior,
      delayMs,
      checks,
      prefixes,
    },
    leaseMs: ttlMs === 0 ? null : leaseMsOf(ttlMs),
  };
}

/**
 * A session of up to an hour never takes a long lease, so that it works in a cluster of any format
 * (spec/CONSUL.md step 11).
 */
function leaseMsOf(ttlMs: number): number {
  const leaseMs = Math.ceil(TTL_FACTOR * ttlMs);
  return ttlMs > HOUR_MS ? leaseMs : Math.min(leaseMs, HOUR_MS);
}

function checksOf(fields: ReadonlyMap<string, unknown>): string[] {
  const given = ["checks", "nodechecks", "servicechecks"].flatMap((name) => fields.get(name) ?? []);
  if (given.some((check) => check !== NODE_CHECK))
    throw new Refusal(400, "Epoxy has no health checks: give the session only a TTL");
  return given.length === 0 && (fields.has("checks") || fields.has("nodechecks"))
    ? []
    : [NODE_CHECK];
}

/** Consul takes a number below 1,000 as seconds, and any other as nanoseconds. */
function delayMsOf(given: unknown): number {
  if (typeof given === "string") return durationMsOf(given, "LockDelay");
  const number = typeof given === "bigint" || typeof given === "number" ? Number(given) : -1;
  if (number < 0) throw malformedField("LockDelay", "a duration");
  return number < 1_000 ? number * 1_000 : number / 1e6;
}
