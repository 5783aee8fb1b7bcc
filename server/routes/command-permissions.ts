/** Authorizes proposals and lease operations for tokens that are limited to a prefix. */
import { EpoxyError } from "../../protocol/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Command, Key, LeaseId } from "../../protocol/types.ts";
import { checkPermission, hasPermission, type TokenPermissions } from "../access/tokens.ts";
import type { AppDeps } from "../http/app-deps.ts";

type Deps = Pick<AppDeps, "replica">;

/** Such a token passes every check of this file. */
export function mayWriteAllKeys(permissions: TokenPermissions): boolean {
  return hasPermission(permissions, "write", "");
}

/** @throws EpoxyError forbidden */
export async function checkCommands(deps: Deps, permissions: TokenPermissions, commands: readonly Command[]): Promise<void> {
  const leases = new Set<LeaseId>();
  const checkAll = (list: readonly Command[]): void => {
    for (const command of list) {
      if (command.kind === "txn") {
        for (const { key } of command.checks) checkPermission(permissions, "read", key);
        checkAll(command.commands);
      } else {
        // Commands without a key are internal, so they need permission for all keys.
        checkPermission(permissions, command.kind === "get" ? "read" : "write", "key" in command ? command.key : "");
        if (command.kind === "attach") leases.add(command.lease);
      }
    }
  };
  checkAll(commands);
  for (const lease of leases) await checkLease(deps, permissions, lease);
}

/**
 * As in etcd, using a lease requires write permission for all its keys, as this datacenter knows them. Otherwise a client could delete
 * other keys by revoking it, or attach a key that the lease's owner may not write.
 *
 * @throws EpoxyError forbidden
 */
export async function checkLease({ replica }: Deps, permissions: TokenPermissions, lease: LeaseId): Promise<void> {
  if (mayWriteAllKeys(permissions)) return;
  for await (const keys of keysOf(replica, lease))
    if (!keys.every((key) => hasPermission(permissions, "write", key)))
      throw new EpoxyError("forbidden", "the lease has keys that this token may not write: grant a lease for your own keys");
}

/**
 * Anyone who can read a key sees its lease, and could keep a dead owner's key alive by renewing it. But an owner must not lose its keys
 * because another key was attached to its lease. So renewal requires write permission for one of the keys.
 *
 * @throws EpoxyError forbidden
 */
export async function checkRenewal({ replica }: Deps, permissions: TokenPermissions, lease: LeaseId): Promise<void> {
  if (mayWriteAllKeys(permissions)) return;
  let hasKeys = false;
  for await (const keys of keysOf(replica, lease)) {
    if (keys.some((key) => hasPermission(permissions, "write", key))) return;
    hasKeys ||= keys.length > 0;
  }
  if (hasKeys) throw new EpoxyError("forbidden", "this token may write none of the keys of this lease: grant a lease for your own keys");
}

async function* keysOf(replica: Deps["replica"], lease: LeaseId): AsyncGenerator<readonly Key[]> {
  for (let after: Key | null = null; ; ) {
    const { keys, next }: Awaited<ReturnType<typeof replica.leaseKeys>> = await replica.leaseKeys(lease, after, fixedLimits.listEntriesMax);
    yield keys;
    if (next === null) return;
    after = next;
  }
}
