/**
 * Shows and copies what the Consul gateway has stored, in the JSON form of the API (spec/CONSUL.md
 * steps 1 and 2). It also runs in browsers.
 */

import {
  CONSUL_PREFIX,
  type ConsulValue,
  decodeConsulValue,
  encodeConsulValue,
  LOCKS,
  ROOT_FENCE,
  SESSIONS,
} from "./consul-value.ts";
import { CONSUL_LOCK_FLAGS, type EntryBytes } from "./entry-formats.ts";
import { quantity } from "./quantity.ts";

/** `flags` is in decimal, because a JSON number cannot hold 64 bits. */
export type ConsulHeader = Pick<ConsulValue, "lockIndex" | "session"> & { readonly flags: string };

/**
 * A header is not UTF-8, so it is always in base64. Its first six bytes rule out other values
 * without decoding them.
 */
const HEADER_START = btoa("\xffconsu");

/** @returns null for a plain value */
export function consulValueOf(stored: EntryBytes | null): ConsulValue | null {
  if (stored === null || typeof stored === "string" || !stored.base64.startsWith(HEADER_START))
    return null;
  const binary = atob(stored.base64);
  return decodeConsulValue(new Uint8Array(binary.length).map((_, at) => binary.charCodeAt(at)));
}

export function headerOf({ flags, lockIndex, session }: ConsulValue): ConsulHeader {
  return { flags: String(flags), lockIndex, session };
}

export function describeHeader({ flags, session }: ConsulValue | ConsulHeader): string {
  return `Consul: ${BigInt(flags) === 0n ? "" : `flags ${flags}, `}${session === null ? "not locked" : `locked by session ${session}`}`;
}

/**
 * Whether a session holds the key, or its flags are those of a lock or semaphore of Consul's client
 * libraries.
 */
export function isConsulLock(consul: ConsulValue | null): boolean {
  return consul !== null && (consul.session !== null || CONSUL_LOCK_FLAGS.includes(consul.flags));
}

/**
 * The prefix of each kind of the gateway's records, and the rest of its name. Other keys below
 * `.consul/` are a user's own.
 */
const RECORD_NAMES = [
  [LOCKS, /^/],
  [SESSIONS, /^[0-9a-f-]{36}$/],
  [ROOT_FENCE, /^(\/[0-9a-f]{8})?$/],
] as const;
/** Longer than the base64 of every record's key, except that of a lock. */
const RECORD_BASE64_MAX = 80;

export function isConsulRecord(key: EntryBytes): boolean {
  const start = typeof key === "string" ? key : atob(key.base64.slice(0, RECORD_BASE64_MAX));
  if (!start.startsWith(CONSUL_PREFIX)) return false;
  return RECORD_NAMES.some(
    ([prefix, rest]) => start.startsWith(prefix) && rest.test(start.slice(prefix.length)),
  );
}

export type CopyFilter = {
  /** The entry without its session, or null for a record of the gateway. */
  copyOf<Entry extends { readonly key: EntryBytes; readonly value: EntryBytes }>(
    entry: Entry,
  ): Entry | null;
  /** What was not copied so far. */
  warnings(): string[];
};

/**
 * For one export or import. A copied lock would have no lock record, so no gateway would ever
 * release it.
 */
export function createCopyFilter(): CopyFilter {
  let records = 0;
  let locks = 0;
  return {
    copyOf(entry) {
      if (isConsulRecord(entry.key)) {
        records++;
        return null;
      }
      const consul = consulValueOf(entry.value);
      if (consul?.session == null) return entry;
      locks++;
      const released = encodeConsulValue({ ...consul, session: null });
      return {
        ...entry,
        value: { base64: btoa(Array.from(released, (byte) => String.fromCharCode(byte)).join("")) },
      };
    },
    warnings: () => [
      ...(records > 0
        ? [
            `${quantity(records, "key")} below ${CONSUL_PREFIX} left out: the Consul gateway keeps its own records there.`,
          ]
        : []),
      ...(locks > 0
        ? [`The Consul locks of ${quantity(locks, "key")} are not copied. Values and flags are.`]
        : []),
    ],
  };
}
