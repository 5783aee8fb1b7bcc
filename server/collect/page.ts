/**
 * A page of a collect: the live keys of a range, and then the summary of its keys and tombstones
 * (spec/CONSUL.md step 7a).
 */
import { CONSUL_PREFIX } from "../../lib/input/consul-value.ts";
import type { KeyEntry, ListInput } from "../../proposals/api.ts";
import { assertSnapshotComplete } from "../../proposals/read/local.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Key } from "../../protocol/types.ts";
import type { AppDeps } from "../http/app-deps.ts";
import type { Summarized } from "./blocks.ts";
import { createFolderSampler, type Folders } from "./folders.ts";
import { isTextKey, maxOf, minOf, predecessorOf, prefixEnd, successorOf } from "./ranges.ts";
import type { PrefixRange } from "./scan.ts";
import { addSummaries, EMPTY_SUMMARY, type Summary } from "./summary.ts";
import type { SummaryCache } from "./summary-cache.ts";

/**
 * The keys that a list by separator reads after it has skipped a folder, since most of them may be
 * in the next one.
 */
const KEYS_AFTER_SKIP = 8;

export type CollectInput = Pick<
  ListInput,
  "prefix" | "after" | "read" | "timeoutMs" | "admitPage" | "assertRoom"
> &
  Folders & { readonly withEntries: boolean; readonly withSummary: boolean };
/** The next page begins after `next`, which is null at the end. */
export type CollectPage = {
  readonly entries: readonly KeyEntry[];
  readonly summary: Summary;
  readonly next: Key | null;
};

type Dependencies = Pick<AppDeps, "replica" | "store" | "clock" | "limits">;
type LiveKeys = { readonly entries: readonly KeyEntry[]; readonly before: string };

export async function collectPage(
  deps: Dependencies,
  cache: SummaryCache,
  input: CollectInput,
): Promise<CollectPage> {
  const { prefix, after } = input;
  const range = {
    prefix,
    from: after === null ? prefix : maxOf(prefix, successorOf(after)),
    before: prefixEnd(prefix),
  };
  // A list checks this itself. Until then records are stored without changes, so nothing may be
  // cached.
  if (!input.withEntries) await assertSnapshotComplete(deps);
  const live: LiveKeys = input.withEntries
    ? await listLive(deps, range, input)
    : { entries: [], before: range.before };
  const { summary, before } = input.withSummary
    ? await summarize(cache, { ...range, before: live.before }, scanEndMs(deps, input))
    : { summary: EMPTY_SUMMARY, before: live.before };
  // This replica may have discarded its data for a resync during the scan.
  if (input.withSummary) await assertSnapshotComplete(deps);
  return {
    entries: live.entries.filter(({ key }) => key < before),
    summary,
    next: before < range.before ? predecessorOf(before) : null,
  };
}

/** A page ends well before its request times out, however much is left to scan. */
function scanEndMs({ clock, limits }: Dependencies, { timeoutMs }: CollectInput): number {
  return clock.monotonicMs() + Math.min(limits.listEmptyMs, timeoutMs / 4);
}

/** The gateway's records are listed only for a prefix among them. */
function isHidden(key: string, prefix: string): boolean {
  return key.startsWith(CONSUL_PREFIX) && !prefix.startsWith(CONSUL_PREFIX);
}

async function listLive(
  deps: Dependencies,
  range: PrefixRange,
  input: CollectInput,
): Promise<LiveKeys> {
  const { prefix, separator, timeoutMs, admitPage, assertRoom } = input;
  const endMs = scanEndMs(deps, input);
  const sampler = createFolderSampler(prefix, input);
  const entries: KeyEntry[] = [];
  // The empty key is never listed, and would make a short page of the root read on.
  let after: Key | null = input.after ?? ("" as Key);
  let { read } = input;
  let limit = separator === "" ? fixedLimits.listEntriesMax : KEYS_AFTER_SKIP;
  let bytes = 0;
  for (;;) {
    const page = await deps.replica.list({
      prefix,
      after,
      limit,
      delimiter: "",
      read,
      timeoutMs,
      admitPage,
      assertRoom,
    });
    for (const entry of page.entries) {
      if (isHidden(entry.key, prefix) || !isTextKey(entry.key) || !sampler.accept(entry.key))
        continue;
      entries.push(entry);
      bytes += entry.key.length + (entry.value?.byteLength ?? 0);
    }
    if (page.next === null) return { entries, before: range.before };
    const skipped = isHidden(page.next, prefix) ? CONSUL_PREFIX : sampler.truncated.at(-1);
    const isSkipping = skipped !== undefined && page.next.startsWith(skipped);
    const before = minOf(range.before, isSkipping ? prefixEnd(skipped) : successorOf(page.next));
    const room = fixedLimits.listEntriesMax - entries.length;
    const isFull = separator === "" || room === 0 || bytes >= deps.limits.pageBytesMax;
    if (isFull || before === range.before || deps.clock.monotonicMs() >= endMs)
      return { entries, before };
    after = predecessorOf(before);
    read = "local";
    limit = Math.min(room, isSkipping ? KEYS_AFTER_SKIP : 2 * limit);
  }
}

async function summarize(
  cache: SummaryCache,
  range: PrefixRange,
  endMs: number,
): Promise<Summarized> {
  let summary = EMPTY_SUMMARY;
  for (const part of visiblePartsOf(range)) {
    const found = await cache.summarize(part, endMs);
    summary = addSummaries(summary, found.summary);
    if (found.before < part.before) return { summary, before: found.before };
  }
  return { summary, before: range.before };
}

function visiblePartsOf(range: PrefixRange): PrefixRange[] {
  const below = { ...range, before: minOf(range.before, CONSUL_PREFIX) };
  const above = { ...range, from: maxOf(range.from, prefixEnd(CONSUL_PREFIX)) };
  return (isHidden(CONSUL_PREFIX, range.prefix) ? [below, above] : [range]).filter(
    ({ from, before }) => from < before,
  );
}
