/** Writes an earlier version of a key again (spec/KEYS.md, "History and rollback"). */
import { areSame, type Bytes, type WireBytes, wireOf } from "../core/bytes.ts";
import { NothingHappened } from "../core/errors.ts";
import { checkOptions } from "../core/options.ts";
import { type CallOptions, callNames, callOptionsOf, notApplied } from "../kv/commands.ts";
import { mayBeHeld } from "../kv/ttl.ts";
import { restoredValue } from "./consul-header.ts";
import {
  checkInteger,
  describeReach,
  type HistoryEntry,
  type HistoryReader,
  readHistory,
} from "./history.ts";
import { isLock } from "./is-lock.ts";
import { type KeyState, type KeyWriter, readState, replace } from "./replace.ts";

export type RollbackOptions = CallOptions & {
  /**
   * The version that the key must have, which may be that of a deletion. Default: the version that
   * the call reads first.
   */
  readonly ifVersion?: number | undefined;
  /** Writes the key without a lease, even if it has one or the version had one. */
  readonly permanent?: boolean | undefined;
  /**
   * Also replaces a key whose lease is not that of a `put` with a TTL. Such a key may be a lock.
   */
  readonly leased?: boolean | undefined;
};
export type RollbackResponse = {
  readonly key: WireBytes;
  /** The key's version and lease after the call. A key without a lease is permanent. */
  readonly version: number;
  readonly lease: string | null;
  readonly deleted: boolean;
  /**
   * The version before the call. It equals `version` if the key already had the value, so that
   * nothing was written.
   */
  readonly previousVersion: number;
};

/** @throws RequestError, TypeError */
export async function rollBack(
  client: HistoryReader & KeyWriter,
  name: Bytes | WireBytes,
  version: number,
  options: RollbackOptions = {},
): Promise<RollbackResponse> {
  checkOptions("rollback", options, {
    ...callNames,
    ifVersion: true,
    permanent: "boolean",
    leased: "boolean",
  });
  const key = wireOf(name, "a key");
  const call = callOptionsOf(options);
  checkInteger("the version", version, 1);
  if (Object.hasOwn(options, "ifVersion") && options.ifVersion === undefined)
    throw new TypeError(
      "rollback was given ifVersion: undefined, which is no condition. Give the version that you read, or leave ifVersion out",
    );
  if (options.ifVersion !== undefined) checkInteger("ifVersion", options.ifVersion, 0);
  const current = await readState(client, key, { ...call, read: "linearizable" });
  if (current.version !== (options.ifVersion ?? current.version))
    throw notApplied({ current: current.value, version: current.version }, "");
  if (isLock({ ...current, key }))
    throw refusal("lock", "the key belongs to a lock or to the Consul gateway");
  if (mayBeHeld(current.lease) && options.leased !== true)
    throw refusal("leased", `the key has the lease ${current.lease}, so it may be a lock`);
  const past = await findVersion(client, key, version, current, call);
  if (isLock({ key, value: past.value, lease: past.lease ?? undefined }))
    throw refusal("lock", `version ${version} belonged to a lock`);
  const value = past.value === null ? null : restoredValue(past.value, current.value);
  const lease = options.permanent === true ? undefined : current.lease;
  const mayHaveHadLease = past.lease === undefined ? current.value === null : past.lease !== null;
  if (value !== null && lease === undefined && mayHaveHadLease && options.permanent !== true)
    throw refusal(
      "permanent",
      `version ${version} ${past.lease ? "had" : "may have had"} a lease, but the key would now be permanent`,
    );
  const isSame = areSame(value, current.value) && lease === current.lease;
  const after = isSame ? current : await replace(client, key, { ...current, lease }, value, call);
  return {
    key,
    version: after.version,
    lease: after.lease ?? null,
    deleted: value === null,
    previousVersion: current.version,
  };
}

async function findVersion(
  client: HistoryReader,
  key: WireBytes,
  version: number,
  current: KeyState,
  call: CallOptions,
): Promise<Pick<HistoryEntry, "value" | "lease">> {
  if (version === current.version) return { value: current.value, lease: current.lease ?? null };
  // A key whose tombstone was purged has version 0, and may still have a history.
  if (version > current.version && current.version > 0)
    throw refusal(
      "version",
      `the key has no version ${version}: its newest is ${current.version}`,
      { newestVersion: current.version },
    );
  const { versions, reachMs } = await readHistory(client, key, { ...call, version });
  if (versions[0] !== undefined) return versions[0];
  if (current.version === 0) {
    const why = `the key does not exist, and its version ${version} is not in this datacenter's change stream`;
    throw refusal("version", `${why}, which ${describeReach(reachMs)}`, { newestVersion: 0 });
  }
  throw refusal(
    "version",
    `version ${version} is not in this datacenter's change stream, which ${describeReach(reachMs)}`,
  );
}

function refusal(
  reason: "version" | "lock" | "leased" | "permanent",
  why: string,
  details: { readonly newestVersion?: number } = {},
): NothingHappened {
  return new NothingHappened({
    code: "rollbackRefused",
    message: `${why}; nothing was written`,
    status: 412,
    endpoint: "",
    details: { reason, ...details },
  });
}
