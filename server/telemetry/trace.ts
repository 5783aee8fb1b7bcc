/**
 * W3C trace context: propagates the client's trace from the request to our log lines and to the
 * other datacenters.
 */
import type { IncomingHttpHeaders } from "node:http";

/** A message to a peer may serve many clients. It carries at most this many of their traces. */
const TRACES_MAX = 8;
const TRACEPARENT = /^00-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}$/;
/** A later version. It begins with the fields of the first one. */
const LATER =
  /^(?!00|ff)[0-9a-f]{2}-((?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16})-([0-9a-f]{2})(?:-.*)?$/;
/** For a message with several traces, since `traceparent` holds only one. */
const TRACES_HEADER = "epoxy-traces";

/**
 * The request's traceparent; null when it is missing or malformed. As W3C demands, one of a later
 * version is passed on in the version known here, with its ids and the one flag that is known:
 * whether the trace is recorded. Of several headers the first counts, since an instrumented HTTP
 * library may add one to that of the client.
 */
export function traceOf({ traceparent }: IncomingHttpHeaders): string | null {
  if (typeof traceparent !== "string") return null;
  if (TRACEPARENT.test(traceparent)) return traceparent;
  if (traceparent.includes(",")) return traceOf({ traceparent: traceparent.split(",", 1)[0] });
  const [, ids, flags] = LATER.exec(traceparent) ?? [];
  return ids === undefined ? null : `00-${ids}-0${Number.parseInt(flags ?? "", 16) & 1}`;
}

/** The headers that name `traces` in a message to another datacenter. */
export function traceHeaders(traces: ReadonlySet<string>): Record<string, string> {
  if (traces.size === 0) return {};
  return { [traces.size === 1 ? "traceparent" : TRACES_HEADER]: traceText(traces) };
}

export function traceText(traces: ReadonlySet<string>): string {
  return traces.size === 0 ? "" : [...traces].slice(0, TRACES_MAX).join(",");
}

/** The traces that `traceHeaders` has named. */
export function tracesOf(headers: IncomingHttpHeaders): readonly string[] {
  const one = traceOf(headers);
  const { [TRACES_HEADER]: several } = headers;
  if (typeof several !== "string") return one === null ? [] : [one];
  return tracesIn(several);
}

/** The traces that `traceText` has named. */
export function tracesIn(text: string): readonly string[] {
  return text.split(",", TRACES_MAX).filter((trace) => TRACEPARENT.test(trace));
}
