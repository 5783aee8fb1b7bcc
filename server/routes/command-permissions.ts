/** Authorizes proposals and lease operations for tokens that are limited to a prefix. */
import { unreachable } from "../../protocol/assert.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Command, Key, KeyState, LeaseId } from "../../protocol/types.ts";
import {
  checkPermission,
  hasPermission,
  prefixesOf,
  type Scope,
  type TokenPermissions,
} from "../access/tokens.ts";
import type { AppDeps } from "../http/app-deps.ts";

type Deps = Pick<AppDeps, "replica">;
type Attach = Extract<Command, { kind: "attach" }>;

const READ_TIMEOUT_MS = 5_000;

/** Such a token passes every check of this file. */
export function mayWriteAllKeys(permissions: TokenPermissions): boolean {
  return hasPermission(permissions, "write", "");
}

/** @throws EpoxyError forbidden */
export async function checkCommands(
  deps: Deps,
  permissions: TokenPermissions,
  commands: readonly Command[],
): Promise<void> {
  const attaches: Attach[] = [];
  const checkAll = (list: readonly Command[]): void => {
    for (const command of list) {
      if (command.kind === "txn") {
        for (const { key } of command.checks) checkPermission(permissions, "read", key);
        checkAll(command.commands);
      } else {
        checkCommand(permissions, command);
        if (command.kind === "attach") attaches.push(command);
      }
    }
  };
  checkAll(commands);
  for (const lease of new Set(attaches.map((attach) => attach.lease))) {
    if (!(await hasKeyOutside(deps, lease, prefixesOf(permissions, "write")))) continue;
    for (const attach of attaches)
      if (attach.lease === lease && !(await addsNoKey(deps, attach)))
        throw forbiddenLease("write", lease);
  }
}

function checkCommand(
  permissions: TokenPermissions,
  command: Exclude<Command, { kind: "txn" }>,
): void {
  switch (command.kind) {
    case "get":
      return checkPermission(permissions, "read", command.key);
    case "set":
    case "checkAndSet":
    case "delete":
    case "add":
    case "addWithin":
    case "attach":
    case "deleteLeased":
    case "forget":
      return checkPermission(permissions, "write", command.key);
    // Commands without a key are internal, so they need permission for all keys.
    case "closeBucket":
    case "above":
    case "grantLease":
    case "renewLease":
    case "endLease":
    case "releaseLease":
      return checkPermission(permissions, "write", "");
    default:
      return unreachable(command);
  }
}

/**
 * Whether the command only rewrites a key that has this lease already. It also adds no key if it
 * expects an outdated version: that is an update which lost a race, and its client needs the failed
 * condition to retry.
 */
async function addsNoKey({ replica }: Deps, { key, lease, expect }: Attach): Promise<boolean> {
  const holdsFor = (state: KeyState) =>
    state.lease === lease ||
    (expect?.kind === "version" && expect.version > 0 && expect.version < state.version);
  // The client may have read a state that this replica has not executed yet.
  return (
    holdsFor(await replica.read(key, "local", READ_TIMEOUT_MS)) ||
    holdsFor(await replica.read(key, "linearizable", READ_TIMEOUT_MS))
  );
}

/**
 * As in etcd, using a lease requires permission for all its keys, as this datacenter knows them.
 * Otherwise a client could list other keys, delete them by revoking it, or attach a key that the
 * lease's owner may not write.
 *
 * @throws EpoxyError forbidden
 */
export async function checkLease(
  deps: Deps,
  permissions: TokenPermissions,
  scope: Scope,
  lease: LeaseId,
): Promise<void> {
  if (
    !hasPermission(permissions, scope, "") &&
    (await hasKeyOutside(deps, lease, prefixesOf(permissions, scope)))
  )
    throw forbiddenLease(scope, lease);
}

function forbiddenLease(scope: Scope, lease: LeaseId): EpoxyError {
  return new EpoxyError(
    "forbidden",
    `the lease has keys that this token may not ${scope}: grant a lease for your own keys`,
    { lease },
  );
}

/**
 * Anyone who can read a key sees its lease, and could keep a dead owner's key alive by renewing it.
 * But an owner must not lose its keys because another key was attached to its lease. So renewal
 * requires write permission for one of the keys.
 *
 * @throws EpoxyError forbidden
 */
export async function checkRenewal(
  deps: Deps,
  permissions: TokenPermissions,
  lease: LeaseId,
): Promise<void> {
  if (mayWriteAllKeys(permissions)) return;
  const first = await nextKey(deps, lease, null);
  if (first === undefined || hasPermission(permissions, "write", first)) return;
  for (const prefix of prefixesOf(permissions, "write"))
    if ((await nextKey(deps, lease, lastKeyBefore(prefix)))?.startsWith(prefix)) return;
  throw new EpoxyError(
    "forbidden",
    "this token may write none of the keys of this lease: grant a lease for your own keys",
  );
}

/**
 * Skips the range of each prefix, so it reads at most one key more than there are prefixes, however
 * many keys the lease has.
 */
async function hasKeyOutside(
  deps: Deps,
  lease: LeaseId,
  prefixes: readonly string[],
): Promise<boolean> {
  for (let after: Key | null = null; ; ) {
    const key: Key | undefined = await nextKey(deps, lease, after);
    if (key === undefined) return false;
    const prefix = prefixes.find((each) => key.startsWith(each));
    if (prefix === undefined) return true;
    after = lastKeyOf(prefix);
  }
}

async function nextKey(
  { replica }: Deps,
  lease: LeaseId,
  after: Key | null,
): Promise<Key | undefined> {
  return (await replica.leaseKeys(lease, after, 1)).keys[0];
}

/** The greatest possible key with this prefix. */
function lastKeyOf(prefix: string): Key {
  return prefix.padEnd(fixedLimits.keyBytesMax, "\xff") as Key;
}

/** The greatest possible key below a prefix that is not empty. */
function lastKeyBefore(prefix: string): Key {
  const head = prefix.slice(0, -1);
  const last = prefix.charCodeAt(prefix.length - 1);
  return last === 0 ? (head as Key) : lastKeyOf(head + String.fromCharCode(last - 1));
}
