/**
 * The gateway's records below `.consul/`, and how a stored key appears to a Consul client
 * (spec/CONSUL.md steps 1 and 2).
 */
import { fromWire, type WireBytes } from "../../epoxy-client/src/core/bytes.ts";
import {
  CONSUL_PREFIX,
  type ConsulValue,
  decodeConsulValue,
  LOCKS,
  ROOT_FENCE,
  SESSIONS,
} from "../../lib/input/consul-value.ts";

export { LOCKS, ROOT_FENCE, SESSIONS };

const FENCE_BYTES = 4;
/** About what an entry takes in memory beside its key and value. */
const ENTRY_BYTES = 128;

/** A key as Epoxy has it. An absent key has the value null, and the version of its tombstone. */
export type Stored = {
  readonly key: string;
  readonly value: WireBytes | null;
  readonly version: number;
  readonly lease?: string;
};

export type Session = {
  readonly name: string;
  readonly node: string;
  /** As the client wrote it. */
  readonly ttl: string;
  readonly behavior: "release" | "delete";
  readonly delayMs: number;
  readonly checks: readonly string[];
  /** The write prefixes of the token that created it, with one character per byte. */
  readonly prefixes: readonly string[];
};

/**
 * It outlives the session's record, and says what happens to the key then. `session` is null during
 * the lock-delay.
 */
export type Lock = Pick<Session, "behavior" | "delayMs"> & { readonly session: string | null };

/** A key and the session that has locked it. */
export type Holding = { readonly key: string; readonly session: string };

/** The fence that all keys with this prefix share (step 8). */
export function fenceOf(keyOrPrefix: string): string {
  const bytes = Buffer.from(keyOrPrefix);
  return bytes.length < FENCE_BYTES
    ? ROOT_FENCE
    : `${ROOT_FENCE}/${bytes.toString("hex", 0, FENCE_BYTES)}`;
}

/**
 * Whether a list of the prefix has this key. It hides the gateway's records, and keys that JSON
 * cannot name.
 */
export function isListed(prefix: string, key: WireBytes): key is string {
  return (
    typeof key === "string" && key.startsWith(CONSUL_PREFIX) === prefix.startsWith(CONSUL_PREFIX)
  );
}

export function entriesBytes(entries: readonly Stored[]): number {
  const lengthOf = (value: Stored["value"]) =>
    (typeof value === "string" ? value : (value?.base64 ?? "")).length;
  return entries.reduce(
    (sum, { key, value }) => sum + ENTRY_BYTES + key.length + lengthOf(value),
    0,
  );
}

export function asUuid(hex: string): string {
  return hex.replace(/^(\w{8})(\w{4})(\w{4})(\w{4})/, "$1-$2-$3-$4-");
}

/** A key that a native client attached to a lease appears as locked by that lease. */
export function itemOf({ value, lease }: Stored): ConsulValue | null {
  if (value === null) return null;
  const bytes = fromWire(value);
  const item = decodeConsulValue(bytes) ?? { value: bytes, flags: 0n, lockIndex: 0, session: null };
  return lease === undefined ? item : { ...item, session: asUuid(lease) };
}

export function sessionOf(stored: Stored): Session | null {
  const session = recordOf<Session>(stored);
  return Array.isArray(session?.prefixes) ? session : null;
}

export function lockOf(stored: Stored): Lock | null {
  const lock = recordOf<Lock>(stored);
  return lock?.session === null || typeof lock?.session === "string" ? lock : null;
}

/** The holders that the lock records among these entries name. */
export function holdingsOf(entries: readonly Stored[]): Holding[] {
  return entries.flatMap((stored) => {
    const session =
      stored.key.startsWith(LOCKS) && stored.key !== LOCKS ? lockOf(stored)?.session : null;
    return session == null ? [] : { key: stored.key.slice(LOCKS.length), session };
  });
}

/** A native client can write anything here, so a malformed record counts as absent. */
function recordOf<T extends Session | Lock>({ value }: Stored): T | null {
  try {
    const record = typeof value === "string" ? (JSON.parse(value) as T | null) : null;
    return typeof record?.delayMs === "number" ? record : null;
  } catch {
    return null;
  }
}
