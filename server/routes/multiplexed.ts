/** `POST /v1/joined`: multiplexed requests. Each is handled as if it came alone, and its response is streamed as soon as it is ready. */

import type { IncomingHttpHeaders, OutgoingHttpHeaders } from "node:http";
import type { FastifyInstance, FastifyReply, RouteShorthandOptions } from "fastify";
import { type EpoxyError, ERRORS } from "../../protocol/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Guard } from "../access/guards.ts";
import { checkScope, type Scope, type TokenPermissions } from "../access/tokens.ts";
import type { Admission } from "../http/admission.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { checkCluster } from "../http/cluster-check.ts";
import { checkIgnoredHeaders, ONE_KEY_ROUTE } from "../http/conditions.ts";
import { createErrorMapper, errorBody, retryAfterOf } from "../http/errors.ts";
import { expected, parseQuery, presentValueFromJson } from "../http/json.ts";
import type { RouteRequest, RouteResponse } from "../http/request.ts";
import { CLIENT_CLOSED_REQUEST, type RequestObserver } from "../http/request-end.ts";
import { keyResponseOf, readKey, writeKey } from "./kv.ts";
import { parseList, parseRequest } from "./multiplexed-requests.ts";
import { propose } from "./proposals.ts";
import { readKeys } from "./reads.ts";
import { MultiplexedBody, MultiplexedResponse } from "./schemas/multiplexed.ts";

export const MULTIPLEXED_PATH = "/v1/joined";
/** Advertises in every response how many requests this server accepts in one, so that clients need not probe for support. */
const MULTIPLEX_HEADER = "epoxy-joins";
const MULTIPLEXED_MAX = String(fixedLimits.multiplexedMax);

type Handler = {
  readonly method: string;
  readonly route: string;
  readonly scope: Scope;
  readonly run: (request: RouteRequest) => Promise<RouteResponse>;
};
type Carrier = { readonly headers: IncomingHttpHeaders; readonly permissions: TokenPermissions; readonly isGone: () => boolean };
type MultiplexDeps = { readonly admission: Admission; readonly observers: readonly RequestObserver[] };

export const advertiseMultiplexing: Guard = (_request, reply) => void reply.header(MULTIPLEX_HEADER, MULTIPLEXED_MAX);

export function addMultiplexedRoute(app: FastifyInstance, deps: AppDeps, { admission, observers }: MultiplexDeps): void {
  const handlers = handlersOf(deps, admission);
  const mapError = createErrorMapper(deps);

  /** Handles one request and returns its response line. Never rejects. */
  async function handleOne(json: unknown, at: number, carrier: Carrier): Promise<string> {
    const startMs = deps.clock.monotonicMs();
    let method = "none";
    let route = "none";
    let request: Pick<RouteRequest, "headers" | "instance"> = { headers: carrier.headers, instance: null };
    let response: RouteResponse;
    let wait = "";
    try {
      const { handler, routeRequest } = parseRequest(json, `requests[${at}]`, handlers, carrier);
      ({ method, route } = handler);
      request = routeRequest;
      checkCluster(request.headers, deps.replica);
      checkScope(carrier.permissions, handler.scope);
      checkIgnoredHeaders(method, route, request.headers);
      response = await handler.run(routeRequest);
    } catch (error) {
      const failed = { method, route, instance: request.instance };
      const refusal = mapError(error as EpoxyError, failed);
      request.instance = failed.instance;
      const retryAfter = retryAfterOf(refusal);
      if (retryAfter !== null) wait = `"retryAfter":${retryAfter},`;
      response = { status: ERRORS[refusal.code].status, body: errorBody(refusal.code, refusal.message, refusal.details) };
    }
    const body = JSON.stringify(response.body);
    // A large response would block those behind it, and a read is safe to resend on its own.
    if (body.length > fixedLimits.multiplexedResponseCharsMax && isRead(method, route)) return `{"request":${at},"alone":true}\n`;
    const status = carrier.isGone() ? CLIENT_CLOSED_REQUEST : response.status;
    const ended = { method, route, status, ms: deps.clock.monotonicMs() - startMs, headers: request.headers, instance: request.instance };
    for (const observe of observers) observe(ended);
    return `{"request":${at},"status":${response.status},${wait}"body":${body}}\n`;
  }

  const schema = {
    tags: ["kv"],
    operationId: "multiplex",
    summary: "Multiplex several key requests in one, each with its own response",
    description: `Each line of the response belongs to one request, and is sent as soon as that completes. \`alone\`: the response is too large for a line, so resend this request on its own.`,
    body: MultiplexedBody,
    documented: { response: { 200: MultiplexedResponse } },
  };
  const options: RouteShorthandOptions = {
    // Each of the requests has its own cost and scope.
    config: { scope: "read", checksKeys: true, cost: () => "cheap" },
    schema,
    validatorCompiler: () => () => true,
  };
  app.post(MULTIPLEXED_PATH, options, async (request, reply) => {
    parseQuery(request.originalUrl, []);
    const requests = parseList(request.body);
    const output = openResponse(reply, app.server.listening && deps.isDraining?.() !== true);
    const carrier: Carrier = { headers: request.headers, permissions: request.permissions, isGone: () => reply.raw.destroyed };
    await Promise.all(requests.map((each, at) => handleOne(each, at, carrier).then(output.add)));
    output.end();
  });
}

function isRead(method: string, route: string): boolean {
  return method === "GET" || route === "/v1/reads";
}

function handlersOf(deps: AppDeps, admission: Admission): readonly Handler[] {
  const ok = (body: unknown): RouteResponse => ({ status: 200, body });
  const readOne = async (request: RouteRequest) => {
    const { status, entry, read } = await readKey(deps, admission, request);
    return status === 200 ? ok(keyResponseOf(entry, read)) : { status, body: null };
  };
  const put = (request: RouteRequest) => writeKey(deps, admission, request, writtenValue(request.body));
  return [
    { method: "GET", route: ONE_KEY_ROUTE, scope: "read", run: readOne },
    { method: "PUT", route: ONE_KEY_ROUTE, scope: "write", run: put },
    { method: "DELETE", route: ONE_KEY_ROUTE, scope: "write", run: (request) => writeKey(deps, admission, request, null) },
    { method: "POST", route: "/v1/proposals", scope: "write", run: (request) => propose(deps, admission, request).then(ok) },
    { method: "POST", route: "/v1/reads", scope: "read", run: (request) => readKeys(deps, admission, request).then(ok) },
  ];
}

/** @throws EpoxyError badRequest, tooLarge */
function writtenValue(body: unknown): Buffer {
  if (body === null) throw expected("the body", "the value; to delete the key, use DELETE");
  return presentValueFromJson(body, "the body");
}

/** Lines that are ready in the same tick are coalesced into one write. */
function openResponse(reply: FastifyReply, keepsAlive: boolean) {
  reply.hijack();
  const { raw } = reply;
  raw.writeHead(200, {
    ...(reply.getHeaders() as OutgoingHttpHeaders),
    "content-type": "application/x-ndjson",
    "cache-control": "no-store, no-transform",
    "x-accel-buffering": "no",
    ...(keepsAlive ? {} : { connection: "close" }),
  });
  let lines = "";
  const send = () => {
    if (lines !== "" && !raw.destroyed) raw.write(lines);
    lines = "";
  };
  return {
    add(line: string): void {
      if (lines === "") process.nextTick(send);
      lines += line;
    },
    end(): void {
      raw.end(lines);
      lines = "";
    },
  };
}
