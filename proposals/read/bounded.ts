/** The local path of reads with a bounded age (PROPOSAL 61c). Where it returns null, the read must be linearizable instead. */
import type { Key, KeyState, Records } from "../../protocol/types.ts";
import type { ListInput, ListPage, Throttle } from "../api.ts";
import type { Context } from "../core/context.ts";
import { within } from "../timers.ts";
import { byTurn } from "./by-turn.ts";
import { readFilledPage } from "./list.ts";
import { readStates } from "./local.ts";
import type { Barrier, PeriodicBarrier } from "./periodic-barrier.ts";
import { storeTimeout, unthrottled } from "./read.ts";

type Bounded = { readonly maxAgeMs: number };
/** One result for each read, and the config chain as of the same moment or a later one. */
type Local<Result> = readonly [results: readonly Result[], chains: readonly (Records["chain"] | null)[]];

export type BoundedReader = {
  readIfFresh(key: Key, maxAgeMs: number, timeoutMs: number, throttle?: Throttle): Promise<KeyState | null>;
  listIfFresh(input: Omit<ListInput, "read">, maxAgeMs: number): Promise<ListPage | null>;
};

export function createBoundedReader(ctx: Context, barriers: PeriodicBarrier): BoundedReader {
  const { store, clock, meter } = ctx;

  /** Called after all these reads began, so a barrier that is young enough now was young enough when each of them began (PROPOSAL 61d). */
  async function ifFresh<Read extends Bounded, Result>(
    reads: readonly Read[],
    load: (fresh: readonly Read[]) => Promise<Local<Result>>,
  ): Promise<(Result | null)[]> {
    const newest = barriers.newestFor(new Set(reads.map(({ maxAgeMs }) => maxAgeMs)));
    if (newest === null) return reads.map(() => null);
    const { barrier, ageMs } = newest;
    const isFresh = ({ maxAgeMs }: Bounded) => ageMs < maxAgeMs;
    const fresh = reads.filter(isFresh);
    if (fresh.length === 0 || wasSuspendedSince(ctx, barrier)) return reads.map(() => null);
    const [results, [chain]] = await load(fresh);
    // Checked again after the read, since the store may have gone back to older data meanwhile.
    const isValid = !wasSuspendedSince(ctx, barrier) && chain?.links.at(-1)?.epoch === barrier.epoch;
    let next = 0;
    return reads.map((read) => (isValid && isFresh(read) ? (results[next++] as Result) : null));
  }

  const readInTurn = byTurn(clock, (reads: readonly (Bounded & { readonly key: Key })[]) =>
    ifFresh(reads, (fresh) => Promise.all([readStates(ctx, fresh), store.read("chain", [""])])),
  );

  /** @throws EpoxyError notReady after `timeoutMs` */
  async function inTime<Result>(timeoutMs: number, reading: Promise<readonly (Result | null)[]>): Promise<Result | null> {
    const results = await within(clock, timeoutMs, reading);
    if (results === null) throw storeTimeout();
    const [result = null] = results;
    meter.count("epoxy_bounded_reads_total", { read: result === null ? "linearizable" : "local" });
    return result;
  }

  return {
    readIfFresh: (key, maxAgeMs, timeoutMs, throttle = unthrottled) =>
      inTime(
        timeoutMs,
        throttle(() => readInTurn({ key, maxAgeMs })).then((state) => [state]),
      ),
    listIfFresh: (input, maxAgeMs) =>
      inTime(
        input.timeoutMs,
        ifFresh([{ maxAgeMs }], async () => [[await readFilledPage(ctx, input)], await store.read("chain", [""])]),
      ),
  };
}

function wasSuspendedSince({ votingGuard }: Context, barrier: Barrier): boolean {
  return votingGuard.suspensions !== barrier.suspensions || votingGuard.suspension() !== null;
}
