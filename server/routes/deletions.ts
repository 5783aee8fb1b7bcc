/** `GET /v1/deletions`: the deleted keys of a prefix, with their last values. */
import type { FastifyInstance } from "fastify";
import { Type } from "typebox";
import { checkPermission } from "../access/tokens.ts";
import { findDeletions } from "../changes/deletions.ts";
import type { Admission } from "../http/admission.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { booleanOf, checkKey, entryToJson, expected, parseQuery } from "../http/json.ts";
import { dataBytesOf, jsonPayload } from "../http/large-json.ts";
import { timeoutOf } from "../http/request-headers.ts";
import { parsePrefixParameter } from "./pages.ts";
import { LIST_MODES, listModeOf } from "./read-mode.ts";
import { DeletionsResponse } from "./schemas/keys.ts";

export function addDeletionsRoute(app: FastifyInstance, deps: AppDeps, admission: Admission): void {
  const text = Type.Optional(Type.String());
  const schema = {
    tags: ["kv"],
    operationId: "listDeletions",
    summary: "List the deleted keys with a prefix and their last values, the newest first",
    description:
      "Each request searches a part of this datacenter's change stream, so a page may be empty. Repeat the request at the same datacenter with the `cursor` of the response until that is null.",
    querystring: Type.Object({
      prefix: text,
      key: text,
      cursor: text,
      purged: Type.Optional(
        Type.Boolean({
          description:
            "Also lists keys whose tombstones were purged, with version 0. A later page may list such a key again with a superseded value, so use only the first entry of each key.",
        }),
      ),
      read: Type.Optional(
        Type.Union(
          LIST_MODES.map((mode) => Type.Literal(mode)),
          {
            description:
              "The default is local. linearizable: a search for purged keys first waits for every write of these keys that was acknowledged, anywhere, before the request.",
          },
        ),
      ),
    }),
    response: { 200: DeletionsResponse },
  };
  const options = {
    config: { scope: "read", checksKeys: true },
    schema,
    serializerCompiler: () => JSON.stringify,
  } as const;
  app.get("/v1/deletions", options, async ({ originalUrl, permissions, headers }, reply) => {
    const query = parseQuery(originalUrl, ["prefix", "key", "cursor", "purged", "read"]);
    if (query.key !== undefined && query.prefix !== undefined)
      throw expected("query.key", "given without query.prefix");
    const start =
      query.key === undefined
        ? parsePrefixParameter(query.prefix)
        : checkKey(query.key, "query.key");
    checkPermission(permissions, "read", start);
    const isWanted = (key: string) =>
      query.key === undefined ? key.startsWith(start) : key === start;
    const withPurged =
      booleanOf(query.purged, "query.purged") && deps.replica.report().purgesTombstones;
    const read = listModeOf(query.read ?? "local");
    // No version shows that a purged key has changed since, so a lagging stream must catch up.
    if (withPurged && read === "linearizable") {
      const timeoutMs = timeoutOf(headers);
      const input = { prefix: start, after: null, limit: 1, delimiter: "", read, timeoutMs };
      await admission.run(() => deps.replica.list({ ...input, tombstones: true }));
    }
    const { deletions, ...page } = await admission.readPage(() =>
      findDeletions(deps, isWanted, query.cursor || undefined, withPurged),
    );
    const body = () => ({
      deletions: deletions.map(({ atMs, lease, ...state }) => ({
        ...entryToJson({ ...state, lease: lease ?? undefined }),
        atMs,
      })),
      ...page,
      ...(withPurged && { withPurged }),
    });
    return jsonPayload(reply, admission, { body, dataBytes: dataBytesOf(deletions), isRead: true });
  });
}
