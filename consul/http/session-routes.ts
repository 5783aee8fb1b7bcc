/** `/v1/session/`. */
import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";
import { prefixesOf } from "../../server/access/tokens.ts";
import type { ReadMode } from "../cluster/epoxy.ts";
import { listWhole } from "../cluster/lists.ts";
import type { Range } from "../cluster/subscriptions.ts";
import { parseSession } from "../rules/bodies.ts";
import { sessionIdOf } from "../rules/fields.ts";
import { keyIndex, sessionsIndex } from "../rules/indexes.ts";
import { SESSIONS, type Session, type Stored, sessionOf } from "../rules/records.ts";
import { Refusal } from "../rules/refusal.ts";
import { checkSessionAccess, coversSession } from "./access.ts";
import { bodyOf, encodeJson, type RouteDeps, restOf, sendJson, serveQuery } from "./request.ts";

const ALL: Range = { name: SESSIONS, isPrefix: true };

export function addSessionRoutes(app: FastifyInstance, deps: RouteDeps): void {
  const { epoxy, sessions, node } = deps;
  const read = { config: { scope: "read" } } as const;
  const write = { config: { scope: "write" } } as const;
  const findOwn = async (request: FastifyRequest): Promise<Stored | null> => {
    const record = await sessions.find(idOf(request));
    if (record === null || sessionOf(record) === null) return null;
    checkSessionAccess(request.permissions, record);
    return record;
  };
  app.put("/v1/session/create", write, async (request, reply) => {
    const wanted = parseSession(bodyOf(request), {
      node,
      prefixes: prefixesOf(request.permissions, "write"),
    });
    const id = await sessions.create(wanted);
    request.audit?.note({ target: id });
    return sendJson(reply, { ID: id });
  });
  app.put("/v1/session/renew/*", write, async (request, reply) => {
    const record = await findOwn(request);
    if (record === null || !(await sessions.renew(record)))
      throw new Refusal(404, `Session id '${idOf(request)}' not found`);
    return sendJson(reply, [entryOf(await epoxy.tokenBase(), record)]);
  });
  app.put("/v1/session/destroy/*", write, async (request, reply) => {
    const record = await findOwn(request);
    if (record !== null) await sessions.destroy(record);
    return sendJson(reply, true);
  });
  app.get("/v1/session/info/*", read, (request, reply) =>
    list(deps, reply, { name: SESSIONS + idOf(request), isPrefix: false }, null),
  );
  app.get("/v1/session/list", read, (_request, reply) => list(deps, reply, ALL, null));
  app.get("/v1/session/node/*", read, (request, reply) => list(deps, reply, ALL, restOf(request)));
}

function idOf(request: FastifyRequest): string {
  const id = sessionIdOf(restOf(request));
  if (id === null) throw new Refusal(400, "Missing session");
  return id;
}

/** Responds with the sessions in the range that the caller may see. */
function list(
  deps: RouteDeps,
  reply: FastifyReply,
  range: Range,
  node: string | null,
): Promise<FastifyReply> {
  const { epoxy, changes } = deps;
  const { permissions } = reply.request;
  const isShown = (record: Stored) => {
    const session = sessionOf(record);
    return (
      session !== null &&
      coversSession(permissions, "read", session) &&
      (node === null || node === session.node)
    );
  };
  const read = async (mode: ReadMode) => {
    const timeoutMs = changes.readTimeoutMs();
    const tokenBase = await epoxy.tokenBase(timeoutMs);
    const records = range.isPrefix
      ? (await listWhole(epoxy, SESSIONS, { read: mode, entries: "values", timeoutMs })).entries
      : await epoxy.read([range.name], mode, timeoutMs);
    const shown = records.filter(isShown);
    const index = range.isPrefix
      ? sessionsIndex(shown)
      : keyIndex(tokenBase, records[0]?.version ?? 0);
    return { index, body: encodeJson(shown.map((record) => entryOf(tokenBase, record))) };
  };
  return serveQuery(deps, reply, {
    ranges: [range],
    variant: JSON.stringify([node, permissions]),
    read,
  });
}

function entryOf(tokenBase: number, record: Stored): object {
  const { name, node, delayMs, behavior, ttl, checks } = sessionOf(record) as Session;
  const index = keyIndex(tokenBase, record.version);
  return {
    ID: record.key.slice(SESSIONS.length),
    Name: name,
    Node: node,
    LockDelay: Math.round(delayMs * 1e6),
    Behavior: behavior,
    TTL: ttl,
    NodeChecks: checks,
    ServiceChecks: null,
    CreateIndex: index,
    ModifyIndex: index,
  };
}
