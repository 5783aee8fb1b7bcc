/** Which proposals a full store still accepts (proposals/store/README.md, "A full store"). */
import { unreachable } from "../../protocol/assert.ts";
import type { AcceptorRequest } from "../../protocol/messages.ts";
import type { Command, Entry } from "../../protocol/types.ts";
import { type Context, MEMBERS_KEY } from "../core/context.ts";
import type { SpacePriority } from "../ports.ts";
import { isClosing } from "./refusals.ts";

/** The lowest priority among these requests. */
export function priorityOfRequests(requests: readonly { readonly entry: Entry }[]): SpacePriority {
  const commands = requests.flatMap(({ entry }) => entry.commands).filter((command) => !changesMembers(command));
  if (commands.length === 0) return "essential";
  return commands.some(addsData) ? "write" : "maintenance";
}

/** Removing a member and draining an epoch are what frees the log, and each takes a bounded number of instances. */
export function priorityOfMessage(ctx: Context, request: AcceptorRequest): SpacePriority {
  if (isClosing(ctx) && request.epoch === ctx.identity.replica?.epoch) return "essential";
  const value = "payload" in request ? request.payload : "value" in request ? request.value : "nop";
  return value !== "nop" && value.entries.some(({ commands }) => commands.some(changesMembers)) ? "essential" : "replication";
}

function changesMembers(command: Command): boolean {
  return command.kind === "checkAndSet" && command.key === MEMBERS_KEY;
}

function addsData(command: Command): boolean {
  switch (command.kind) {
    case "set":
      return command.value !== null;
    case "checkAndSet":
      return command.newValue !== null;
    case "txn":
      return command.commands.some(addsData);
    case "add":
    case "addWithin":
    case "attach":
    case "grantLease":
      return true;
    case "get":
    case "delete":
    case "renewLease":
    case "endLease":
    case "releaseLease":
    case "deleteLeased":
    case "closeBucket":
    case "above":
    case "forget":
      return false;
    default:
      return unreachable(command);
  }
}
