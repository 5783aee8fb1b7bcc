/**
 * Decides which requests are audited, and builds their lines (docs/operating/audit.md). A line has
 * only parsed fields: a URL, a header or an error message may hold a value or a token.
 */
import { hash } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import { isIP } from "node:net";
import type { FastifyInstance } from "fastify";
import { EpoxyError } from "../../protocol/errors.ts";
import { instanceName } from "../../protocol/ids.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { InstanceId, Key } from "../../protocol/types.ts";
import type { TokenPermissions } from "../access/tokens.ts";
import { AUDIT_STALLED, type AuditLog } from "../telemetry/audit-log.ts";
import { routeOf } from "./errors.ts";
import { type JsonBytes, keyToJson } from "./json.ts";
import { inNamespace } from "./request-headers.ts";

const FORWARDED_MAX = 8;
const SAFE_METHODS: ReadonlySet<string> = new Set(["GET", "HEAD", "OPTIONS"]);
/**
 * Control characters, line breaks, and the bidirectional controls that reorder text. They could
 * disguise what a terminal shows.
 */
const UNPRINTABLE = /[\p{Cc}\p{Zl}\p{Zp}\u202a-\u202e\u2066-\u2069]/u;

type Outcome = "ok" | "partial" | "failed" | "denied" | "refused" | "unknown";
/** Keys and prefixes have one character per byte. */
export type AuditedKey = {
  readonly key: string;
  readonly action: string;
  readonly lease?: string | undefined;
  readonly version?: number | undefined;
  readonly failed?: true | undefined;
};
export type AuditDetails = {
  readonly keys?: readonly AuditedKey[];
  readonly prefix?: string;
  /** The lease, session, replica or instance that the request is about. */
  readonly target?: string;
  readonly members?: readonly string[];
  /** Overrides the outcome that the status implies. */
  readonly outcome?: Outcome;
  readonly error?: string;
  /** The instance of the first attempt with this idempotency key. */
  readonly first?: InstanceId;
  /** A read is logged only if it is denied. */
  readonly isRead?: boolean;
};
export type AuditedRequest = {
  readonly originalUrl: string;
  readonly headers: IncomingHttpHeaders;
  readonly params?: unknown;
  readonly body?: unknown;
  readonly permissions?: TokenPermissions | null;
  readonly instance?: InstanceId | null;
};
export type AuditedOperation = {
  readonly method: string;
  readonly route: string;
  readonly isRead: boolean;
};

/** The pending line of one request. */
export type AuditEntry = {
  note(details: AuditDetails): void;
  /**
   * Call it before the request has any effect.
   * @throws EpoxyError notReady if it needs a line, and the log is stalled
   */
  admit(): void;
  /** Writes the line, at most once. @returns what the response must wait for, if anything */
  end(status: number): Promise<void> | undefined;
  /** Begins the entry of a request that is multiplexed in this one. */
  child(request: AuditedRequest, operation: AuditedOperation): AuditEntry;
};
export type Audit = {
  readonly log: AuditLog;
  /** The details that are known even if the handler has not run. It must not throw. */
  readonly describe: (
    request: AuditedRequest,
    operation: AuditedOperation,
    isDenied: boolean,
  ) => AuditDetails;
};

declare module "fastify" {
  interface FastifyRequest {
    /**
     * Absent while the audit log is off, so that `audit?.note(…)` does not even compute its
     * argument.
     */
    audit?: AuditEntry | undefined;
  }
  interface FastifyContextConfig {
    /** The route changes nothing, although its method is not GET. */
    isRead?: true;
    /** Only the body shows whether a request writes, so the route itself calls `admit`. */
    mayBeRead?: true;
    /**
     * The line of a denial needs the keys in the body. So while the log is on, the route itself
     * checks the scope of a known token.
     */
    auditsBody?: true;
  }
}

/** What a request with this method does to the key that it names. */
export function actionOf(method: string): string {
  return { PUT: "set", DELETE: "delete" }[method] ?? "get";
}

/**
 * Routes are audited by their method and scope, so a new one need not opt in. Call it before any
 * hook that may refuse a request.
 */
export function addAudit(app: FastifyInstance, audit: Audit): void {
  app.decorateRequest("audit");
  app.addHook("onRequest", (request, _reply, done) => {
    const { method, headers, socket, routeOptions } = request;
    const { scope = "read", isRead = SAFE_METHODS.has(method) } = routeOptions.config;
    const route = routeOf(routeOptions);
    // A closed socket has no address, so it is read now.
    const client = { address: socket.remoteAddress ?? null, forwardedFor: forwardedFor(headers) };
    const operation = {
      method,
      route: route ?? "none",
      isRead: route === undefined || (isRead && scope === "read"),
    };
    request.audit = beginEntry(audit, client, request, operation);
    done();
  });
  app.addHook("preHandler", (request, _reply, done) => {
    if (request.routeOptions.config.mayBeRead !== true) request.audit?.admit();
    done();
  });
  // Unlike `onResponse`, this hook runs before the response is sent, and also if the client has
  // disconnected.
  app.addHook("onSend", (request, reply, payload, done) => {
    const written = request.audit?.end(reply.statusCode);
    if (written === undefined) done(null, payload);
    else written.then(() => done(null, payload)).catch(done);
  });
}

function beginEntry(
  audit: Audit,
  client: { readonly address: string | null },
  request: AuditedRequest,
  operation: AuditedOperation,
): AuditEntry {
  const noted: AuditDetails = { isRead: operation.isRead };
  let isEnded = false;
  let written: Promise<void> | undefined;
  return {
    note: (details) => void Object.assign(noted, details),
    child: (inner, innerOperation) => beginEntry(audit, client, inner, innerOperation),
    admit() {
      if (noted.isRead || audit.log.isStalled?.() !== true) return;
      Object.assign(noted, { outcome: "refused" });
      throw new EpoxyError("notReady", `${AUDIT_STALLED}; nothing was proposed`);
    },
    end(status) {
      const isDenied = outcomeOf(status) === "denied";
      if (isEnded || (noted.isRead && !isDenied)) return written;
      isEnded = true;
      const { headers, permissions, instance = null } = request;
      const details = { ...audit.describe(request, operation, isDenied), ...noted };
      const {
        keys = [],
        prefix,
        target,
        members,
        outcome = outcomeOf(status),
        error,
        first = instance,
      } = details;
      const hadNoEffect = outcome === "denied" || outcome === "refused";
      // Some guards run before the check of the token, so anyone can also cause a refusal.
      if (hadNoEffect && permissions == null && audit.log.omitsAnonymous?.(client.address))
        return undefined;
      const idempotencyKey = headers["idempotency-key"]?.toString();
      const fields = {
        tokenName: permissions?.[0]?.name ?? null,
        // The gateway verifies no JWT, and puts the subject that a server reports into each entry.
        subject: (permissions?.jwt ?? permissions?.[0])?.subject,
        ...client,
        operation: `${operation.method} ${operation.route}`,
        outcome,
        status,
        error,
        target,
        members,
        instance: first === null ? undefined : instanceName(first),
        replayed: first !== instance || undefined,
        idempotencyHash:
          idempotencyKey &&
          hash("sha256", inNamespace(idempotencyKey, permissions ?? [])).slice(0, 16),
        prefix: prefix && printable(prefix),
        keys: keys.map((each) => ({ ...each, key: printable(each.key) })),
      };
      written = audit.log(fields, hadNoEffect);
      return written;
    },
  };
}

function outcomeOf(status: number): Outcome {
  if (status < 400) return "ok";
  if (status === 401 || status === 403) return "denied";
  return status === 500 || status === 504 ? "unknown" : "refused";
}

function printable(bytes: string): JsonBytes {
  // Only a refused request has a longer key.
  const key = bytes.slice(0, fixedLimits.keyBytesMax) as Key;
  const json = keyToJson(key);
  return typeof json === "string" && UNPRINTABLE.test(json)
    ? { base64: Buffer.from(key, "latin1").toString("base64") }
    : json;
}

/**
 * Proxies append to the header, so its last entries are kept. One that is no IP address becomes
 * null, which keeps the positions.
 */
function forwardedFor(headers: IncomingHttpHeaders): (string | null)[] | undefined {
  const entries = headers["x-forwarded-for"]?.toString().split(",").slice(-FORWARDED_MAX);
  return entries?.map((entry) => {
    const address = entry.trim().replace(/^\[(.*)\](?::\d+)?$|^([\d.]+):\d+$/, "$1$2");
    // The zone of an IPv6 address may be any text.
    return isIP(address) === 0 ? null : address.replace(/%.*/, "");
  });
}
