/**
 * The discrete-event scheduler. Events run in order of virtual time, ties in order of creation, and
 * promises settle between events.
 */

/** A scheduled event. `run` is null once it has run or was cancelled. */
export type Event = { readonly atMs: number; readonly order: number; run: (() => void) | null };

export type Schedule = {
  nowMs(): number;
  after(delayMs: number, run: () => void): Event;
  cancel(event: Event): void;
  /**
   * Runs events until `done` returns true or none is left. Resolves with the last result of `done`.
   * @param turnsAtOnce a `setImmediate` in the simulated code is delayed by up to this many events
   */
  run(done: () => boolean, turnsAtOnce?: number): Promise<boolean>;
  /** Events that have happened. */
  count(): number;
};

/** Times are multiples of 1/1024 ms, so that their sums are exact. */
const TICKS_A_MS = 1024;

/**
 * Every positive delay advances the clock. Otherwise a timer that is rearmed for a rounding
 * remainder would loop for ever.
 */
function later(nowMs: number, delayMs: number): number {
  if (delayMs <= 0) return nowMs;
  const ticks = Math.ceil((nowMs + delayMs) * TICKS_A_MS);
  return Math.max(ticks, nowMs * TICKS_A_MS + 1) / TICKS_A_MS;
}

/**
 * The number of `setImmediate` callbacks queued at once. Node settles all promises between two of
 * them.
 */
const TURNS = 64;

export function createSchedule(): Schedule {
  const heap: Event[] = [];
  let nowMs = 0;
  let order = 0;
  let happened = 0;
  let cancelled = 0;

  /** Compacts the heap when cancelled timers make up most of it. */
  function tidy(): void {
    if (cancelled < 1024 || cancelled * 2 < heap.length) return;
    const kept = heap.filter(({ run }) => run !== null).sort(before);
    heap.splice(0, heap.length, ...kept);
    cancelled = 0;
  }
  function runNext(): boolean {
    for (let event = pop(heap); event !== undefined; event = pop(heap)) {
      if (event.run === null) {
        cancelled--;
        continue;
      }
      nowMs = event.atMs;
      happened++;
      const { run } = event;
      event.run = null;
      run();
      return true;
    }
    return false;
  }
  return {
    nowMs: () => nowMs,
    after(delayMs, run) {
      const event: Event = { atMs: later(nowMs, delayMs), order: order++, run };
      push(heap, event);
      return event;
    },
    cancel(event) {
      if (event.run === null) return;
      event.run = null;
      cancelled++;
      tidy();
    },
    run(done, turnsAtOnce = TURNS) {
      return new Promise((resolve, reject) => {
        let over = false;
        const turn = () => {
          if (over) return;
          try {
            const verdict = done();
            if (!verdict && runNext()) return;
            over = true;
            resolve(verdict);
          } catch (error) {
            over = true;
            reject(error);
          }
        };
        const turns = () => {
          for (let i = 0; i < turnsAtOnce; i++) setImmediate(turn);
          if (!over) setImmediate(turns);
        };
        turns();
      });
    },
    count: () => happened,
  };
}

function before(a: Event, b: Event): number {
  return a.atMs - b.atMs || a.order - b.order;
}

function push(heap: Event[], event: Event): void {
  let at = heap.push(event) - 1;
  while (at > 0) {
    const above = (at - 1) >> 1;
    if (before(heap[above] as Event, event) <= 0) break;
    heap[at] = heap[above] as Event;
    at = above;
  }
  heap[at] = event;
}

function pop(heap: Event[]): Event | undefined {
  const [first] = heap;
  const last = heap.pop();
  if (first === undefined || last === undefined || heap.length === 0) return first;
  let at = 0;
  for (;;) {
    let below = 2 * at + 1;
    if (below >= heap.length) break;
    if (below + 1 < heap.length && before(heap[below + 1] as Event, heap[below] as Event) < 0)
      below++;
    if (before(last, heap[below] as Event) <= 0) break;
    heap[at] = heap[below] as Event;
    at = below;
  }
  heap[at] = last;
  return first;
}
