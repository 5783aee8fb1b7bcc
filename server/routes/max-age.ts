/**
 * Reads with a bounded age: the parameter `maxAgeMs`, and the choice between the local store and a
 * linearizable read.
 */
import { Type } from "typebox";
import { storeTimeout } from "../../proposals/read/read.ts";
import { within } from "../../proposals/timers.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Admission } from "../http/admission.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { expected } from "../http/json.ts";

/** How a read with `maxAgeMs` was served. JSON bodies have it in the field `read`. */
export type Served = "local" | "linearizable";
/** Has the same for the read of one key, whose body may be the value itself. */
export const SERVED_HEADER = "epoxy-read";

export const MaxAgeMs = Type.Integer({
  minimum: 0,
  maximum: fixedLimits.maxAgeMsMax,
  description:
    "The result includes every write that was acknowledged, anywhere, more than this many milliseconds ago. The read is local if the datacenter is known to be that fresh, and otherwise linearizable. It cannot be combined with `read`.",
});

/** @returns null if no bound is given. @throws EpoxyError badRequest */
export function parseMaxAge(
  { maxAgeMs, read }: { readonly maxAgeMs?: unknown; readonly read?: unknown },
  where: string,
): number | null {
  if (maxAgeMs === undefined) return null;
  if (
    typeof maxAgeMs !== "number" ||
    !Number.isInteger(maxAgeMs) ||
    maxAgeMs < 0 ||
    maxAgeMs > fixedLimits.maxAgeMsMax
  )
    throw expected(where, `an integer from 0 to ${fixedLimits.maxAgeMsMax}`);
  if (read !== undefined)
    throw new EpoxyError(
      "badRequest",
      "maxAgeMs chooses the read mode itself: leave out either read or maxAgeMs",
      { where },
    );
  return maxAgeMs;
}

/** The same for the parameters of a URL. */
export function maxAgeOfQuery({
  maxAgeMs,
  read,
}: {
  readonly maxAgeMs?: string;
  readonly read?: string;
}): number | null {
  return parseMaxAge(
    {
      maxAgeMs: maxAgeMs !== undefined && /^\d+$/.test(maxAgeMs) ? Number(maxAgeMs) : maxAgeMs,
      read,
    },
    "query.maxAgeMs",
  );
}

type BoundedRead<T> = {
  readonly timeoutMs: number;
  /** The number of keys, for admission control. */
  readonly commands?: number;
  /** Only a few pages of lists are read at once. For a page, `linearizable` admits itself. */
  readonly isPage?: boolean;
  /** Null if the store is not known to be fresh enough. */
  local(timeoutMs: number): Promise<T | null>;
  linearizable(timeoutMs: number): Promise<T>;
};

/**
 * Each of the two attempts is admitted at its own cost, so local reads go on while requests that
 * need a quorum are shed.
 */
export async function readBounded<T>(
  { clock }: Pick<AppDeps, "clock">,
  admission: Admission,
  { timeoutMs, commands = 1, isPage = false, local, linearizable }: BoundedRead<T>,
): Promise<{ readonly result: T; readonly read: Served }> {
  const startMs = clock.monotonicMs();
  const leftMs = () => Math.max(1, timeoutMs - (clock.monotonicMs() - startMs));
  // A page may be queued behind others with later deadlines.
  const readPage = async (): Promise<T | null> => {
    let isExpired = false;
    const reading = admission.readPage(async () =>
      isExpired ? null : { page: await local(leftMs()) },
    );
    const read = await within(clock, timeoutMs, reading);
    if (read !== null) return read.page;
    isExpired = true;
    throw storeTimeout();
  };
  const result = await (isPage
    ? readPage()
    : admission.run(() => local(timeoutMs), { cost: "cheap", commands }));
  if (result !== null) return { result, read: "local" };
  const ordered = () => linearizable(leftMs());
  return {
    result: await (isPage ? ordered() : admission.run(ordered, { commands })),
    read: "linearizable",
  };
}
