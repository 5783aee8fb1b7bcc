/**
 * How the Consul gateway stores flags and lock state in a value (spec/CONSUL.md step 1). The CLI
 * and the console read it too.
 */

/** The prefix of the gateway's own records. */
export const CONSUL_PREFIX = ".consul/";
export const SESSIONS = `${CONSUL_PREFIX}sessions/`;
export const LOCKS = `${CONSUL_PREFIX}locks/`;
export const ROOT_FENCE = `${CONSUL_PREFIX}fence`;

export type ConsulValue = {
  readonly value: Uint8Array;
  readonly flags: bigint;
  /** How often the key was acquired. */
  readonly lockIndex: number;
  readonly session: string | null;
};

/** No UTF-8 text begins with this. */
const MAGIC = "\xffconsul1";
const HEADER = /^\xffconsul1 (\d{1,20}) (\d{1,15}) ([0-9a-f-]{36})?\n/;
const HEADER_BYTES_MAX = 83;

const headOf = (bytes: Uint8Array): string =>
  bytes[0] === 0xff ? String.fromCharCode(...bytes.subarray(0, HEADER_BYTES_MAX)) : "";

/**
 * A value without flags or lock state is stored as it is, unless it could be taken for a header.
 */
export function encodeConsulValue({ value, flags, lockIndex, session }: ConsulValue): Uint8Array {
  if (flags === 0n && lockIndex === 0 && session === null && !headOf(value).startsWith(MAGIC))
    return value;
  const header = Array.from(`${MAGIC} ${flags} ${lockIndex} ${session ?? ""}\n`, (char) =>
    char.charCodeAt(0),
  );
  const stored = new Uint8Array(header.length + value.length);
  stored.set(header);
  stored.set(value, header.length);
  return stored;
}

/** @returns null for a plain value, which has no header */
export function decodeConsulValue(stored: Uint8Array): ConsulValue | null {
  const [header, flags = "", lockIndex, session = null] = HEADER.exec(headOf(stored)) ?? [];
  if (header === undefined || BigInt(flags) >= 2n ** 64n) return null;
  return {
    value: stored.subarray(header.length),
    flags: BigInt(flags),
    lockIndex: Number(lockIndex),
    session,
  };
}
