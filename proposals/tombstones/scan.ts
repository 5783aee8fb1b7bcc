import type { Key } from "../../protocol/types.ts";
import type { Context } from "../core/context.ts";
import type { Page } from "../ports.ts";

/** `day` is the purge day of the deletion, or 0 if it preceded the first one (TOMBSTONES 6). */
export type Tombstone = { readonly key: Key; readonly version: number; readonly day: number };

/**
 * Yields the tombstones in pages, from the store's index if that is complete, and otherwise by
 * scanning all keys. It sleeps `idleFactor` times as long as each page took, so that the scan does
 * not affect client latency.
 *
 * @param onPage gets the keys that each page has examined. With it, all keys are scanned
 */
export async function* scanTombstones(
  ctx: Context,
  idleFactor: number,
  onPage?: (keys: readonly string[]) => void,
): AsyncGenerator<readonly Tombstone[], void, undefined> {
  const { scans = ctx.store } = ctx.store;
  const tombstones =
    onPage === undefined && (await ctx.store.tombstones?.count()) != null
      ? ctx.store.tombstones
      : undefined;
  for (let after: string | null = null; !ctx.stop.signal.aborted; ) {
    const startMs = ctx.clock.monotonicMs();
    const page: Page<string> = { after, limit: ctx.limits.pageEntriesMax };
    const keys: string[] = await (tombstones?.keys(page) ?? scans.recordIds("value", page));
    // A value may take a megabyte, and reading it in full would delay clients.
    const states = await scans.readShort("value", keys);
    const found = states.flatMap((state, i): Tombstone[] =>
      state === null || state.value !== null
        ? []
        : [{ key: keys[i] as Key, version: state.version, day: state.note ?? 0 }],
    );
    const tookMs = ctx.clock.monotonicMs() - startMs;
    onPage?.(keys);
    yield found;
    if (keys.length < ctx.limits.pageEntriesMax) return;
    after = keys.at(-1) ?? null;
    await ctx.clock.sleep(idleFactor * tookMs, ctx.stop.signal);
  }
}
