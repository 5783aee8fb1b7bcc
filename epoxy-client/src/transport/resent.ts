/**
 * Judges a refusal that may be that of a second copy, which a browser has sent by itself
 * (spec/CLIENT.md step 20).
 */
import { OutcomeUnknown, type RequestError } from "../core/errors.ts";
import type { Call } from "./outcome.ts";

/** These depend on the request alone, so the first copy was refused too. */
const requestFaults: ReadonlySet<number> = new Set([403, 405, 413, 415]);

/** null: no copy of the request can have been applied. */
export function unknownIfResent<T>(refusal: RequestError, what: Call<T>): OutcomeUnknown | null {
  if (what.effect === "read" || holdsForEveryCopy(refusal, what)) return null;
  const message = `${refusal.message}. The browser may have resent this request after it was applied`;
  return new OutcomeUnknown({ ...refusal, message }, { cause: refusal });
}

function holdsForEveryCopy<T>({ status, code, details }: RequestError, what: Call<T>): boolean {
  if (status === null || requestFaults.has(status)) return true;
  // A membership change can cause the refusal of its own copy, unless a field or the path is wrong.
  if (what.effect === "once") return "where" in details || "path" in details;
  return status === 400 || code === "notFound" || code === "idempotencyKeyReused";
}
