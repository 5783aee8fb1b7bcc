/**
 * The errors for a proposal without a result. Each says whether the request may still take effect
 * (spec/ERRORS.md).
 */

import { EpoxyError } from "../../protocol/errors.ts";
import { instanceName } from "../../protocol/ids.ts";
import type { InstanceId } from "../../protocol/types.ts";
import type { Context } from "../core/context.ts";
import { hasStatus } from "../core/status.ts";

/** `heldBy`: the instance for which the request was held back, if it was. */
export function nothingProposed(
  ctx: Context,
  { heldBy, ...options }: ErrorOptions & { heldBy?: InstanceId | null } = {},
): EpoxyError {
  if (hasStatus(ctx, "frozen")) {
    return new EpoxyError(
      "reconfiguring",
      "the cluster is changing its voters and did not finish in time; nothing was proposed",
    );
  }
  if (heldBy != null) {
    const why = `instance ${instanceName(heldBy)}, an earlier proposal on these keys, did not finish in time`;
    // Not 429: the instance may be stuck only here, so the client should fail over, and not
    // throttle its writes to other keys.
    return new EpoxyError(
      "notReady",
      `${why}: try again, or use another datacenter; nothing was proposed`,
    );
  }
  // An owner submits nothing without a quorum. A server whose store hangs sends no heartbeats
  // either, so this cannot tell the two apart (LATENCY 72a).
  if (options.cause === undefined && hasStatus(ctx, "noQuorum"))
    return new EpoxyError(
      "notReady",
      "too few datacenters responded, or this replica's store did not respond in time; nothing was proposed",
    );
  return new EpoxyError(
    "notReady",
    "this replica's store did not respond in time; nothing was proposed",
    {},
    options,
  );
}

export function outcomeUnknown(id: InstanceId, options?: ErrorOptions): EpoxyError {
  const instance = instanceName(id);
  const fix = "Retry with the same idempotency key, or read";
  const message = `instance ${instance} was proposed and is not decided yet: it may still take effect. ${fix}`;
  return new EpoxyError("outcomeUnknown", message, { instance }, options);
}
