/** Logs requests that took long, each with its instance, its trace, and what it waited for. */
import type { FastifyInstance } from "fastify";
import { about } from "../../proposals/core/log-subject.ts";
import { type Cause, type Phase, type Span, spansOf } from "../../proposals/timeline.ts";
import { instanceName, ownerOf } from "../../protocol/ids.ts";
import type { InstanceId, ReplicaId } from "../../protocol/types.ts";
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
  { clock, log, replica, slowRequestMs }: AppDeps,
  streams: ReadonlySet<string>,
): RequestObserver {
  // Slow requests come many at a time. Beyond LINES_A_SECOND they are counted, and the next line
  // has their number as `leftOut`.
  let secondEndsMs = Number.NEGATIVE_INFINITY;
  let lines = 0;
  let leftOut = 0;
  app.decorateRequest("instance", null);
  return ({ method, route, status, ms, headers, instance, timeline }) => {
    if (ms < slowRequestMs || streams.has(route)) return;
    const nowMs = clock.monotonicMs();
    const spans =
      timeline === undefined ? [] : [...spansOf(timeline, Number.NEGATIVE_INFINITY, nowMs)];
    // Waiting for the holder of a lock is not slow, since the client has asked for it.
    if (ms - totalMs(spans, "lock") < slowRequestMs) return;
    if (nowMs >= secondEndsMs) {
      secondEndsMs = nowMs + 1_000;
      lines = 0;
    }
    if (lines++ >= LINES_A_SECOND) return void leftOut++;
    const trace = traceOf(headers);
    about(log, { instance }).warn(
      {
        method,
        route,
        status,
        ms: Math.round(ms),
        ...(timeline?.last == null ? {} : explain(spans, replica)),
        ...(trace === null ? {} : { trace }),
        ...(leftOut === 0 ? {} : { leftOut }),
      },
      "a slow request",
    );
    leftOut = 0;
  };
}

/** The logger leaves out the fields that are undefined. */
function explain(spans: readonly Span[], replica: AppDeps["replica"]): object {
  const members = replica.report().members?.members ?? [];
  const nameOf = (id: ReplicaId) => members.find((each) => each.id === id)?.name ?? String(id);
  const msOf = (phase: Phase) => Math.round(totalMs(spans, phase));
  const { slowestPeer, unanswered = [] } = causeOfLongest(spans, "quorum");
  const { dependency } = causeOfLongest(spans, "dependencies");
  return {
    queueMs: msOf("queue"),
    storeMs: msOf("store"),
    quorumMs: msOf("quorum"),
    dependenciesMs: msOf("dependencies"),
    lockMs: msOf("lock") || undefined,
    slowestPeer: slowestPeer && nameOf(slowestPeer),
    unanswered: unanswered.length === 0 ? undefined : unanswered.map(nameOf),
    dependency: dependency && instanceName(dependency),
    dependencyOwner: dependency && nameOf(ownerOf(dependency)),
  };
}

function totalMs(spans: readonly Span[], phase: Phase): number {
  return spans.reduce((sum, span) => (span.phase === phase ? sum + span.ms : sum), 0);
}

function causeOfLongest(spans: readonly Span[], phase: Phase): ReturnType<Cause> {
  const [longest] = spans.filter((span) => span.phase === phase).sort((a, b) => b.ms - a.ms);
  return longest?.cause?.() ?? {};
}
