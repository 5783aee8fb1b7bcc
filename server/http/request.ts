/**
 * The request and response as route handlers see them, so that one handler serves both plain and
 * multiplexed requests.
 */
import type { IncomingHttpHeaders } from "node:http";
import type { Timeline } from "../../proposals/timeline.ts";
import type { InstanceId } from "../../protocol/types.ts";
import type { TokenPermissions } from "../access/tokens.ts";
import type { AuditEntry } from "./audit.ts";
import type { ReadBudget } from "./read-budget.ts";

export type RouteRequest = {
  readonly originalUrl: string;
  readonly headers: IncomingHttpHeaders;
  readonly body: unknown;
  /** The permissions of the client's token. The handler checks them for each key. */
  readonly permissions: TokenPermissions;
  /** Shared by the requests that were multiplexed together. */
  readonly budget?: ReadBudget;
  readonly audit?: AuditEntry | undefined;
  /** The handler passes it to the replica, which records in it what the request waits for. */
  readonly timeline: Timeline;
  /** Set by the handler, for the log. */
  instance: InstanceId | null;
};
/** The body is converted to JSON on demand, so that its size can be checked first. */
export type RouteResponse = {
  readonly status: number;
  /** The bytes of the stored data in the body. */
  readonly dataBytes: number;
  /** Whether the request changed nothing and can be repeated. */
  readonly isRead: boolean;
  body(): unknown;
};
