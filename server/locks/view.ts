/**
 * A lock's keys as this datacenter has executed them (LEASES 22). A view may be stale, so each
 * transaction checks what it relies on.
 */
import type { KeyEntry } from "../../proposals/api.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { emptyKeyState } from "../../protocol/state-machine.ts";
import type { Key } from "../../protocol/types.ts";
import type { AppDeps } from "../http/app-deps.ts";
import * as keys from "./keys.ts";

export type View = ReturnType<typeof emptyView>;

const READ_MS = 5_000;

export function emptyView(name: Key) {
  return {
    name,
    lock: { key: name, ...emptyKeyState } as KeyEntry,
    /** The limit in the marker; null unless the name is a semaphore. */
    limit: null as number | null,
    tailVersion: 0,
    slots: new Map<Key, keys.Slot>(),
    /** The cells that have a value, which is null unless it is an entry. */
    cells: new Map<Key, keys.Waiter | null>(),
    /** In the order of their turns, as of the last `sortWaiters`. */
    waiters: [] as keys.Waiter[],
  };
}

export function isKeyOf(name: Key, key: Key): boolean {
  if (key === name || !key.startsWith(name)) return key === name;
  return keys.nameOf(key) === name || key === keys.tailKey(name);
}

export function apply(view: View, entry: KeyEntry): void {
  const { name, slots, cells } = view;
  const { value, ...slot } = entry;
  if (entry.key === name) {
    view.lock = entry;
    view.limit = name.length > keys.NAME_BYTES_MAX ? null : keys.limitIn(value);
  } else if (entry.key === keys.tailKey(name)) view.tailVersion = entry.version;
  else if (value === null) (keys.isSlot(entry.key) ? slots : cells).delete(entry.key);
  else if (keys.isSlot(entry.key)) slots.set(entry.key, slot);
  else {
    const parsed = keys.parseEntry(entry);
    cells.set(entry.key, parsed && (({ owner: _, ...waiter }) => waiter)(parsed));
  }
}

type Ranked = Pick<keys.Waiter, "ticket" | "lease">;
export const isBefore = (a: Ranked, b: Ranked) =>
  a.ticket < b.ticket || (a.ticket === b.ticket && a.lease < b.lease);

export function sortWaiters(view: View): void {
  const waiters = [...view.cells.values()].filter((waiter) => waiter !== null);
  view.waiters = waiters.sort((a, b) => (isBefore(a, b) ? -1 : Number(isBefore(b, a))));
}

export async function readHere({ replica }: Pick<AppDeps, "replica">, key: Key) {
  return { key, ...(await replica.read(key, "local", READ_MS)) };
}

/**
 * Reads the tail before the entries, so the view has each entry up to that version. It is the state
 * at one point of the change stream once the changes after `position` are applied.
 * @param needsPosition otherwise a name without entries and slots gets none, and costs no list
 */
export async function readView(
  deps: Pick<AppDeps, "replica" | "store">,
  name: Key,
  needsPosition: boolean,
): Promise<{ readonly view: View; readonly position: string | null }> {
  const position = needsPosition ? await deps.store.lastChange() : null;
  const [view, prefix] = [emptyView(name), `${name}/.lock/`];
  const hasQueue = name.length <= keys.NAME_BYTES_MAX;
  const reads = (hasQueue ? [name, keys.tailKey(name)] : [name]).map((key) => readHere(deps, key));
  for (const entry of await Promise.all(reads)) apply(view, entry);
  if (!hasQueue) return { view, position };
  if (!needsPosition) {
    const any = await deps.store.recordIds("value", { prefix, after: null, limit: 1, live: true });
    return any.length === 0 ? { view, position } : readView(deps, name, true);
  }
  const list = { prefix, limit: fixedLimits.listEntriesMax, delimiter: "", timeoutMs: READ_MS };
  for (let after: Key | null = null; ; ) {
    const page = await deps.replica.list({ ...list, after, read: "local" });
    for (const entry of page.entries) if (keys.nameOf(entry.key) === name) apply(view, entry);
    after = page.next;
    if (after === null) return { view, position };
  }
}
