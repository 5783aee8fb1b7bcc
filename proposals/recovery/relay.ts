/**
 * Relays the owner's PreAccept ahead of Recover, so that rules k and l find enough votes to finish
 * the write (PROPOSAL 28a).
 */

import { ownerOf } from "../../protocol/ids.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { InstanceId, InstanceRecord, ReplicaId } from "../../protocol/types.ts";
import { valueWeight } from "../../protocol/wire/weight.ts";
import type { Context } from "../core/context.ts";
import { stopOrLog } from "../core/failures.ts";
import { timeFor } from "../core/quorum-call.ts";
import { hasStatus } from "../core/status.ts";
import type { MedianClock } from "../sync/median-clock.ts";

/**
 * A larger payload would delay the Recover behind it, and compete with the owner's own transfer.
 */
const RELAY_BYTES_MAX = 256 * 1024;

/** @param bytes the `valueWeight` of a payload */
export function isTooLargeToRelay(bytes: number): boolean {
  return bytes > RELAY_BYTES_MAX;
}

export type Relay = {
  /**
   * At the coordinator. Recover must follow in the same turn of the event loop, so that both share
   * a message.
   */
  send(record: InstanceRecord, voters: readonly ReplicaId[]): void;
  /** At a voter: tracks the transaction of a relayed PreAccept until it ends, and returns it. */
  track<T>(id: InstanceId, transaction: Promise<T>): Promise<T>;
  /**
   * At a voter: runs `step` after that transaction, which it could otherwise overtake on a cache
   * miss.
   */
  after<T>(id: InstanceId, step: () => Promise<T>): Promise<T>;
};

export function createRelay(ctx: Context, medianClock: MedianClock): Relay {
  const inFlight = new Map<InstanceId, Promise<unknown>>();
  return {
    send({ id, epoch, phase, initPayload: payload, initDeps: deps }, voters) {
      const self = ctx.identity.replica?.self;
      if (phase !== "preaccepted" || payload === null || deps === null) return;
      if (
        self === ownerOf(id) ||
        hasStatus(ctx, "frozen") ||
        isTooLargeToRelay(valueWeight(payload))
      )
        return;
      // No client waits any more. After a long partition, the write would replace the newer values
      // of the majority.
      if (medianClock.nowMs() - payload.seq > fixedLimits.timeoutMaxMs) return;
      const options = { timeoutMs: timeFor(payload, ctx.limits), signal: ctx.stop.signal };
      for (const to of voters) {
        if (to === self || to === ownerOf(id)) continue;
        // The reply to Recover has the vote.
        ctx.peers
          .request(to, { kind: "preAccept", epoch, id, payload, deps }, options)
          .catch(stopOrLog(ctx, "a pre-accept could not be relayed"));
      }
    },
    track(id, transaction) {
      if (inFlight.has(id)) return transaction;
      inFlight.set(id, transaction);
      return transaction.finally(() => inFlight.delete(id));
    },
    after: (id, step) => inFlight.get(id)?.then(step, step) ?? step(),
  };
}
