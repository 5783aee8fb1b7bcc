/** Reports the end of every request. Fastify's `onResponse` hook is not called when the client disconnects first. */

import type { IncomingHttpHeaders } from "node:http";
import type { InstanceId } from "../../protocol/types.ts";
import type { Guard } from "../access/guards.ts";
import { routeOf } from "./errors.ts";

/** The status that nginx logs when a client disconnects before the response. */
export const CLIENT_CLOSED_REQUEST = 499;

export type EndedRequest = {
  readonly method: string;
  readonly route: string;
  readonly status: number;
  readonly ms: number;
  readonly headers: IncomingHttpHeaders;
  readonly instance: InstanceId | null;
};
export type RequestObserver = (ended: EndedRequest) => void;

/**
 * @param observers each is called once per request
 * @returns the guard that watches for the end. A response emits `close` once, whether it was sent or the client disconnected
 */
export function reportRequestEnds(observers: readonly RequestObserver[]): Guard {
  return (request, reply, matched) => {
    const { raw } = reply;
    raw.on("close", () => {
      const { method, headers, instance } = request;
      const status = raw.headersSent || raw.statusCode >= 400 ? raw.statusCode : CLIENT_CLOSED_REQUEST;
      const ended = { method, route: routeOf(matched) ?? "none", status, ms: reply.elapsedTime, headers, instance };
      for (const observe of observers) observe(ended);
    });
  };
}
