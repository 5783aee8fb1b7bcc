/** Logs requests that took long, each with its instance and trace. */
import type { FastifyInstance } from "fastify";
import { about } from "../../proposals/core/log-subject.ts";
import type { InstanceId } from "../../protocol/types.ts";
import { traceOf } from "../telemetry/trace.ts";
import type { AppDeps } from "./app-deps.ts";
import type { RequestObserver } from "./request-end.ts";

const LINES_A_SECOND = 10;

declare module "fastify" {
  interface FastifyRequest {
    /** The instance that ordered the request's commands; null until it is known. */
    instance: InstanceId | null;
  }
}

/** @param streams streaming routes, whose duration depends on the client; they are never logged */
export function slowRequestLog(
  app: FastifyInstance,
  { clock, log, slowRequestMs }: AppDeps,
  streams: ReadonlySet<string>,
): RequestObserver {
  // Slow requests come many at a time. Beyond LINES_A_SECOND they are counted, and the next line
  // has their number as `leftOut`.
  let secondEndsMs = Number.NEGATIVE_INFINITY;
  let lines = 0;
  let leftOut = 0;
  app.decorateRequest("instance", null);
  return ({ method, route, status, ms, headers, instance }) => {
    if (ms >= slowRequestMs && !streams.has(route)) {
      const nowMs = clock.monotonicMs();
      if (nowMs >= secondEndsMs) {
        secondEndsMs = nowMs + 1_000;
        lines = 0;
      }
      if (lines++ < LINES_A_SECOND) {
        const trace = traceOf(headers);
        about(log, { instance }).warn(
          {
            method,
            route,
            status,
            ms: Math.round(ms),
            ...(trace === null ? {} : { trace }),
            ...(leftOut === 0 ? {} : { leftOut }),
          },
          "a slow request",
        );
        leftOut = 0;
      } else leftOut++;
    }
  };
}
