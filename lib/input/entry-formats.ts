/**
 * Recognizes and decodes one entry of an import file, as Epoxy, Consul or etcd writes it. It also
 * runs in browsers.
 */
import { InputError } from "./input-error.ts";
import { unknownName } from "./nearest-name.ts";

export const entryFormats = ["epoxy", "consul", "etcd"] as const;
export type EntryFormat = (typeof entryFormats)[number];

/** As in the API, a string stands for its UTF-8 bytes. */
export type EntryBytes = string | { readonly base64: string };
/**
 * `isLeased`: the key belongs to a lease, a session, a semaphore or the Consul gateway, or its TTL
 * has run out, so it must not be written.
 */
export type Entry = Expiry & {
  readonly key: EntryBytes;
  readonly value: EntryBytes;
  readonly isLeased: boolean;
};
export type Expiry = {
  /** The key is written with this TTL, unless it has `expiresAtMs`. */
  readonly ttlMs?: number | undefined;
  /** The end of the TTL by the local clock, if the export has its time. */
  readonly expiresAtMs?: number | undefined;
};
export type EntryLimits = { readonly keyBytesMax: number; readonly valueBytesMax: number };
export type Fields = Readonly<Record<string, unknown>>;

/** The TTLs that a server grants. */
export const TTL_MS = { min: 2_000, max: 7 * 24 * 3_600_000 };

/** The TTL to write a key with at this time. null: it has expired. undefined: it is permanent. */
export function ttlAt({ ttlMs, expiresAtMs }: Expiry, nowMs: number): number | null | undefined {
  if (expiresAtMs === undefined) return ttlMs;
  if (expiresAtMs <= nowMs) return null;
  return Math.min(Math.max(expiresAtMs - nowMs, TTL_MS.min), ttlMs ?? TTL_MS.max);
}

const EPOXY_FIELDS = ["key", "value", "version", "lease", "ttlMs"];
const CONSUL_EXPORT_FIELDS = ["key", "flags", "value", "namespace", "partition"];
const CONSUL_API_FIELDS = [
  "Key",
  "Flags",
  "Value",
  "Namespace",
  "Partition",
  "Session",
  "CreateIndex",
  "ModifyIndex",
  "LockIndex",
];
const ETCD_FIELDS = ["key", "value", "create_revision", "mod_revision", "version", "lease"];

/**
 * The format that an entry's fields identify. With only `key` and `value` that is Epoxy's.
 * @throws InputError
 */
export function detectEntryFormat(fields: Fields): EntryFormat {
  if ("flags" in fields || "Flags" in fields || "ModifyIndex" in fields) return "consul";
  if ("create_revision" in fields || "mod_revision" in fields) return "etcd";
  if ("Key" in fields)
    throw new InputError(
      'it has "Key" but not Consul\'s "Flags". If its "Value" is base64, give --format consul; if it is text, name the fields "key" and "value"',
    );
  if ("epoxyBackup" in fields)
    throw new InputError(
      "it is a backup, not an export: take a prefix from it with epoxy import FILE --only PREFIX, or start a new cluster with epoxy restore",
    );
  if ("action" in fields && "node" in fields)
    throw new InputError("it comes from etcd's v2 API, and only the v3 API is supported");
  return "epoxy";
}

/** @throws InputError */
export function fromEpoxy(fields: Fields): Entry {
  onlyFields(fields, EPOXY_FIELDS);
  const { key, value, lease, ttlMs } = fields;
  if (lease !== undefined && (typeof lease !== "string" || !/^[0-9a-f]{32}$/.test(lease)))
    throw new InputError("lease must be the id of a lease, as its grant returned it");
  return {
    key: bytesOf(key, "key"),
    value: bytesOf(value, "value"),
    isLeased: lease !== undefined && ttlMs === undefined,
    ...(ttlMs !== undefined && { ttlMs: ttlOf(ttlMs) }),
  };
}

function ttlOf(json: unknown): number {
  if (Number.isInteger(json) && Number(json) >= TTL_MS.min && Number(json) <= TTL_MS.max)
    return Number(json);
  throw new InputError(`ttlMs must be a whole number from ${TTL_MS.min} to ${TTL_MS.max}`);
}

export type ConsulEntry = Entry & {
  readonly key: string;
  readonly hasFlags: boolean;
  readonly hasValue: boolean;
  /**
   * The key belongs to a lock or a semaphore. An export records no sessions, so only the flags show
   * that.
   */
  readonly isLock: boolean;
  /** It includes the admin partition, and is null if the entry names neither. */
  readonly namespace: string | null;
};

/** `LockFlagValue` and `SemaphoreFlagValue` of Consul's client libraries. */
export const CONSUL_LOCK_FLAGS: readonly bigint[] = [0x2ddccbc058a50c18n, 0xe0f69a2baa414de0n];

/**
 * Decodes an entry of `consul kv export`, or of the HTTP API, which capitalizes its fields.
 * @throws InputError
 */
export function fromConsul(fields: Fields): ConsulEntry {
  const known = "Key" in fields ? CONSUL_API_FIELDS : CONSUL_EXPORT_FIELDS;
  onlyFields(fields, known);
  const [key, flags = 0, value, namespace, partition] = known.map((name) => fields[name]);
  if (typeof key !== "string" || LONE_SURROGATE.test(key))
    throw new InputError("key must be text that has a UTF-8 form");
  if (typeof flags !== "number") throw new InputError("flags must be a number");
  return {
    key,
    // The HTTP API returns null for an empty value, and a hand-made file may omit it.
    value: base64Of(value ?? "", "value", "Consul"),
    isLeased: Boolean(fields["Session"]),
    hasFlags: flags !== 0,
    hasValue: value !== undefined,
    // `JSON.parse` has rounded the flags.
    isLock: CONSUL_LOCK_FLAGS.some((each) => Number(each) === flags),
    namespace:
      namespace || partition
        ? JSON.stringify([partition || "default", namespace || "default"])
        : null,
  };
}

/** Decodes an element of `kvs`. etcd omits an empty value. @throws InputError */
export function fromEtcd(fields: Fields): Entry {
  onlyFields(fields, ETCD_FIELDS);
  const { key, value, lease } = fields;
  return {
    key: base64Of(key, "key", "etcd"),
    value: base64Of(value ?? "", "value", "etcd"),
    isLeased: etcdNumberOf(lease, "lease") !== 0,
  };
}

/** etcd omits a zero, and its HTTP gateway writes integers as strings. @throws InputError */
export function etcdNumberOf(json: unknown, name: string): number {
  if (typeof json === "object" && json !== null) throw new InputError(`${name} must be a number`);
  return Number(json ?? 0);
}

/** @throws InputError */
export function checkSize(
  { key, value }: Entry,
  { keyBytesMax, valueBytesMax }: EntryLimits,
): void {
  if (isEmpty(key) || isLarger(key, keyBytesMax))
    throw new InputError(`key must be 1 to ${keyBytesMax} bytes, it has ${decodedLength(key)}`);
  if (isLarger(value, valueBytesMax))
    throw new InputError(
      `value has ${decodedLength(value)} bytes, a value at most ${valueBytesMax}`,
    );
}

export function withPrefix(prefix: EntryBytes, key: EntryBytes): EntryBytes {
  if (typeof prefix === "string" && typeof key === "string") return prefix + key;
  return { base64: btoa(binaryOf(prefix) + binaryOf(key)) };
}

/** @returns null if the key does not begin with the prefix */
export function withoutPrefix(prefix: EntryBytes, key: EntryBytes): EntryBytes | null {
  if (typeof prefix === "string" && typeof key === "string")
    return key.startsWith(prefix) ? key.slice(prefix.length) : null;
  const rest = withoutPrefix(binaryOf(prefix), binaryOf(key));
  return typeof rest === "string" ? { base64: btoa(rest) } : null;
}

/** One character for each byte. */
function binaryOf(bytes: EntryBytes): string {
  return typeof bytes === "string"
    ? Array.from(new TextEncoder().encode(bytes), (byte) => String.fromCharCode(byte)).join("")
    : atob(bytes.base64);
}

/**
 * Whether the prefix and the first name in the key run together, as `paris` and `db/host` do. A
 * binary prefix is no name.
 */
export function joinsName(prefix: EntryBytes, key: EntryBytes): boolean {
  if (typeof prefix !== "string" || !/[\p{L}\p{N}]$/u.test(prefix)) return false;
  return !/^[/:]/.test(typeof key === "string" ? key : atob(key.base64.slice(0, 4)));
}

export function isEmpty(bytes: EntryBytes): boolean {
  return (typeof bytes === "string" ? bytes : bytes.base64) === "";
}

/** A UTF-16 code unit has at most three bytes in UTF-8, so most text need not be encoded. */
function isLarger(bytes: EntryBytes, max: number): boolean {
  return (typeof bytes !== "string" || bytes.length * 3 > max) && decodedLength(bytes) > max;
}

export function decodedLength(bytes: EntryBytes): number {
  if (typeof bytes === "string") return new TextEncoder().encode(bytes).length;
  const { base64 } = bytes;
  return (base64.length / 4) * 3 - (base64.endsWith("==") ? 2 : Number(base64.endsWith("=")));
}

/** Only the canonical form of RFC 4648: padded, and with the unused bits zero. */
export function isBase64(text: string): boolean {
  if (text.length % 4 !== 0 || /[^A-Za-z\d+/]/.test(text.slice(0, -4))) return false;
  return /^(|[A-Za-z\d+/]{4}|[A-Za-z\d+/]{2}[AEIMQUYcgkosw048]=|[A-Za-z\d+/][AQgw]==)$/.test(
    text.slice(-4),
  );
}

/**
 * The `base64` command wraps its output. Go's decoder, which Consul and etcd use, ignores the line
 * breaks.
 */
export function withoutLineBreaks(base64: string): string {
  return base64.replace(/[\r\n]+/g, "");
}

export function isObject(json: unknown): json is Fields {
  return typeof json === "object" && json !== null && !Array.isArray(json);
}

const LONE_SURROGATE = /\p{Surrogate}/u;

function bytesOf(json: unknown, name: string): EntryBytes {
  if (typeof json === "string") {
    if (LONE_SURROGATE.test(json))
      throw new InputError(
        `${name} must be text that has a UTF-8 form; give other bytes as {"base64":"…"}`,
      );
    return json;
  }
  const base64 = isObject(json) && Object.keys(json).length === 1 ? json["base64"] : null;
  if (typeof base64 !== "string")
    throw new InputError(`${name} must be a string (its UTF-8 bytes) or {"base64":"…"}`);
  if (!isBase64(base64))
    throw new InputError(
      `${name}.base64 must be canonical base64 with padding (RFC 4648 section 4)`,
    );
  return { base64 };
}

function base64Of(json: unknown, name: string, writer: string): EntryBytes {
  const base64 = typeof json === "string" ? withoutLineBreaks(json) : null;
  if (base64 !== null && isBase64(base64)) return { base64 };
  throw new InputError(
    `${name} must be base64, as ${writer} writes it, with padding (RFC 4648 section 4). If it is plain text, encode it`,
  );
}

function onlyFields(fields: Fields, known: readonly string[]): void {
  for (const name in fields)
    if (!known.includes(name))
      throw new InputError(`it has a field that is not known: ${unknownName(name, known)}`);
}
