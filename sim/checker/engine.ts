/** The input and result types of the search. */
import type { Op } from "./compile.ts";
import type { Space } from "./space.ts";

export type Problem = {
  /**
   * Completed operations and open ones (outcome unknown). Operations known to have failed are
   * excluded.
   */
  readonly ops: readonly Op[];
  readonly space: Space;
  /** State before the first operation. */
  readonly start: number;
};

export type Outcome =
  | { readonly kind: "ok" }
  /** `at`: the operation with the earliest response that no order explains. */
  | { readonly kind: "violation"; readonly at: Op }
  | { readonly kind: "unknown"; readonly reason: string };

/** The search budget, shared by all components of a history. */
export class Budget {
  private readonly deadlineMs: number;
  private readonly configurationsMax: number;
  private spent = 0;
  private lateReason: string | null = null;

  constructor({
    timeoutMs,
    configurationsMax,
  }: { readonly timeoutMs: number; readonly configurationsMax: number }) {
    this.deadlineMs = performance.now() + timeoutMs;
    this.configurationsMax = configurationsMax;
  }

  /** Called for each configuration visited. @returns false when the search has to stop */
  spend(): boolean {
    this.spent += 1;
    if (this.spent > this.configurationsMax)
      this.lateReason ??= `gave up after ${this.configurationsMax} configurations`;
    else if (this.spent % 512 === 0 && performance.now() > this.deadlineMs)
      this.lateReason ??= "gave up after the time allowed";
    return this.lateReason === null;
  }

  get reason(): string {
    return this.lateReason ?? "gave up";
  }
}
