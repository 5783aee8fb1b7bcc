/**
 * The OpenAPI document, generated from the routes. A route's schema needs an `operationId`, a tag,
 * a summary and a response with a `title`. The token, the errors and the headers that all routes
 * share are added here.
 */
import { STATUS_CODES } from "node:http";
import type { FastifyDynamicSwaggerOptions } from "@fastify/swagger";
import { Type } from "typebox";
import { ONE_KEY_ROUTE } from "../../http/conditions.ts";
import { ClusterHeaders } from "../schemas/headers.ts";
import { described, ErrorResponse } from "../schemas/primitives.ts";
import { convertSchema, type Schema } from "./components.ts";

declare module "fastify" {
  interface FastifySchema {
    /**
     * Replaces parts of the schema in the OpenAPI document only. Fastify neither validates nor
     * serializes by these.
     */
    documented?: Pick<FastifySchema, "params" | "headers" | "response">;
  }
}

type Response = { readonly headers?: object; readonly title?: string };

const EVERY_RESPONSE = {
  "Cache-Control": Type.String({ description: "No response may be stored." }),
  "Epoxy-Cluster": Type.String({
    description: "The cluster's id. A server that has not joined a cluster omits it.",
  }),
  "Epoxy-Time": Type.Integer({
    description: "The cluster's time in seconds since 1970, if the server knows it.",
  }),
  "Epoxy-Role": Type.String({
    description:
      "`learner` if the datacenter has all data but does not vote, so that it refuses writes. Others omit it.",
  }),
  "Epoxy-Joins": Type.Integer({
    description: "How many requests the server accepts in one multiplexed request.",
  }),
};
const RETRY_AFTER = {
  "Retry-After": Type.Integer({
    description: "With 429 and 503: the seconds to wait before a retry.",
  }),
};
const CHALLENGE = { "WWW-Authenticate": Type.String({ description: "With 401: Bearer." }) };
const ERROR = { "application/json": ErrorResponse };
const ERROR_RESPONSES = {
  "4xx": described("The request was refused, and was not executed", ERROR, {
    ...RETRY_AFTER,
    ...CHALLENGE,
  }),
  "5xx": described(
    "503 and 507: the request was not executed. Otherwise its outcome is unknown",
    ERROR,
    RETRY_AFTER,
  ),
};

export const openApiOptions: FastifyDynamicSwaggerOptions = {
  openapi: {
    info: {
      title: "Epoxy",
      description: "Geo-distributed, strongly consistent key-value store",
      version: "1",
      license: { name: "Apache-2.0", url: "https://www.apache.org/licenses/LICENSE-2.0" },
    },
    servers: [{ url: "/", description: "The datacenter that serves this document" }],
    tags: [
      { name: "kv", description: "Keys, transactions and watches" },
      { name: "leases", description: "Leases, whose keys are deleted when they expire" },
      { name: "cluster", description: "Membership, formats and backups" },
      { name: "instances", description: "Entries of the replicated log" },
      { name: "health", description: "Probes and metrics" },
    ],
    components: {
      securitySchemes: {
        token: {
          type: "http",
          scheme: "bearer",
          description: "Required if the server has tokens.",
        },
      },
    },
  },
  transform({ schema: { documented, ...own } = {}, url, route }) {
    const schema = { headers: ClusterHeaders, ...own, ...documented };
    const responses = Object.entries<Response>({
      ...(schema.response as object),
      ...ERROR_RESPONSES,
    });
    return {
      url: url === ONE_KEY_ROUTE ? url.replace("*", ":key") : url,
      schema: {
        ...schema,
        security: route.config?.scope === undefined ? [] : [{ token: [] }, {}],
        response: Object.fromEntries(
          responses.map(([status, response]) => [status, completeResponse(status, response)]),
        ),
      },
    };
  },
  transformObject(given) {
    if (!("openapiObject" in given)) return given.swaggerObject;
    const { paths, components, ...head } = given.openapiObject;
    const schemas: Record<string, Schema> = {};
    const converted = JSON.parse(JSON.stringify(paths), (key, value) =>
      key === "schema" ? convertSchema(value, schemas) : value,
    );
    return { ...head, paths: converted, components: { ...components, schemas: schemas as never } };
  },
};

/** @param response the result of `described`, or the schema of a JSON body */
function completeResponse(status: string, response: Response): object {
  const full: Response =
    response.title === undefined
      ? response
      : described(STATUS_CODES[status] ?? status, { "application/json": response });
  return {
    ...full,
    headers: { ...full.headers, ...(status === "503" && RETRY_AFTER), ...EVERY_RESPONSE },
  };
}
