/**
 * Backpressure on dependency chains (PROPOSAL 53c). While writes to a key keep coming, each may
 * extend the chain that earlier ones wait for. So a request is held back while it would depend on
 * an instance whose execution is overdue, and the chain ends.
 */
import { instanceName } from "../../protocol/ids.ts";
import { getInstance } from "../../protocol/instance.ts";
import type { Deps, InstanceId } from "../../protocol/types.ts";
import type { Context } from "../core/context.ts";
import { baseTimeoutMs } from "../core/round-trips.ts";
import type { Transaction } from "../ports.ts";

export type Backpressure = {
  /** Called with the D0 of each instance that this process has submitted. */
  submitted(deps: Deps): void;
  /** The instance that holds back a request with this D0 and this time of arrival, or null. */
  overdue(tx: Transaction, deps: Deps, arrivedMs: number): InstanceId | null;
};

export function createBackpressure(ctx: Context): Backpressure {
  /** When an instance of this process first depended on each id, by the monotonic clock. */
  const namedMs = new Map<InstanceId, number>();
  /**
   * Executed ids are dropped from the front. Those behind a stuck one go when the map has doubled,
   * which costs a constant time for each.
   */
  let pruneSize = 0;
  return {
    submitted({ explicit }) {
      for (const id of namedMs.keys()) {
        if (!ctx.executed.has(id)) break;
        namedMs.delete(id);
      }
      for (const id of explicit)
        if (!namedMs.has(id) && !ctx.executed.has(id)) namedMs.set(id, ctx.clock.monotonicMs());
      if (namedMs.size < pruneSize) return;
      for (const id of namedMs.keys()) if (ctx.executed.has(id)) namedMs.delete(id);
      pruneSize = 2 * namedMs.size;
    },
    overdue(tx, { explicit }, arrivedMs) {
      const named = explicit.filter((id) => namedMs.has(id) && !ctx.executed.has(id));
      if (named.length === 0) return null;
      // Instances that were named after the request arrived do not count. Otherwise two busy keys
      // could starve a request on both.
      const beforeMs = Math.min(arrivedMs, ctx.clock.monotonicMs() - baseTimeoutMs(ctx));
      const old = named.filter((id) => (namedMs.get(id) as number) < beforeMs);
      // Another process of this replica may have executed them.
      tx.need(() => old.map((id) => ({ kind: "instance", id: instanceName(id) })));
      // All are read, so that one failed validation finds every stale one in the cache. Otherwise
      // each would cost an attempt.
      return old.filter((id) => getInstance(tx, id)?.executed === false).at(-1) ?? null;
    },
  };
}
