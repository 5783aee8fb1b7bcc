/**
 * The instances that a replica knows on each footprint (spec/KEYS.md, PROPOSAL 10). An id leaves
 * the index only below the global floor, and this is also true of a Nop. The exception is a Commit
 * that a resync deletes.
 */
import { accessesConflict, footprints } from "./conflict.ts";
import { covers, frontierOf, frontierWithin, maxFrontier, minFrontier } from "./frontier.ts";
import { ownerOf, slotOf } from "./ids.ts";
import type { Limits } from "./limits.ts";
import type {
  Access,
  Footprint,
  Frontier,
  IndexEntry,
  IndexRecord,
  InstanceId,
  OlderEntries,
  Payload,
  Progress,
  View,
  Write,
} from "./types.ts";

/**
 * An index keeps the entries that are not executed here until it is this many times its usual
 * length. Instances that are submitted here depend on these entries, and would have to read the
 * pages for them.
 */
const OPEN_KEPT_FACTOR = 4;

export type Registration = {
  /**
   * Every other registered id whose payload conflicts with this one, once each. Ids that `known`
   * covers may be missing.
   */
  readonly conflicts: readonly InstanceId[];
  /**
   * Enter the id under each footprint of its payload. No write for a footprint that has the id
   * already.
   */
  readonly writes: readonly Write[];
};

/**
 * Finds conflicts and enters `id` in one transaction. So `id` finds every instance that was
 * registered before it, and every later one finds `id`.
 *
 * @param input.known a floor that the instance depends on anyway. null: the caller does not need
 *   the conflicts
 */
export function register(
  view: View,
  input: { id: InstanceId; payload: Payload; known: Frontier | null; progress: Progress },
  limits: Limits,
): Registration {
  const { id, payload, known, progress } = input;
  const found = new Set<InstanceId>();
  const writes: Write[] = [];
  // Most footprints have no index. Records are immutable, so all of these share one.
  const firstRecords: Partial<Record<Access, IndexRecord>> = {};
  for (const [footprint, access] of footprints(payload)) {
    const pages = pagesAbove(view, footprint, known);
    if (pages.length === 0) {
      firstRecords[access] ??= { entries: [{ id, access }] };
      writes.push({ kind: "index", id: footprint, record: firstRecords[access] });
      continue;
    }
    let before: Access | null = null;
    for (const { entries } of pages) {
      for (const entry of entries) {
        if (entry.id === id) before = entry.access;
        else if (accessesConflict(access, entry.access)) found.add(entry.id);
      }
    }
    const merged = before === null ? access : strongest(before, access);
    if (before !== merged)
      writes.push(
        ...withEntry(
          view,
          { footprint, index: pages[0] as IndexRecord, added: { id, access: merged }, progress },
          limits,
        ),
      );
  }
  return { conflicts: [...found], writes };
}

/**
 * A footprint's index, and those of its pages that may have an entry above `known`, newest first.
 * Only a lagging replica needs pages (decision 0017).
 */
export function pagesAbove(
  view: View,
  footprint: Footprint,
  known: Frontier | null,
): IndexRecord[] {
  const pages: IndexRecord[] = [];
  for (let page = view.get("index", footprint); page !== null; ) {
    pages.push(page);
    const { older } = page;
    const isAll =
      known === null ||
      older === undefined ||
      older.last < (pages[0]?.older?.first ?? 0) ||
      frontierWithin(older.upTo, known);
    page = isAll ? null : view.get("index", pageName(footprint, older.last));
  }
  return pages;
}

type Adding = {
  readonly footprint: Footprint;
  readonly index: IndexRecord;
  readonly added: IndexEntry;
  readonly progress: Progress;
};

function withEntry(
  view: View,
  { footprint, index, added, progress }: Adding,
  limits: Limits,
): Write[] {
  const { entries, older } = index;
  const others = entries.filter(
    (entry) => entry.id !== added.id && !covers(progress.globalFloor, entry.id),
  );
  // The usual case needs no sorting.
  const kept = others.length === 0 ? [added] : [...others, added].sort((a, b) => a.id - b.id);
  if (kept.length > limits.indexEntriesMax) {
    const { late, early } = splitOff(kept, progress.executed, limits);
    if (early.length >= limits.indexEntriesMax / 2)
      return withPage(view, footprint, { late, early, older }, progress.globalFloor);
  }
  return [
    {
      kind: "index",
      id: footprint,
      record: older === undefined ? { entries: kept } : { entries: kept, older },
    },
  ];
}

/**
 * The last entries of each column stay in the index, because the floors of other replicas are a
 * little behind. Unexecuted entries stay too, unless there are many: a replica that is receiving a
 * snapshot, or is far behind, executes nothing for hours, and each commit would write a longer
 * list.
 */
function splitOff(
  entries: readonly IndexEntry[],
  executed: Frontier,
  limits: Limits,
): { readonly late: IndexEntry[]; readonly early: IndexEntry[] } {
  const keepsOpen = entries.length <= OPEN_KEPT_FACTOR * limits.indexEntriesMax;
  const late: IndexEntry[] = [];
  const early: IndexEntry[] = [];
  entries.forEach((entry, i) => {
    const next = entries[i + limits.indexLatest];
    const isLate =
      next === undefined ||
      ownerOf(next.id) !== ownerOf(entry.id) ||
      (keepsOpen && !covers(executed, entry.id));
    (isLate ? late : early).push(entry);
  });
  return { late, early };
}

type Split = {
  readonly late: readonly IndexEntry[];
  readonly early: readonly IndexEntry[];
  readonly older: OlderEntries | undefined;
};

/**
 * A write changes no existing page. So the cost of a write does not grow with the entries that an
 * unreachable member keeps from being pruned.
 */
function withPage(
  view: View,
  footprint: Footprint,
  { late, early, older }: Split,
  globalFloor: Frontier,
): Write[] {
  const last = (older?.last ?? 0) + 1;
  let first = older?.first ?? last;
  const page: IndexRecord = older === undefined ? { entries: early } : { entries: early, older };
  const writes: Write[] = [{ kind: "index", id: pageName(footprint, last), record: page }];
  // Each new page drops up to two old ones, if the global floor has passed them.
  for (const end = Math.min(first + 2, last); first < end; first++) {
    const oldest = view.get("index", pageName(footprint, first));
    if (oldest?.entries.some(({ id }) => !covers(globalFloor, id))) break;
    writes.push({ kind: "index", id: pageName(footprint, first), record: null });
  }
  const upTo = maxFrontier([older?.upTo ?? [], topOf(early)]);
  return [
    ...writes,
    { kind: "index", id: footprint, record: { entries: late, older: { first, last, upTo } } },
  ];
}

/**
 * Removes ids above the global floor from a footprint's index and pages. Their records must be
 * deleted with them (TRUNCATION 6a).
 */
export function unregister(
  view: View,
  footprint: Footprint,
  ids: ReadonlySet<InstanceId>,
  globalFloor: Frontier,
): Write[] {
  const [index, ...pages] = pagesAbove(view, footprint, globalFloor);
  if (index === undefined) return [];
  const keptOf = (page: IndexRecord): IndexEntry[] => page.entries.filter(({ id }) => !ids.has(id));
  const { older } = index;
  const entries = keptOf(index);
  if (older === undefined)
    return [{ kind: "index", id: footprint, record: entries.length === 0 ? null : { entries } }];
  const writes: Write[] = [];
  // `upTo` falls to what the pages still have, or the index might not be idle when its last
  // instance is pruned.
  let upTo = minFrontier([older.upTo, globalFloor]);
  for (const [i, page] of pages.entries()) {
    const kept = keptOf(page);
    upTo = maxFrontier([upTo, topOf(kept)]);
    if (kept.length < page.entries.length)
      writes.push({
        kind: "index",
        id: pageName(footprint, older.last - i),
        record: { ...page, entries: kept },
      });
  }
  return [
    ...writes,
    { kind: "index", id: footprint, record: { entries, older: { ...older, upTo } } },
  ];
}

/** The highest slot of each column among ascending entries. */
function topOf(entries: readonly IndexEntry[]): Frontier {
  return frontierOf(new Map(entries.map(({ id }) => [ownerOf(id), slotOf(id)])));
}

/**
 * Whether the global floor has passed all entries of a footprint, so that its index can be dropped.
 */
export function isIdle(index: IndexRecord | null, globalFloor: Frontier): boolean {
  if (index === null) return false;
  return (
    index.entries.every(({ id }) => covers(globalFloor, id)) &&
    (index.older === undefined || frontierWithin(index.older.upTo, globalFloor))
  );
}

/**
 * Drops an idle index. One call drops a limited number of pages, and the last call drops the index
 * itself.
 */
export function dropIndex(index: IndexRecord, footprint: Footprint, limits: Limits): Write[] {
  if (index.older === undefined) return [{ kind: "index", id: footprint, record: null }];
  const { first, last, upTo } = index.older;
  const next = Math.min(last + 1, first + limits.indexPagesDropped);
  const pages = Array.from(
    { length: next - first },
    (_, i): Write => ({ kind: "index", id: pageName(footprint, first + i), record: null }),
  );
  const rest = next > last ? null : { entries: index.entries, older: { first: next, last, upTo } };
  return [...pages, { kind: "index", id: footprint, record: rest }];
}

/** The id of a page's record. No footprint of a command begins with "o". */
export function pageName(footprint: Footprint, page: number): Footprint {
  return `o${page}.${footprint}` as Footprint;
}

/** Two different accesses conflict, taken together, with everything that a write conflicts with. */
function strongest(a: Access, b: Access): Access {
  return a === b ? a : "write";
}
