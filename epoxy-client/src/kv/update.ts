/**
 * Optimistic read-modify-write: writes the new value only if no other client has changed the key
 * since the read, and retries if one has.
 */

import { backoffMs, type JitteredBackoff } from "../../../retry/backoff.ts";
import { areSame, type Bytes, toWire, type WireBytes, wireOf } from "../core/bytes.ts";
import { NothingHappened } from "../core/errors.ts";
import { checkOptions, maxAttemptsOf } from "../core/options.ts";
import type { Runtime } from "../core/runtime.ts";
import type { KeyResponse, WriteResponse } from "../core/types.ts";
import {
  type CallOptions,
  callNames,
  callOptionsOf,
  type LeaseOption,
  leaseOf,
  type WriteOptions,
} from "./commands.ts";
import type { Condition, Found, ReadKeyOptions } from "./keys.ts";

type Operations = {
  readKey(key: Bytes | WireBytes, options: ReadKeyOptions): Promise<Found>;
  put(
    key: Bytes | WireBytes,
    value: Bytes | WireBytes,
    options: WriteOptions & Condition & LeaseOption,
  ): Promise<WriteResponse>;
  delete(key: Bytes | WireBytes, options: WriteOptions & Condition): Promise<WriteResponse>;
};
export type UpdateOptions = CallOptions & {
  /** The maximum number of attempts to write the key. Default: 1,000. */
  readonly maxAttempts?: number | undefined;
  /** @deprecated Use `maxAttempts`. */
  readonly triesMax?: number | undefined;
  /** Attaches the key to this lease. Default: the key keeps the lease that it has. */
  readonly lease?: LeaseOption["lease"];
};
/**
 * Computes the new value of a key from its present value, which is null if the key is absent.
 * Return null to delete the key, or the present value to leave it as it is.
 */
export type Change<Next extends Bytes | WireBytes | null = Bytes | WireBytes | null> = (
  value: WireBytes | null,
) => Next | Promise<Next>;
/** The value is null only if the function of the update can return null. */
export type UpdateResponse<Next> = Omit<KeyResponse, "value"> & {
  readonly value: WireBytes | Extract<Next, null>;
};

type State = Pick<Found, "value" | "version" | "lease">;

const maxAttemptsDefault = 1_000;
const backoffMsMax = 1_000;

export function createUpdate(
  { readKey, put, delete: remove }: Operations,
  timeoutDefaultMs: number,
  runtime: Runtime,
) {
  /**
   * Atomically replaces the value of a key with one that `change` computes from it. `change` runs
   * again for each attempt, so it must have no side effects. Returns the key with its new value.
   * The key keeps its lease, even if it is deleted between two attempts. A key that is absent from
   * the start is created without one, unless `lease` is given.
   * @throws NothingHappened `leaseNotFound` if that lease has expired or was revoked
   * @throws NothingHappened `preconditionFailed` if other clients changed the key during every
   *   attempt
   * @throws OutcomeUnknown if the new value may have been written, or may still be. Repeating the
   *   call can then apply the change twice
   */
  return async function update<Next extends Bytes | WireBytes | null>(
    key: Bytes | WireBytes,
    change: Change<Next>,
    options: UpdateOptions = {},
  ): Promise<UpdateResponse<Next>> {
    checkOptions("update", options, {
      ...callNames,
      maxAttempts: true,
      triesMax: true,
      lease: true,
    });
    const { timeoutMs = timeoutDefaultMs, signal } = callOptionsOf(options);
    const maxAttempts = maxAttemptsOf("update", options) ?? maxAttemptsDefault;
    const deadlineMs = runtime.nowMs() + timeoutMs;
    const left = () => ({ timeoutMs: deadlineMs - runtime.nowMs(), signal });
    const givenLease = leaseOf(options).lease;
    let found: State = await readKey(key, { timeoutMs, signal });
    let keptLease: string | undefined;
    for (let attempt = 1; ; attempt++) {
      const { value, version } = found;
      // The key may be absent because its lease has ended. Writing it without that lease would make
      // it permanent.
      if (value !== null) keptLease = found.lease;
      const given = await change(value);
      const next = (
        given === null ? null : wireOf(given, "the result of update's function")
      ) as UpdateResponse<Next>["value"];
      const lease = next === null ? undefined : (givenLease ?? keptLease);
      const entry = { key: toWire(key), value: next, ...(lease === undefined ? {} : { lease }) };
      if (areSame(next, value) && lease === found.lease) return { ...entry, version };
      const condition = { ...left(), ifVersion: value === null ? null : version };
      const sentMs = runtime.nowMs();
      try {
        const written = await (next === null
          ? remove(key, condition)
          : put(key, next, { ...condition, lease }));
        return { ...entry, version: written.version };
      } catch (error) {
        if (!(error instanceof NothingHappened) || error.code !== "preconditionFailed") throw error;
        if (attempt >= maxAttempts || left().timeoutMs <= 0)
          throw attemptsExhausted(error, attempt);
        // Most conflicts are between two writers, so the first retry is immediate.
        if (attempt > 1) {
          const policy = conflictBackoff(runtime.nowMs() - sentMs, left().timeoutMs);
          await runtime.sleep(backoffMs(policy, attempt, runtime.random()), [signal]);
        }
        const { current, version: now } = error.details as {
          current: WireBytes | null;
          version: number;
        };
        found = await withLease(readKey, key, { value: current, version: now }, left);
      }
    }
  };
}

/**
 * Only one of the writers that read the same version succeeds, so without backoff N writers make
 * N²/2 writes. The backoff is exponential in units of the last write's latency, which suits one
 * datacenter as well as several regions. It leaves time for more attempts.
 */
function conflictBackoff(writeMs: number, leftMs: number): JitteredBackoff {
  return {
    firstMs: Math.max(1, writeMs),
    maxMs: Math.min(backoffMsMax, leftMs / 10),
    jitter: "full",
  };
}

/**
 * A failed condition returns the value and version, but not the lease. A local read has it if it
 * finds the same version.
 */
async function withLease(
  readKey: Operations["readKey"],
  key: Bytes | WireBytes,
  state: State,
  left: () => CallOptions,
): Promise<State> {
  if (state.value === null) return state;
  const local = await readKey(key, { ...left(), read: "local" });
  return local.version === state.version ? { ...local, value: state.value } : readKey(key, left());
}

function attemptsExhausted(
  { code, status, endpoint, details, answer }: NothingHappened,
  attempts: number,
): NothingHappened {
  const message = `other clients changed the key during ${attempts === 1 ? "the only attempt" : `each of ${attempts} attempts`}: nothing was written, so try again`;
  return new NothingHappened({ code, message, status, endpoint, details, answer });
}
