/**
 * A grant that also writes the first key of its lease, in one round trip (spec/LEASES.md steps 31
 * to 33).
 *
 * A server up to 0.4.0 refuses the write, and gets the plain grant with the same idempotency key.
 * The cluster executes only one of the two forms, and refuses the other as `idempotencyKeyReused`.
 * So a lease that comes without the result of its write proves that no attempt will write.
 */
import type { WireBytes } from "../core/bytes.ts";
import { OutcomeUnknown, type RequestError } from "../core/errors.ts";
import type { Expect, ResultJson } from "../core/types.ts";
import type { Call, Outcome } from "../transport/outcome.ts";

export type FirstWrite = { readonly key: WireBytes; readonly value: WireBytes } & Partial<Expect>;
/** What the write adds to the response of a grant. Both are absent if it was not executed. */
export type FirstWritten = { readonly firstWrite?: ResultJson; readonly instance?: string };

/**
 * The result is null if the plain grant was executed and its response was lost. Nothing was written
 * then, and its lease expires unused.
 *
 * @param grantWith makes the grant with these fields first in its body, because an older server
 *   names only the first field that it does not know. The idempotency key must be the client's own
 * @param onUnreadable called when the write was executed, but the server is too old to return its
 *   result. The call then tries the other endpoints
 */
export function withFirstWrite<T>(
  grantWith: (fields: object) => Call<T>,
  firstWrite: FirstWrite,
  onUnreadable?: () => void,
): Call<(T & FirstWritten) | null> {
  const unreadable = (error: RequestError) => {
    onUnreadable?.();
    const message = `an earlier attempt was executed, but ${error.endpoint} is too old to return its result: the key may have been written`;
    return new OutcomeUnknown({ ...error, code: "outcomeUnknown", message });
  };
  const form = (fields: object) => grantWith(fields) as Call<(T & FirstWritten) | null>;
  return {
    ...form({ firstWrite }),
    ifKeyReused: () => ({ result: null }),
    without: { option: "firstWrite", call: () => onKeyReused(form({}), unreadable) },
  };
}

/** Also covers the forms of the call for even older servers. */
function onKeyReused<T>(call: Call<T>, ifKeyReused: (error: RequestError) => Outcome<T>): Call<T> {
  const { without } = call;
  return {
    ...call,
    ifKeyReused,
    without: without && { ...without, call: () => onKeyReused(without.call(), ifKeyReused) },
  };
}
