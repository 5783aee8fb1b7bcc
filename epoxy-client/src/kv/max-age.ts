/**
 * Reads with a bounded age: the option `maxAgeMs`, and the fallback for servers that do not know
 * it.
 */
import { describeType } from "../core/bytes.ts";
import { RequestError } from "../core/errors.ts";
import type { Served } from "../core/types.ts";
import type { Call } from "../transport/outcome.ts";

export type MaxAgeOption = {
  /**
   * The result includes every write that was acknowledged, anywhere, more than this many
   * milliseconds ago. The read is local if the datacenter is known to be that fresh, and otherwise
   * linearizable. It cannot be combined with `read`.
   */
  readonly maxAgeMs?: number | undefined;
};

/** The server's limit. */
export const maxAgeMsMax = 3_600_000;

/** @throws TypeError */
export function checkMaxAge({
  maxAgeMs,
  read,
}: MaxAgeOption & { readonly read?: unknown }): number | undefined {
  if (maxAgeMs === undefined || maxAgeMs === null) return undefined;
  if (!Number.isInteger(maxAgeMs) || maxAgeMs < 0 || maxAgeMs > maxAgeMsMax) {
    const given = typeof maxAgeMs === "number" ? maxAgeMs : describeType(maxAgeMs);
    throw new TypeError(
      `maxAgeMs must be a whole number of milliseconds from 0 to ${maxAgeMsMax}, not ${given}`,
    );
  }
  if (read !== undefined && read !== null)
    throw new TypeError("maxAgeMs chooses the read mode itself: leave out either read or maxAgeMs");
  return maxAgeMs;
}

/**
 * @param linearizable the same read for a server that refuses `maxAgeMs`. A linearizable read meets
 *   every bound
 */
export function withFallback<T extends Served>(
  bounded: Call<T>,
  linearizable: () => Call<T>,
): Call<T> {
  return {
    ...bounded,
    needs: "bounded",
    hedge: "bounded",
    without: { option: "maxAgeMs", call: () => markedLinearizable(linearizable()) },
  };
}

export function markedLinearizable<T extends Served>(call: Call<T>): Call<T> {
  const { take, older } = call;
  return {
    ...call,
    older: older && (() => markedLinearizable(older())),
    take(response) {
      const result = take(response);
      return result === undefined || result instanceof RequestError
        ? result
        : { ...result, read: "linearizable" };
    },
  };
}
