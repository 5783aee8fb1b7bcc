/** Which proposals a full store still accepts (store/README.md, "A full store"). */

import { unreachable } from "../../protocol/assert.ts";
import { BARRIER_RENEWALS } from "../../protocol/leases.ts";
import type { AcceptorRequest } from "../../protocol/messages.ts";
import type { Command, Entry } from "../../protocol/types.ts";
import { type Context, MEMBERS_KEY } from "../core/context.ts";
import { lagBehind } from "../core/lag.ts";
import { hasStatus } from "../core/status.ts";
import type { SpacePriority } from "../ports.ts";

const ASCENDING: readonly SpacePriority[] = [
  "write",
  "maintenance",
  "renewal",
  "replication",
  "essential",
];

/** The lowest priority among these requests. */
export function priorityOfRequests(requests: readonly { readonly entry: Entry }[]): SpacePriority {
  return lowestOf(requests.flatMap(({ entry }) => entry.commands));
}

/**
 * Removing a member and draining an epoch are what frees the log, and each takes a bounded number
 * of instances.
 */
export function priorityOfMessage(ctx: Context, request: AcceptorRequest): SpacePriority {
  if (hasStatus(ctx, "frozen") && request.epoch === ctx.identity.replica?.epoch) return "essential";
  const value = "payload" in request ? request.payload : "value" in request ? request.value : "nop";
  if (value === "nop") return "replication";
  const commands = value.entries.flatMap((entry) => entry.commands);
  if (commands.some(changesMembers)) return "essential";
  // Expiry and purges free nothing at a replica that lags too far to execute them.
  return lowestOf(commands) === "essential" && lagBehind(ctx) <= ctx.limits.essentialBacklogMax
    ? "essential"
    : "replication";
}

/**
 * A recovery begins with a record of its ballot, also for an instance that the store has refused
 * (TRUNCATION 8a).
 */
export function priorityOfRecovery(ctx: Context): SpacePriority {
  return hasStatus(ctx, "frozen") ? "essential" : "replication";
}

function changesMembers(command: Command): boolean {
  return command.kind === "checkAndSet" && command.key === MEMBERS_KEY;
}

function lowestOf(commands: readonly Command[]): SpacePriority {
  const priorities = new Set(commands.map(priorityOf));
  return ASCENDING.find((priority) => priorities.has(priority)) ?? "maintenance";
}

/**
 * A client's delete or read stores an idempotency record, so clients can use up any room that they
 * are given. Expiry and purges need no limit, because their number is bounded by what they delete.
 * Renewals come between the two, or deletes would make held leases expire.
 */
function priorityOf(command: Command): SpacePriority {
  if (changesMembers(command)) return "essential";
  switch (command.kind) {
    case "set":
      return command.value === null ? "maintenance" : "write";
    case "checkAndSet":
      return command.newValue === null ? "maintenance" : "write";
    case "txn":
      return lowestOf(command.commands) === "write" ? "write" : "maintenance";
    case "add":
    case "addWithin":
    case "attach":
    case "grantLease":
      return "write";
    case "get":
    case "delete":
    case "releaseLease":
      return "maintenance";
    case "renewLease":
      return "renewal";
    case "endLease":
      // A revocation and its barrier come from a client.
      return command.renewals === null || command.renewals === BARRIER_RENEWALS
        ? "maintenance"
        : "essential";
    case "deleteLeased":
    case "closeBucket":
    case "above":
    case "forget":
      return "essential";
    default:
      return unreachable(command);
  }
}
