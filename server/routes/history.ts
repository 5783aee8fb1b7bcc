/**
 * `GET /v1/history`: the versions of a key. The key is a parameter, because every path below
 * `/v1/kv/` names a key.
 */

import type { FastifyInstance } from "fastify";
import { Type } from "typebox";
import { checkPermission } from "../access/tokens.ts";
import { findVersions, type Version } from "../changes/history.ts";
import { previewOf } from "../console/value-preview.ts";
import type { Admission } from "../http/admission.ts";
import type { AppDeps } from "../http/app-deps.ts";
import {
  booleanOf,
  checkKey,
  expected,
  parseQuery,
  positiveOf,
  valueToJson,
} from "../http/json.ts";
import { dataBytesOf, jsonPayload } from "../http/large-json.ts";
import { timeoutOf } from "../http/request-headers.ts";
import { costOf, LIST_MODES } from "./read-mode.ts";
import { TimeoutHeaders } from "./schemas/headers.ts";
import { HistoryResponse } from "./schemas/history.ts";
import { oneOfTexts } from "./schemas/primitives.ts";

const VERSIONS = { default: 20, max: 100 };

const schema = {
  tags: ["kv"],
  operationId: "listVersions",
  summary: "List the versions of a key, the newest first",
  description:
    "Each request searches a part of this datacenter's change stream, so a page may be empty. Repeat the request at the same datacenter with the `cursor` of the response until that is null.",
  headers: TimeoutHeaders,
  querystring: Type.Object({
    key: Type.String(),
    version: Type.Optional(
      Type.Integer({ minimum: 1, description: "Search only for this version." }),
    ),
    limit: Type.Optional(
      Type.Integer({
        minimum: 1,
        description: `The default is ${VERSIONS.default}. A page has at most ${VERSIONS.max} versions.`,
      }),
    ),
    preview: Type.Optional(
      Type.Boolean({ description: "Return at most 512 bytes of each value." }),
    ),
    read: Type.Optional(oneOfTexts(LIST_MODES)),
    cursor: Type.Optional(Type.String()),
  }),
  response: { 200: HistoryResponse },
};

export function addHistoryRoute(app: FastifyInstance, deps: AppDeps, admission: Admission): void {
  const options = {
    config: { scope: "read", checksKeys: true },
    schema,
    serializerCompiler: () => JSON.stringify,
  } as const;
  app.get("/v1/history", options, async ({ originalUrl, headers, permissions }, reply) => {
    const query = parseQuery(originalUrl, ["key", "version", "limit", "preview", "read", "cursor"]);
    const key = checkKey(query.key ?? "", "query.key");
    checkPermission(permissions, "read", key);
    const version =
      query.version === undefined ? undefined : positiveOf(query.version, "query.version");
    const limit =
      query.limit === undefined
        ? VERSIONS.default
        : Math.min(positiveOf(query.limit, "query.limit"), VERSIONS.max);
    const mode = LIST_MODES.find((known) => known === (query.read ?? "linearizable"));
    if (mode === undefined) throw expected("query.read", LIST_MODES.join(" or "));
    const isPreview = booleanOf(query.preview, "query.preview");
    const timeoutMs = timeoutOf(headers);
    const cursor = query.cursor || undefined;
    // The change stream may have the last copy of a lost key, so a marked replica serves it. It
    // reads no record, which may be lost (INTEGRITY 5).
    const isSalvage =
      mode === "local" && deps.replica.report().problemCodes.includes("recordsLost");
    if (!isSalvage) deps.replica.assertPermits("readStore");
    // A linearizable read waits until this datacenter has executed every acknowledged write of the
    // key.
    const read = () => deps.replica.read(key, mode, timeoutMs);
    const current =
      cursor === undefined && !isSalvage
        ? await admission.run(read, { cost: costOf(mode) })
        : undefined;
    const page = await admission.readPage(() =>
      findVersions(deps, { key, limit, version, cursor, current }),
    );
    const toJson = (each: Version) => ({
      ...each,
      ...(isPreview
        ? previewOf(each)
        : { value: valueToJson(each.value), valueBytes: each.value?.length ?? null }),
    });
    const body = () => ({
      ...page,
      versions: page.versions.map(toJson),
      earlier: page.earlier && toJson(page.earlier),
    });
    const versions = page.earlier == null ? page.versions : [...page.versions, page.earlier];
    const dataBytes = dataBytesOf(versions, !isPreview);
    return jsonPayload(reply, admission, { body, dataBytes, isRead: true });
  });
}
