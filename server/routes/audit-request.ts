/**
 * What a request names, for the audit log. The request may be malformed, or denied before its body
 * is read.
 */
import { fixedLimits } from "../../protocol/limits.ts";
import { MEMBER_NAME } from "../../protocol/parse-member.ts";
import {
  type AuditDetails,
  type AuditedOperation,
  type AuditedRequest,
  actionOf,
} from "../http/audit.ts";
import { ONE_KEY_ROUTE } from "../http/conditions.ts";
import { percentDecode } from "../http/json.ts";
import { describeCommands } from "./audit-commands.ts";
import { parseProposal } from "./commands.ts";
import { keyOfUrl } from "./kv.ts";

/** The id of a lease, a replica or an instance. */
const TARGET = /^([0-9a-f]{32}|\d{1,4}(\.\d{1,16})?)$/;

export function describeRequest(
  request: AuditedRequest,
  operation: AuditedOperation,
  isDenied: boolean,
): AuditDetails {
  const { params, body } = request;
  const target = Object.values(params ?? {}).find((each): each is string =>
    TARGET.test(String(each)),
  );
  const members = operation.route.startsWith("/v1/cluster/") ? membersOf(body) : [];
  return {
    ...keysOf(request, operation, isDenied),
    ...(target !== undefined && { target }),
    ...(members.length > 0 && { members }),
  };
}

function keysOf(
  { originalUrl: url, permissions, body }: AuditedRequest,
  { method, route }: AuditedOperation,
  isDenied: boolean,
): AuditDetails {
  try {
    const action = actionOf(method);
    if (route === ONE_KEY_ROUTE) return { keys: [{ key: keyOfUrl(url), action }] };
    if (isDenied && route === "/v1/proposals") return describeCommands(parseProposal(body));
    // Other routes that write name no key in their query, so it must not put one into the log.
    if (method !== "GET" && route !== "/v1/kv") return {};
    const [, name, encoded = ""] = /[?&](key|prefix)=([^&]*)/.exec(url) ?? [];
    const bytes = percentDecode(encoded.replaceAll("+", " "), "the query");
    // A client that is not authenticated may have sent its token as `key`, as some other APIs
    // expect.
    if (name === undefined || (name === "key" && permissions == null)) return {};
    return name === "key" ? { keys: [{ key: bytes, action }] } : { prefix: bytes };
  } catch {
    // A malformed URL or body names no key.
    return {};
  }
}

/**
 * The names of the datacenters in the body of a membership change, which is one of them or has a
 * list.
 */
function membersOf(body: unknown): string[] {
  const entries: ({ readonly name?: unknown } | null)[] =
    typeof body === "object" ? [body, ...Object.values(body ?? {}).flat()] : [];
  const names = entries
    .map((entry) => entry?.name)
    .filter((name): name is string => typeof name === "string" && MEMBER_NAME.test(name));
  return names.slice(0, fixedLimits.membersMax);
}
