/** The W3C trace context that a call sends (spec/CLIENT-CONTRACT.md step 7a). */

export type Traceparent = () => string | null | undefined;

const TRACEPARENT = /^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$/;

/** Tracing must not fail a call, so an error or a malformed value gives null. */
export function currentTraceparent(given: Traceparent | undefined): string | null {
  try {
    const value = given?.();
    return typeof value === "string" && TRACEPARENT.test(value) ? value : null;
  } catch {
    return null;
  }
}
