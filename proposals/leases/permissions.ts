/**
 * Refuses lease commands that a datacenter's store would not execute. Once committed, such an
 * instance blocks every instance that depends on it there, and the next change of epoch, so it must
 * not be proposed.
 */
import { EpoxyError } from "../../protocol/errors.ts";
import type { Command } from "../../protocol/types.ts";
import type { Ports } from "../ports.ts";

type Dependencies = Pick<Ports, "store" | "permissions">;

/** @throws EpoxyError notReady if the store of this datacenter may not hold leases */
export function assertStoresLeases(permissions: Ports["permissions"]): void {
  const problem = permissions?.ownLeaseProblem() ?? null;
  if (problem !== null) throw refusal(problem);
}

/** @param commands at least one of them uses a lease. @throws EpoxyError notReady */
export async function refuseUnstorableLeases(
  { store, permissions }: Dependencies,
  commands: readonly Command[],
  timeoutMs: number,
): Promise<void> {
  if (permissions === undefined) return;
  assertStoresLeases(permissions);
  const problem = await permissions.peerLeaseProblem(timeoutMs);
  if (problem !== null && !(await maintainsExistingLeases(store, commands))) throw refusal(problem);
}

/**
 * The peer is already blocked on an existing lease. Refusing to renew or revoke it would only hurt
 * its holder, or keep its keys forever.
 */
async function maintainsExistingLeases(
  store: Ports["store"],
  commands: readonly Command[],
): Promise<boolean> {
  const others = commands.filter(({ kind }) => kind !== "deleteLeased");
  if (others.length === 0) return true;
  const leases = others.flatMap((command) =>
    command.kind === "renewLease" || command.kind === "endLease" || command.kind === "releaseLease"
      ? [command.lease]
      : [],
  );
  // Renewals of several clients share a proposal, so one expired lease must not fail the others.
  return (
    leases.length === others.length &&
    (await store.read("lease", leases)).some((lease) => lease !== null)
  );
}

/** `reason` lets clients tell this from a transient outage: it lasts until an operator acts. */
function refusal(problem: string): EpoxyError {
  return new EpoxyError("notReady", `${problem} Nothing was proposed.`, {
    reason: "redisPermissions",
  });
}
