/**
 * Graceful shutdown of a store: its backend is closed only after the last transaction has ended.
 */
import { assert } from "../protocol/assert.ts";
import { assertTransition, type Transitions } from "./transitions.ts";

type StoreState =
  | { readonly kind: "open" }
  /** New transactions are refused. Closing the backend now would leave the active ones in doubt. */
  | { readonly kind: "draining"; readonly waiters: (() => void)[] }
  /** No transaction is active, and none will begin. */
  | { readonly kind: "closed" };

const TRANSITIONS: Transitions<StoreState["kind"]> = {
  open: ["draining", "closed"],
  draining: ["closed"],
  closed: [],
};

export type Lifecycle = {
  kind(): StoreState["kind"];
  /** The number of transactions that have begun and not ended. */
  active(): number;
  /** Counts a transaction. The store must be open. */
  begin(): void;
  end(): void;
  /** Waits for the active transactions, and closes the backend. It may be called repeatedly. */
  close(): Promise<void>;
};

export function createLifecycle(backend: { close(): Promise<void> }): Lifecycle {
  let state: StoreState = { kind: "open" };
  let active = 0;

  function enter(next: StoreState): void {
    assertTransition("the store", TRANSITIONS, state.kind, next.kind);
    state = next;
  }

  return {
    kind: () => state.kind,
    active: () => active,
    begin() {
      assert(state.kind === "open", "a transaction began in a store that is not open");
      active++;
    },
    end() {
      assert(active > 0, "more transactions have ended than begun");
      active--;
      if (active > 0 || state.kind !== "draining") return;
      const { waiters } = state;
      enter({ kind: "closed" });
      for (const notify of waiters) notify();
    },
    async close() {
      if (state.kind === "open")
        enter(active > 0 ? { kind: "draining", waiters: [] } : { kind: "closed" });
      if (state.kind === "draining") {
        const { waiters } = state;
        await new Promise<void>((resolve) => waiters.push(resolve));
      }
      await backend.close();
    },
  };
}
