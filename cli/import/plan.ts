/** Compares the source of an import with the cluster, by linearizable reads. It writes nothing. */

import { createImportReader } from "../../admin/bulk/import-reads.ts";
import { consulLocksOf } from "../../admin/bulk/move-pages.ts";
import type { Client } from "../../epoxy-client/src/client.ts";
import { areSame, lengthOf, type WireBytes } from "../../epoxy-client/src/core/bytes.ts";
import type { KeyResponse, TxnJson } from "../../epoxy-client/src/core/types.ts";
import { isLock, isReserved } from "../../epoxy-client/src/history/is-lock.ts";
import { mayBeHeld } from "../../epoxy-client/src/kv/ttl.ts";
import { limitIn } from "../../epoxy-client/src/locks/lock-keys.ts";
import { consulValueOf, createCopyFilter } from "../../lib/input/consul-entries.ts";
import { decodedLength, type Expiry } from "../../lib/input/entry-formats.ts";
import { CommandError, exit, UsageError } from "../exit.ts";
import { createHolderCheck, keepingHeader } from "../keep-header.ts";
import { quote } from "../output.ts";
import { printable } from "./diff.ts";
import {
  binaryName,
  checkLimits,
  createHeapCheck,
  type KeySet,
  keyNamed,
  type Name,
} from "./key-set.ts";

/**
 * `keep`: it differs, but is not to be overwritten. `skip`: it differs, but may be a lock. `spare`:
 * the source lacks it, but it stays.
 */
export type Action = "create" | "update" | "delete" | "same" | "keep" | "skip" | "spare";
export type Step = Expiry & {
  readonly action: Action;
  readonly name: Name;
  /** The source's value, if it has the key, with any Consul header that is kept. */
  readonly value: WireBytes | undefined;
  /** The check without which `value` must not be written. */
  readonly holderCheck?: TxnJson["checks"][number];
  /** The version that was read, or null if the key is absent. */
  readonly version: number | null;
  readonly lease: string | undefined;
  /** The size of the stored value, or 0 if the key is absent. */
  readonly storedBytes: number;
  /** The stored value that differs from `value`. Only a dry run keeps it. */
  readonly previous: WireBytes | undefined;
};
export type PlanOptions = {
  /** Every key of the source begins with it. */
  readonly prefix: Name;
  readonly overwrite: boolean;
  readonly prune: boolean;
  readonly dryRun?: boolean;
  /** For the dry run of a streamed import, which knows only leases and semaphores. */
  readonly ignoresLocks?: boolean;
  readonly keepsHeaders?: boolean | undefined;
  /** The prefix replaces itself in the source's keys, so it cannot be doubled. */
  readonly keepsNames?: boolean;
};
/** What the source has for a key. `keepsHeader`: writing it leaves a Consul lock as it is. */
type Wanted = {
  readonly value: WireBytes | undefined;
  readonly ttlMs: number | undefined;
  readonly keepsHeader: boolean;
};
type Reader = Pick<Client, "get" | "getMany" | "list" | "listAll" | "raw">;

/** The reads in flight. Each may return 1 MiB. */
const READS_MAX = 128;
const IF_LOCKED: Partial<Record<Action, Action>> = {
  create: "skip",
  update: "skip",
  delete: "spare",
};

/** @returns a step for each key, in key order. @throws UsageError, CommandError, RequestError */
export async function planImport(
  client: Reader,
  source: KeySet,
  options: PlanOptions,
): Promise<readonly Step[]> {
  if (options.prune && source.values.size === 0)
    throw new UsageError(
      "the source has no key to write, so --prune would delete the whole prefix. To do that, use epoxy del --prefix",
    );
  const steps: Step[] = [];
  const checkHeap = createHeapCheck("difference");
  const checkHolder = createHolderCheck(client);
  const withKeptHeader = new Set<Name>();
  let extra = 0;
  let chars = 0;
  const found = options.prune
    ? listed(client, source, options)
    : readByName(client, [...source.values.keys()], options.prefix);
  for await (const [name, stored] of found) {
    const wanted = wantedOf(name, stored, source, options);
    const { value, keepsHeader } = wanted;
    const action = stored === null ? "create" : actionOf(name, stored, wanted, source, options);
    if (keepsHeader) withKeptHeader.add(name);
    const isEdit = keepsHeader && action === "update" && value !== undefined;
    const previous =
      options.dryRun && (action === "update" || action === "keep") ? stored?.value : undefined;
    const storedBytes = decodedLength(stored?.value ?? "");
    const step = {
      action,
      name,
      value,
      version: stored?.version ?? null,
      lease: stored?.lease,
      storedBytes,
      previous,
    };
    if (isEdit) steps.push({ ...step, ...(await checkHolder(value)) });
    else steps.push({ ...step, ...source.expiries.get(name) });
    extra += Number(value === undefined);
    chars += name.length + lengthOf(previous) + (keepsHeader ? lengthOf(value) : 0);
    checkLimits("difference", extra, chars);
    checkHeap(steps.length, chars);
  }
  if (!options.keepsNames) refuseDoubledPrefix(steps, source, options.prefix);
  steps.sort((a, b) => (a.name < b.name ? -1 : 1));
  if (options.ignoresLocks) return steps;
  // Read after the keys: a lock that is acquired later changes its key's version, and so fails the
  // transaction.
  const isLocked = await consulLocksOf({ client, move: { isPrefix: true } }, [
    keyNamed(options.prefix),
  ]);
  const plan = steps.map((step) =>
    isLocked(keyNamed(step.name)) && !withKeptHeader.has(step.name)
      ? { ...step, action: IF_LOCKED[step.action] ?? step.action }
      : step,
  );
  // The delete of a renamed key must not be applied without its write.
  const blocked = options.prune ? plan.find(({ action }) => action === "skip") : undefined;
  if (blocked === undefined) return plan;
  throw new CommandError(
    `${printable(quote(keyNamed(blocked.name)))} is a lock or has a lease with a holder, so nothing was written or pruned. Release or delete it, or remove it from the source`,
    exit.conditionNotMet,
  );
}

/** A write with a TTL would take a Consul lock over, so it keeps no header. */
function wantedOf(
  name: Name,
  stored: KeyResponse | null,
  source: KeySet,
  { keepsHeaders = false }: PlanOptions,
): Wanted {
  const value = source.values.get(name);
  const ttlMs = source.expiries.get(name)?.ttlMs;
  if (!keepsHeaders || stored === null || value === undefined || ttlMs !== undefined)
    return { value, ttlMs, keepsHeader: false };
  const keepsHeader =
    consulValueOf(stored.value) !== null && !mayBeHeld(stored.lease) && !isReserved(stored.key);
  return { value: keepsHeader ? keepingHeader(value, stored.value) : value, ttlMs, keepsHeader };
}

function actionOf(
  name: Name,
  stored: KeyResponse,
  { value, ttlMs, keepsHeader }: Wanted,
  source: KeySet,
  { overwrite, ignoresLocks }: PlanOptions,
): Action {
  if (value === undefined)
    return stored.lease !== undefined || isLock(stored) || isLeftOut(name, source)
      ? "spare"
      : "delete";
  if (ignoresLocks && !overwrite)
    return areSame(value, createCopyFilter().copyOf(stored)?.value ?? null) ? "same" : "keep";
  // The lengths of TTLs are not compared, so a second run does not restart them.
  const expiresAlike =
    (stored.lease === undefined) === (ttlMs === undefined) && !mayBeHeld(stored.lease);
  if (expiresAlike && areSame(value, stored.value)) return "same";
  if (!overwrite) return "keep";
  if (keepsHeader) return "update";
  const isKept = ignoresLocks ? limitIn(stored.value) !== null : isLock(stored);
  return isKept || mayBeHeld(stored.lease) ? "skip" : "update";
}

function isLeftOut(name: Name, { leased, skipped }: KeySet): boolean {
  for (let end = name.length; end > 0; end = name.lastIndexOf("/", end - 1))
    if (skipped.has(name.slice(0, end))) return true;
  return leased.has(name);
}

async function* listed(
  client: Reader,
  source: KeySet,
  { prefix }: PlanOptions,
): AsyncGenerator<[Name, KeyResponse | null]> {
  const absent = new Set(source.values.keys());
  for await (const stored of client.listAll({ prefix: keyNamed(prefix), read: "linearizable" })) {
    const name = binaryName(stored.key);
    absent.delete(name);
    yield [name, stored];
  }
  for (const name of absent) yield [name, null];
}

/** Its cost does not depend on what else the prefix has, and the token need not cover all of it. */
export async function* readByName(
  client: Reader,
  names: readonly Name[],
  prefix: Name,
): AsyncGenerator<[Name, KeyResponse | null]> {
  const read = createImportReader(client, {
    prefix: Buffer.from(prefix, "latin1"),
    keyCount: names.length,
  });
  for (let at = 0; at < names.length; at += READS_MAX) {
    const part = names.slice(at, at + READS_MAX);
    const found = await read(part.map(keyNamed));
    for (const [index, name] of part.entries()) yield [name, found[index] ?? null];
  }
}

/** Whether a key would be pruned, and written again with the prefix doubled. */
export function doublesPrefix(steps: readonly Step[], { values }: KeySet, prefix: Name): boolean {
  return steps.some(({ action, name }) => action === "delete" && values.has(prefix + name));
}

/**
 * An export of `shop/` or of all keys, imported with `--prefix shop/ --prune`, would replace every
 * key by one in `shop/shop/`.
 */
function refuseDoubledPrefix(steps: readonly Step[], source: KeySet, prefix: Name): void {
  const keepsKey = steps.some(
    ({ name, value, version }) =>
      value !== undefined && version !== null && !name.startsWith(prefix + prefix),
  );
  if (doublesPrefix(steps, source, prefix) && !keepsKey)
    throw new UsageError(
      "keys of the source begin with the prefix already, so --prefix would double it, and --prune would delete the originals. For an export of this prefix, also give it as --strip-prefix. For a folder, import the subfolder of that name",
    );
}
