/**
 * Decodes the parsed JSON of an import file into entries, and collects what cannot be imported. It
 * also runs in browsers. Its memory is bounded, however many values a file has.
 */

import { createCopyFilter, isConsulRecord } from "../../lib/input/consul-entries.ts";
import {
  type ConsulEntry,
  checkSize,
  detectEntryFormat,
  type Entry,
  type EntryBytes,
  type EntryFormat,
  type EntryLimits,
  etcdNumberOf,
  type Fields,
  fromConsul,
  fromEpoxy,
  fromEtcd,
  isBase64,
  isEmpty,
  isObject,
  joinsName,
  ttlAt,
  withoutLineBreaks,
  withoutPrefix,
  withPrefix,
} from "../../lib/input/entry-formats.ts";
import { InputError } from "../../lib/input/input-error.ts";
import { quantity } from "../../lib/input/quantity.ts";
import { EtcdPages } from "./etcd-pages.ts";
import { ExportFrames } from "./export-frames.ts";

/**
 * A top-level JSON value of a file, and the line where it begins. `isLine`: it fills exactly one
 * line, as in JSON lines.
 */
export type JsonValue = { readonly json: unknown; readonly line: number; readonly isLine: boolean };
export type DecodeOptions = {
  readonly limits: EntryLimits;
  /** Default: the format that the fields identify. */
  readonly format?: EntryFormat | undefined;
  /** Accepts exports that are truncated, and etcd responses without values. */
  readonly allowIncomplete?: boolean | undefined;
  /** The caller cannot combine its options with `allowIncomplete`, so no error advises it. */
  readonly mustBeComplete?: boolean | undefined;
  /** It is put before every key. */
  readonly prefix?: EntryBytes | undefined;
  /** Every key must begin with it. It is removed before `prefix` is added. */
  readonly stripPrefix?: EntryBytes | undefined;
  /** Called with each key, as the file has it, from which `stripPrefix` is removed. */
  readonly onStrip?: (key: EntryBytes) => void;
  /** Keys that have expired by this time are left out. Default: when the decoder is created. */
  readonly nowMs?: number | undefined;
};

/** The number of Consul keys that are remembered to find a key that is in two namespaces. */
const NAMESPACED_KEYS_MAX = 100_000;
/** The number of values that are decoded to see whether they are base64 of text. */
const SAMPLES_MAX = 1_000;
const RESPONSE_FIELDS = ["header", "kvs", "more", "count"];
/**
 * The value of a semaphore's key (spec/LEASES.md step 19). It has no lease, but writing it would
 * break a lock of the same name.
 */
const SEMAPHORE_MARKER = /^epoxy-semaphore:[1-9]\d*$/;
/** The key of a holder or a waiter (spec/LEASES.md step 18), which only its lease would delete. */
const SLOT_OR_QUEUE_ENTRY = /.\/\.lock\/(slot\/\d{3}|queue\/\d{8})$/s;
/** The first line of the output of `base64` or `openssl base64`. */
const WRAPPED_BASE64 = /^(.{76}|.{64})\r?\n/;

export const STALE_EXPORT =
  "The export is marked as stale, and may lack acknowledged writes of any age. Export it again at a datacenter that has a quorum, without --read local.";

export function expiredWarning(keys: number): string {
  return `${quantity(keys, "key has", "keys have")} expired since the export, and ${keys === 1 ? "is" : "are"} left out.`;
}

/**
 * Call `decode` with each value of one file, and then `finish`. No entry may be written before
 * `finish` has returned.
 */
export class EntryDecoder {
  readonly frames = new ExportFrames();
  readonly #options: DecodeOptions;
  readonly #nowMs: number;
  #format: EntryFormat | undefined;
  readonly #counts = {
    leased: 0,
    expired: 0,
    markers: 0,
    slots: 0,
    locks: 0,
    flags: 0,
    namespaced: 0,
    folders: 0,
    omitted: 0,
    withoutValues: 0,
  };
  /**
   * The evidence that entries in Epoxy's format are really Consul's or etcd's, with the identifying
   * fields removed.
   */
  readonly #base64 = {
    samples: 0,
    isPossible: true,
    isLikely: false,
    isInArray: false,
    isBeyondLines: false,
    isWrapped: false,
  };
  readonly #namespaces = {
    byKey: new Map<string, string | null>(),
    first: undefined as string | null | undefined,
    areSeveral: false,
  };
  readonly #pages = new EtcdPages();
  readonly #copies = createCopyFilter();
  #hasRevisions = false;
  #joinsNames = false;
  /**
   * etcd entries without a lease and outside of a response, and whether any entry there has a
   * value.
   */
  readonly #bare = { keys: 0, hasValue: false };

  constructor(options: DecodeOptions) {
    this.#options = options;
    this.#nowMs = options.nowMs ?? Date.now();
    this.#format = options.format;
  }

  /** @throws InputError */
  decode({ json, line, isLine }: JsonValue): Entry[] {
    if (!isLine) this.#base64.isBeyondLines = true;
    try {
      if (!Array.isArray(json)) return this.#element(json);
      if (json.length > 0) this.#base64.isInArray = true;
      return json.flatMap((each, index) => inEntry(index, () => this.#element(each)));
    } catch (error) {
      throw error instanceof InputError ? new InputError(`line ${line}: ${error.message}`) : error;
    }
  }

  /**
   * @returns warnings about what is not imported.
   * @throws InputError if the file as a whole is ambiguous or incomplete
   */
  finish(): string[] {
    const { leased, markers, slots, locks, flags, namespaced, folders, omitted } = this.#counts;
    const { expired } = this.#counts;
    const { missing, continued } = this.#pages;
    const withoutValues = this.#counts.withoutValues + (this.#bare.hasValue ? 0 : this.#bare.keys);
    const { damage, isComplete } = this.frames;
    const orAllow = (effect: string): string =>
      this.#options.mustBeComplete ? "" : `, or give --allow-incomplete to ${effect}`;
    if (damage !== null && !this.#options.allowIncomplete)
      throw new InputError(
        `it is incomplete: ${damage}. Export it again${orAllow("import this part")}`,
      );
    if (missing > 0 && !this.#options.allowIncomplete)
      throw new InputError(
        `it is truncated: etcd reports ${quantity(missing, "more key")}. Export without etcdctl's --limit${orAllow("import this part")}`,
      );
    if (withoutValues > 0 && !this.#options.allowIncomplete)
      throw new InputError(
        `${quantity(withoutValues, "key has", "keys have")} no value, as with etcdctl's --keys-only. Export without it${orAllow("write empty values")}`,
      );
    const { samples, isPossible, isLikely, isInArray, isBeyondLines, isWrapped } = this.#base64;
    const mayBeBase64 =
      this.#format === "epoxy" &&
      this.#options.format === undefined &&
      !isComplete &&
      isPossible &&
      samples > 0;
    const choices =
      "--format consul (values are base64), --format etcd (keys and values are) or --format epoxy (both are text)";
    // JSON lines are what `epoxy export` writes, so they are never refused for their values.
    // Wrapped base64 may be meant as text.
    if (mayBeBase64 && !isWrapped && (isInArray || (isBeyondLines && isLikely)))
      throw new InputError(
        `its format is ambiguous, because every value is valid base64. Give ${choices}`,
      );
    const [owner, field] = this.#format === "consul" ? ["session", "Session"] : ["lease", "lease"];
    const warnings: readonly (readonly [number | boolean, string])[] = [
      [
        leased,
        `${quantity(leased, "key")} with a ${owner} left out: such keys are written by their owners. To keep such a key for good, take "${field}" out of its entry.`,
      ],
      [expired, expiredWarning(expired)],
      [
        this.#joinsNames,
        `The prefix does not end with a slash, so a key "db/host" becomes ${JSON.stringify(`${this.#options.prefix}db/host`)}. For a folder, end the prefix with /.`,
      ],
      [
        markers,
        `${quantity(markers, "key")} of semaphores left out: such keys are written by their holders.`,
      ],
      [
        slots,
        `${quantity(slots, "key is a slot or queue entry of a lock, but has", "keys are slots or queue entries of locks, but have")} no lease: such a key blocks its lock until it is deleted.`,
      ],
      [
        locks,
        `${quantity(locks, "key")} of Consul's locks and semaphores left out: such keys are written by their holders. To keep such a key, set its flags to 0.`,
      ],
      [
        flags,
        `The flags of ${quantity(flags, "key")} are not kept. To keep them, run \`consul kv import\` through \`epoxy consul-gateway\`.`,
      ],
      [
        namespaced,
        `The namespaces and partitions of ${quantity(namespaced, "key")} are not kept: Epoxy has one key space.`,
      ],
      [
        folders,
        `${quantity(folders, "folder entry becomes a key", "folder entries become keys")} with an empty value: Epoxy has no folders.`,
      ],
      [
        this.#hasRevisions,
        "etcd's revisions and versions are not kept: Epoxy counts its own version for each key.",
      ],
      [damage !== null, `The export is incomplete: ${damage}.`],
      [missing, `The export is truncated: etcd reports ${quantity(missing, "more key")}.`],
      [
        continued,
        `${quantity(continued, "truncated response is", "truncated responses are")} followed by what looks like the next page. A response does not name its range, so compare the number of keys with etcd's.`,
      ],
      [
        withoutValues + omitted,
        `${quantity(withoutValues + omitted, "key has", "keys have")} no value in the export, so an empty one is written.`,
      ],
      [
        mayBeBase64 && isLikely,
        `Every value looks like base64, but is taken as text. To decide, give ${choices}.`,
      ],
    ];
    return [
      ...warnings.flatMap(([applies, text]) => (applies ? [text] : [])),
      ...this.#copies.warnings(),
    ];
  }

  #element(json: unknown): Entry[] {
    if (!isObject(json))
      throw new InputError('it must be an object, such as {"key":"a","value":"1"}');
    if (this.frames.take(json)) return [];
    if (isObject(json["header"]) || "kvs" in json) return this.#response(json);
    const format = this.#options.format ?? this.#settle(detectEntryFormat(json));
    if (format === "consul") return [this.#consul(fromConsul(json))];
    const entry = format === "epoxy" ? this.#epoxy(json) : this.#etcd(json);
    if (format === "etcd") {
      this.#bare.keys += Number(!entry.isLeased);
      this.#bare.hasValue ||= !isEmpty(entry.value);
    }
    return [this.#aged(this.#checked(entry))];
  }

  /**
   * A file has one format. Otherwise an entry that has lost its identifying field would be stored
   * as base64.
   */
  #settle(format: EntryFormat): EntryFormat {
    this.#format ??= format;
    if (format === this.#format) return format;
    const reason =
      this.#options.format === undefined ? "the entries before it are in" : "--format gives";
    throw new InputError(
      `it is in the format "${format}", but ${reason} the format "${this.#format}". A file must have one format`,
    );
  }

  #stripped(key: EntryBytes): EntryBytes {
    const { stripPrefix, onStrip } = this.#options;
    if (stripPrefix === undefined) return key;
    const rest = withoutPrefix(stripPrefix, key);
    if (rest === null)
      throw new InputError(
        "its key does not begin with the prefix of --strip-prefix. Check that prefix, or export only its keys",
      );
    onStrip?.(key);
    return rest;
  }

  #checked(inFile: Entry): Entry {
    const { prefix = "" } = this.#options;
    // A prefix must not turn a record of the Consul gateway into data, nor an empty key into a
    // valid one.
    const isRenamed = prefix !== "" || this.#options.stripPrefix !== undefined;
    const keepsKey = !isRenamed || isEmpty(inFile.key) || isConsulRecord(inFile.key);
    const rest = keepsKey ? inFile.key : this.#stripped(inFile.key);
    const given = keepsKey ? inFile : { ...inFile, key: withPrefix(prefix, rest) };
    const entry = this.#copies.copyOf(given);
    if (entry === null) return { ...given, isLeased: true };
    if (entry.isLeased) this.#counts.leased++;
    // Keys that are left out need not fit.
    if (!entry.isLeased || this.#format === "epoxy") checkSize(entry, this.#options.limits);
    if (entry.isLeased) return entry;
    this.#joinsNames ||= joinsName(prefix, rest);
    if (typeof entry.key === "string" && SLOT_OR_QUEUE_ENTRY.test(entry.key)) this.#counts.slots++;
    if (typeof entry.value !== "string" || !SEMAPHORE_MARKER.test(entry.value)) return entry;
    this.#counts.markers++;
    return { ...entry, isLeased: true };
  }

  /** Subtracts the export's age from a TTL, or an import would bring back ended sessions. */
  #aged(entry: Entry): Entry {
    const { takenAtMs } = this.frames;
    if (entry.isLeased || entry.ttlMs === undefined || takenAtMs === undefined) return entry;
    // A clock that is behind the exporter's must not lengthen the TTL.
    const expiresAtMs = Math.min(takenAtMs, this.#nowMs) + entry.ttlMs;
    const ttlMs = ttlAt({ expiresAtMs }, this.#nowMs);
    if (ttlMs !== null) return { ...entry, ttlMs, expiresAtMs };
    this.#counts.expired++;
    return { ...entry, isLeased: true };
  }

  #epoxy(fields: Fields): Entry {
    const entry = fromEpoxy(fields);
    const { key, value, isLeased } = entry;
    const evidence = this.#base64;
    if (!evidence.isPossible || value === "") return entry;
    const text =
      typeof value === "string" && WRAPPED_BASE64.test(value) ? withoutLineBreaks(value) : value;
    evidence.isWrapped ||= text !== value;
    const isOwn = isLeased || entry.ttlMs !== undefined;
    if (isOwn || typeof key !== "string" || typeof text !== "string" || !isBase64(text))
      evidence.isPossible = false;
    else if (!evidence.isLikely && evidence.samples++ < SAMPLES_MAX)
      evidence.isLikely = looksEncoded(text);
    return entry;
  }

  #consul(entry: ConsulEntry): Entry {
    const { key, value, isLeased, hasFlags, hasValue, isLock, namespace } = entry;
    if (isLeased) return this.#checked(entry);
    if (isLock) {
      this.#counts.locks++;
      const renamed = withPrefix(this.#options.prefix ?? "", this.#stripped(key));
      return { ...entry, key: renamed, isLeased: true };
    }
    if (hasFlags) this.#counts.flags++;
    if (namespace !== null) this.#counts.namespaced++;
    if (key.endsWith("/") && isEmpty(value)) this.#counts.folders++;
    else if (!hasValue) this.#counts.omitted++;
    const seen = this.#namespaces;
    if (seen.first === undefined) seen.first = namespace;
    seen.areSeveral ||= namespace !== seen.first;
    const advice = "Import each namespace separately, with a prefix for its keys";
    if (seen.byKey.has(key) && seen.byKey.get(key) !== namespace)
      throw new InputError(
        `its key is also in another namespace or partition, and one would overwrite the other. ${advice}`,
      );
    if (seen.byKey.size < NAMESPACED_KEYS_MAX) seen.byKey.set(key, namespace);
    else if (seen.areSeveral)
      throw new InputError(
        `a file with several namespaces has at most ${NAMESPACED_KEYS_MAX} keys. ${advice}`,
      );
    return this.#checked(entry);
  }

  #etcd(fields: Fields): Entry {
    this.#hasRevisions = true;
    return fromEtcd(fields);
  }

  /** A range response of etcd. Its `count` is that of the whole range, whatever the limit was. */
  #response(response: Fields): Entry[] {
    this.#settle("etcd");
    const kvs = response["kvs"] ?? [];
    if (
      !Array.isArray(kvs) ||
      Object.keys(response).some((name) => !RESPONSE_FIELDS.includes(name))
    )
      throw new InputError(
        "it is not the response to a read of etcd. Export with: etcdctl get PREFIX --prefix -w json",
      );
    const count = etcdNumberOf(response["count"], "count") || 0;
    if (kvs.length === 0 && count > 0)
      throw new InputError("it has only the number of keys. Export without etcdctl's --count-only");
    const entries = kvs.map((each, index) =>
      inEntry(index, () => {
        if (!isObject(each)) throw new InputError("it must be an object");
        return this.#checked(this.#etcd(each));
      }),
    );
    this.#pages.add(entries, count, response["more"] === true);
    if (entries.every(({ value }) => isEmpty(value)))
      this.#counts.withoutValues += entries.filter(({ isLeased }) => !isLeased).length;
    return entries;
  }
}

/**
 * Words such as "blue" are valid base64 too, but they have no padding and rarely decode to text.
 */
function looksEncoded(base64: string): boolean {
  const start = Uint8Array.from(atob(base64.slice(0, 64)), (char) => char.charCodeAt(0));
  return (
    base64.endsWith("=") ||
    !/\ufffd|[^\P{Cc}\t\n\r]/u.test(new TextDecoder().decode(start, { stream: base64.length > 64 }))
  );
}

function inEntry<Result>(index: number, decode: () => Result): Result {
  try {
    return decode();
  } catch (error) {
    throw error instanceof InputError
      ? new InputError(`entry ${index + 1}: ${error.message}`)
      : error;
  }
}
