/** Keys that have one holder at a time, which gives them back or dies: locks and elections. */

import { areSame, type Bytes, toWire, type WireBytes, wireOf } from "./bytes.ts";
import { type CallOptions, type CommandOptions, callNames, callOptionsOf, type LeaseOption } from "./commands.ts";
import { NothingHappened } from "./errors.ts";
import type { Found, Look } from "./keys.ts";
import type { Lease, LeaseOptions } from "./leases.ts";
import { checkOptions, type Names } from "./options.ts";
import type { Runtime } from "./runtime.ts";
import type { Expect, ProposalAnswer, WatchEvent } from "./types.ts";
import { onAbort } from "./waiting.ts";
import type { WatchOptions } from "./watch.ts";

type Operations = {
  lease(options: LeaseOptions): Promise<Lease>;
  look(key: Bytes | WireBytes, options: Look): Promise<Found>;
  checkAndSet(
    key: Bytes | WireBytes,
    expect: Expect,
    newValue: Bytes | WireBytes,
    options: CommandOptions & LeaseOption,
  ): Promise<ProposalAnswer>;
  watch(options: WatchOptions): AsyncGenerator<WatchEvent>;
};
export type ElectOptions = LeaseOptions & {
  /** How long to wait while another caller holds the key; 0 for one try. Without it, the call waits until it has the key. */
  readonly waitMs?: number | undefined;
};
/** `token`: grows with each holder, so a resource can refuse the writes of an earlier one. `end` gives the key back. */
export type Holding = Pick<Lease, "signal" | "isSure" | "end"> & { readonly token: number };
type Work<T> = (held: Holding) => T | Promise<T>;

const electNames: Names<ElectOptions> = { ...callNames, ttlMs: true, waitMs: true };
/** Waiters hear at the same moment that the key is free. */
const spreadMs = 100;

export function createElections({ lease, look, checkAndSet, watch }: Operations, runtime: Runtime) {
  /** The present value of the key, and then each new one. A linearizable read has all that the stream had until then, and may have more. */
  async function* follow(key: Bytes | WireBytes, signal: AbortSignal | undefined): AsyncGenerator<WireBytes | null> {
    let version = -1;
    for await (const { event, data } of watch({ prefix: key, gapFirst: true, signal })) {
      const found = event === "gap" ? await look(key, { signal }) : data;
      if (!areSame(found.key, toWire(key)) || found.version <= version) continue;
      version = found.version;
      yield found.value;
    }
  }

  async function untilFree(key: Bytes | WireBytes, ms: number, signal: AbortSignal | undefined): Promise<void> {
    const over = new AbortController();
    const forgets = [runtime.after(ms, () => over.abort()), ...(signal === undefined ? [] : [onAbort(signal, () => over.abort())])];
    try {
      for await (const value of follow(key, over.signal)) if (value === null) break;
      await runtime.sleep(runtime.random() * spreadMs, [over.signal]);
    } catch (error) {
      if (!over.signal.aborted) throw error;
    } finally {
      for (const forget of forgets) forget();
    }
  }

  async function hold(name: Bytes | WireBytes, given: Bytes | WireBytes, options: ElectOptions): Promise<Holding> {
    const [key, value] = [wireOf(name, "a key"), wireOf(given, "a value")];
    const { waitMs = Number.POSITIVE_INFINITY, ttlMs } = options;
    const call = callOptionsOf(options);
    const deadlineMs = runtime.nowMs() + waitMs;
    let own = await lease({ ...call, ttlMs });
    try {
      for (;;) {
        const [result] = (await checkAndSet(key, { expectOneOf: [null] }, value, { ...call, lease: own })).results;
        const { signal, isSure, end, tokenBase } = own;
        if (result?.ok === true && !signal.aborted) return { signal, isSure, end, token: tokenBase + Number(result.version) };
        const isOthers = result?.ok === false && result.error === "expectedValueDoesNotMatch";
        if (isOthers) {
          if (runtime.nowMs() >= deadlineMs) throw isHeld(key, result.current);
          await untilFree(key, deadlineMs - runtime.nowMs(), call.signal);
        }
        if (isOthers && !signal.aborted) continue;
        // This lease ended during the wait, or before the write was answered.
        await end().catch(() => undefined);
        own = await lease({ ...call, ttlMs });
      }
    } catch (error) {
      // If the outcome of the write is unknown, the key may be this lease's. It ends with it, also if it is written only later.
      void own.end().catch(() => undefined);
      throw error;
    }
  }

  return {
    /**
     * Waits until the key is absent, and writes this value there. The key is deleted when its holder ends this or dies.
     * @throws NothingHappened `held` if another caller still holds the key after `waitMs`
     */
    async elect(name: Bytes | WireBytes, value: Bytes | WireBytes, options: ElectOptions = {}): Promise<Holding> {
      checkOptions("elect", options, electNames);
      return hold(name, value, options);
    },
    /** The value of the present leader, or null without one, and then each new one, until the signal is aborted. */
    async *leader(name: Bytes | WireBytes, options: Pick<CallOptions, "signal"> = {}): AsyncGenerator<WireBytes | null> {
      checkOptions("leader", options, { signal: true });
      const { signal } = callOptionsOf(options);
      try {
        yield* follow(name, signal);
      } catch (error) {
        if (signal?.aborted !== true) throw error;
      }
    },
    /**
     * Runs `work` while this caller alone holds the lock: `lock(name, work)` or `lock(name, options, work)`. `work` must stop when its `signal`
     * is aborted, and send its `token` to what the lock protects: no lock can stop a process that was paused and goes on.
     * @throws NothingHappened `held` if another caller still has the lock after `waitMs`
     */
    async lock<T>(name: Bytes | WireBytes, ...given: [work: Work<T>] | [options: ElectOptions, work: Work<T>]): Promise<T> {
      const [options, work] = given.length === 1 ? [{}, given[0]] : given;
      checkOptions("lock", options, electNames);
      if (typeof work !== "function") throw new TypeError("lock needs the function that runs under the lock: lock(name, options, work)");
      const held = await hold(name, "locked", options);
      try {
        return await work(held);
      } finally {
        // If this fails, the lock goes with its lease, which is no longer renewed.
        await held.end().catch(() => undefined);
      }
    },
  };
}

function isHeld(key: Bytes | WireBytes, current: WireBytes | null): NothingHappened {
  const message = `another caller holds ${JSON.stringify(toWire(key))}: wait longer, or try again later`;
  return new NothingHappened({ code: "held", message, status: null, endpoint: "", details: { current } });
}
