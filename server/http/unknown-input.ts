/**
 * Refuses the query parameters and bodies that a route would ignore. A caller may mean one as a
 * guard, such as `dryRun=true`, and the request would take effect all the same.
 */
import type { FastifyInstance, preValidationHookHandler } from "fastify";
import type { TObject } from "typebox";
import { EpoxyError } from "../../protocol/errors.ts";
import type { Guard } from "../access/guards.ts";
import { parseQuery } from "./json.ts";

declare module "fastify" {
  interface FastifyContextConfig {
    /** The query parameters in the route's schema. Only the routes of `/v1` have this field. */
    parameters?: readonly string[];
  }
}

/**
 * Holds each route of `/v1` to its schema, so it must precede the routes. Other paths are left
 * alone, because some probes add a parameter to bypass caches.
 */
export function refuseUnknownInput(app: FastifyInstance): Guard {
  app.addHook("onRoute", (route) => {
    if (!route.url.startsWith("/v1/")) return;
    const { querystring, body } = route.schema ?? {};
    const parameters = Object.keys((querystring as TObject | undefined)?.properties ?? {});
    route.config = { ...route.config, parameters };
    // Fastify reads no body of these two methods.
    if (body === undefined && route.method !== "GET" && route.method !== "HEAD")
      route.preValidation = [refuseBody, route.preValidation ?? []].flat();
  });
  return ({ originalUrl }, _reply, { parameters }) => {
    if (parameters !== undefined) parseQuery(originalUrl, parameters);
  };
}

const refuseBody: preValidationHookHandler = ({ body }, _reply, done) => {
  checkNoBody(body);
  done();
};

/**
 * Accepts `{}`, since some libraries send JSON with every request.
 *
 * @param body JSON, or the bytes that were sent to a key's route
 * @throws EpoxyError badRequest
 */
export function checkNoBody(body: unknown): void {
  const isEmpty = Buffer.isBuffer(body)
    ? ["", "{}"].includes(body.toString("latin1"))
    : body == null || body === "" || (typeof body === "object" && Object.keys(body).length === 0);
  if (isEmpty) return;
  throw new EpoxyError(
    "badRequest",
    "this request takes no body, so nothing was done: send it without one",
    { where: "the body" },
  );
}
