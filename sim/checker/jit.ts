/**
 * Just-in-time linearization (Lowe, "Testing for linearizability", 2017), depth first. The search
 * walks the history's events, and linearizes an operation only when it returns. At each return:
 *
 * - A read-only operation that matches the state is linearized at once, which never rules out a
 *   solution.
 * - Only operations connected to the returning one through a shared, modified key may have to
 *   precede it (two adds of one key commute, so they are not connected). All others can wait for
 *   their own return.
 * - Open operations (outcome unknown) are tried last, and equal ones form one class. A
 *   configuration that has used fewer of them subsumes one that has used more, so the latter is
 *   pruned.
 *
 * Every configuration is visited once. If the search fails, the furthest return that it reached is
 * the first response that no order explains.
 */
import type { Op } from "./compile.ts";
import type { Budget, Outcome, Problem } from "./engine.ts";
import { IMPOSSIBLE, type Space } from "./space.ts";
import { buildTimeline, type Pending, type Timeline } from "./timeline.ts";

type Configuration = {
  readonly event: number;
  /** A bit for each slot whose operation is linearized. */
  readonly done: bigint;
  readonly state: number;
  /** How many of each class of open operations have happened. */
  readonly used: readonly number[];
  /**
   * What to try next: the returning operation itself, then pending operations before it, and
   * finally open ones.
   */
  readonly stage: "enter" | "pending" | "open";
};
type Places = Map<number | string, (readonly number[])[]>;
type Place = Pick<Configuration, "done" | "state" | "used">;

export function checkJustInTime({ ops, space, start }: Problem, budget: Budget): Outcome {
  return new Search(buildTimeline(ops), space, budget).run(start);
}

class Search {
  private readonly timeline: Timeline;
  private readonly space: Space;
  private readonly budget: Budget;
  private readonly stack: Configuration[] = [];
  /**
   * Memoization: for each event and state, the counts of open operations with which it was already
   * searched.
   */
  private readonly seen: (Places | undefined)[] = [];
  private furthest = 0;

  constructor(timeline: Timeline, space: Space, budget: Budget) {
    this.timeline = timeline;
    this.space = space;
    this.budget = budget;
  }

  run(start: number): Outcome {
    const { classes } = this.timeline;
    this.stack.push({
      event: 0,
      done: 0n,
      state: start,
      used: classes.map(() => 0),
      stage: "enter",
    });
    for (let next = this.stack.pop(); next !== undefined; next = this.stack.pop()) {
      if (!this.budget.spend()) return { kind: "unknown", reason: this.budget.reason };
      if (next.stage === "pending") this.pushPending(next);
      else if (next.stage === "open") this.pushOpen(next);
      else if (this.enter(next)) return { kind: "ok" };
    }
    return { kind: "violation", at: this.returnAt(this.furthest).op };
  }

  /** @returns true if every completed operation is linearized */
  private enter(from: Configuration): boolean {
    const here = this.settle(from);
    if (here === null) return true;
    this.furthest = Math.max(this.furthest, here.event);
    if (this.isKnown(here)) return false;
    const { op, bit } = this.returnAt(here.event);
    this.stack.push({ ...here, stage: "pending" });
    const state = this.space.step(op, here.state);
    if (state !== IMPOSSIBLE) this.stack.push({ ...here, done: here.done | bit, state });
    this.pushLikely(here, op);
    return false;
  }

  /**
   * Pushes the operation that most likely precedes the returning one, so that it is tried first.
   */
  private pushLikely(here: Configuration, { source, readOnly }: Op): void {
    let first: Pending | null = null;
    // A read-only operation would be linearized already unless another operation has to precede it.
    let lowest = source.likely ?? (readOnly ? Infinity : -Infinity);
    for (const each of this.timeline.near(here.event).pending) {
      const { likely: place = Infinity } = each.op.source;
      if (place >= lowest || each.op.readOnly || (here.done & each.bit) !== 0n) continue;
      first = each;
      lowest = place;
    }
    if (first === null) return;
    const state = this.space.step(first.op, here.state);
    if (state !== IMPOSSIBLE) this.stack.push({ ...here, done: here.done | first.bit, state });
  }

  /**
   * Linearizes matching read-only operations, and skips the returns of linearized ones. Returns
   * null past the last return.
   */
  private settle({ event: from, done: before, state, used }: Configuration): Configuration | null {
    const { returns } = this.timeline;
    let done = before;
    for (let event = from; event < returns.length; event++) {
      const { bit, pending } = this.returnAt(event);
      for (const { bit: free, op } of pending) {
        if (op.readOnly && (done & free) === 0n && this.space.step(op, state) !== IMPOSSIBLE)
          done |= free;
      }
      if ((done & bit) === 0n) return { event, done, state, used, stage: "enter" };
      done ^= bit;
    }
    return null;
  }

  private isKnown({ event, done, state, used }: Configuration): boolean {
    const places: Places = this.seen[event] ?? new Map();
    this.seen[event] = places;
    // One exact number where it fits into 53 bits, since that is the faster key.
    const place =
      done < 2n ** 32n && state < 2 ** 21
        ? state * 2 ** 32 + Number(done)
        : `${state},${done.toString(36)}`;
    const before = places.get(place);
    if (before === undefined) {
      places.set(place, [used]);
      return false;
    }
    if (
      before.some((less) => less === used || less.every((count, i) => count <= (used[i] as number)))
    )
      return true;
    before.push(used);
    return false;
  }

  private pushPending(here: Configuration): void {
    const { bit: returning } = this.returnAt(here.event);
    const { pending, open } = this.timeline.near(here.event);
    if (open.length > 0) this.stack.push({ ...here, stage: "open" });
    const places: Place[] = [];
    for (const { bit, op } of pending) {
      if (bit === returning || op.readOnly || (here.done & bit) !== 0n) continue;
      const state = this.space.step(op, here.state);
      if (state !== IMPOSSIBLE) places.push({ done: here.done | bit, state, used: here.used });
    }
    this.pushAll(here.event, places);
  }

  private pushOpen({ event, done, state: before, used }: Configuration): void {
    const places: Place[] = [];
    for (const { index, op, callsBefore } of this.timeline.near(event).open) {
      const count = used[index] as number;
      if (count >= callsBefore) continue;
      const state = this.space.step(op, before);
      // An open operation that changes nothing may as well never have happened.
      if (state !== before && state !== IMPOSSIBLE) {
        places.push({
          done,
          state,
          used: callsBefore === Infinity ? used : used.with(index, count + 1),
        });
      }
    }
    this.pushAll(event, places);
  }

  /** States that the returning operation matches go on top, to be tried first. */
  private pushAll(event: number, places: readonly Place[]): void {
    const { op } = this.returnAt(event);
    const fits = places.map(({ state }) => this.space.step(op, state) !== IMPOSSIBLE);
    for (const wanted of [false, true]) {
      for (const [i, place] of places.entries())
        if (fits[i] === wanted) this.stack.push({ ...place, event, stage: "enter" });
    }
  }

  private returnAt(event: number): Timeline["returns"][number] {
    return this.timeline.returns[event] as Timeline["returns"][number];
  }
}
