/** What a request of Consul's API names, for the audit log. */
import {
  type AuditDetails,
  type AuditedOperation,
  type AuditedRequest,
  actionOf,
} from "../../server/http/audit.ts";
import type { Operation } from "../rules/verbs.ts";
import { parametersOf, restOf } from "./request.ts";

const SESSION_ID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

export function describeRequest(
  { originalUrl, params }: AuditedRequest,
  { method, route }: AuditedOperation,
): AuditDetails {
  const rest = restOf({ params: params ?? {} });
  if (!route.startsWith("/v1/kv")) return SESSION_ID.test(rest) ? { target: rest } : {};
  const parameters = parametersOf({ url: originalUrl });
  const action = actionOf(method);
  const isPrefix =
    (action !== "set" && parameters.has("recurse")) || (action === "get" && parameters.has("keys"));
  return isPrefix ? { prefix: bytesOf(rest) } : { keys: [{ key: bytesOf(rest), action }] };
}

export function describeOperations(operations: readonly Operation[]): AuditDetails {
  return { keys: operations.map(({ key, verb }) => ({ key: bytesOf(key), action: verb })) };
}

function bytesOf(text: string): string {
  return Buffer.from(text).toString("latin1");
}
