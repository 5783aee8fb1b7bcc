/**
 * Finds the versions of a key in this datacenter's change stream
 * (spec/KEYS.md, "History and rollback").
 */
import { deletionsOf } from "../../proposals/execution/deleted.ts";
import { hourOfKey } from "../../protocol/idempotency.ts";
import { instanceName, ownerOf } from "../../protocol/ids.ts";
import type { Change, Key, KeyState, LeaseId, PreviousState } from "../../protocol/types.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { ownCursor, type SearchDeps, searchChanges, streamName } from "./search.ts";

/** `lease` is absent if it was not recorded. */
type State = PreviousState & { readonly lease?: LeaseId | null };
export type Source = {
  readonly instance: string | null;
  /** The datacenter that proposed the write; null if it is no longer a member. */
  readonly origin: string | null;
  /**
   * When it was proposed. Before format 7, only instances with an idempotency key have a timestamp.
   */
  readonly atMs: number | null;
  /**
   * Whether `atMs` is only the start of the hour, as for the idempotency keys that the client
   * generates (spec/KEYS.md rule 9).
   */
  readonly isHourOnly: boolean;
};
export type Version = State & Source & { readonly cursor: string };
export type HistoryQuery = {
  readonly key: Key;
  readonly limit: number;
  readonly version: number | undefined;
  readonly cursor: string | undefined;
  /** For the first page: the key's state, read before the search. */
  readonly current: KeyState | undefined;
};
type Page = {
  readonly versions: readonly Version[];
  /** The next older version, if its value is known although its own change has not been found. */
  readonly earlier: Version | undefined;
  readonly cursor: string | null;
  readonly reachMs: number | undefined;
};
type Deps = SearchDeps & Pick<AppDeps, "replica">;

const UNKNOWN_SOURCE: Source = { instance: null, origin: null, atMs: null, isHourOnly: false };

/** @throws EpoxyError badRequest */
export async function findVersions(
  deps: Deps,
  { key, limit, version: wanted, cursor, current }: HistoryQuery,
): Promise<Page> {
  const stream = streamName(deps);
  const isWanted = (version: number): boolean => version > 0 && version === (wanted ?? version);
  const versions: Version[] = [];
  let earlier: Version | undefined;
  if (current !== undefined && isWanted(current.version))
    earlier = { ...stateOf(current), ...UNKNOWN_SOURCE, cursor: "" };
  let isDone = false;
  const searched = await searchChanges(deps, {
    cursor: ownCursor(deps, cursor),
    itemsOf: (change) => keyWrites(change, key),
    needsValues: ({ state }) => isWanted(state.version) || isWanted(state.version - 1),
    take({ state, previous }, change, position) {
      const here = `${stream}:${position}`;
      if (isWanted(state.version))
        versions.push({ ...state, ...sourceOf(deps, change), cursor: here });
      const hasEarlier = previous?.version === state.version - 1 && isWanted(previous.version);
      if (hasEarlier) earlier = { ...previous, ...UNKNOWN_SOURCE, cursor: here };
      else if (isWanted(state.version)) earlier = undefined;
      // A key's versions only grow, even across a purge of its tombstone (spec/TOMBSTONES.md).
      isDone = state.version <= (wanted ?? 1);
      return isDone ? "done" : versions.length === limit ? "full" : "more";
    },
  });
  // The search may end before the oldest change, at a snapshot or a corrupt change.
  let reachMs = searched.cursor === null && !isDone ? searched.atMs : undefined;
  if (cursor === undefined)
    reachMs ??= (await (deps.store.scans ?? deps.store).oldestChange())?.details?.atMs;
  return {
    versions,
    earlier,
    cursor: searched.cursor === null ? null : `${stream}:${searched.cursor}`,
    reachMs,
  };
}

/**
 * The writes of the key in a change. A delete has the state that it replaced even if the change has
 * no previous values.
 */
export function keyWrites(
  change: Change,
  key: Key,
): { state: State; previous: State | undefined }[] {
  const writes = change.writes
    .filter((write) => write.kind === "value")
    .flatMap(({ id, record }, at) =>
      id === key && record !== null
        ? [{ state: stateOf(record), previous: change.previous?.[at] }]
        : [],
    );
  if (writes.length === 0) return writes;
  const deleted = new Map(
    deletionsOf(change).flatMap((each) =>
      each.key === key ? [[each.version, each] as const] : [],
    ),
  );
  return writes.map(({ state, previous }) => {
    const { value = null, lease = null } = deleted.get(state.version) ?? {};
    return {
      state,
      previous: value === null ? previous : { value, lease, version: state.version - 1 },
    };
  });
}

function stateOf({ version, value, lease }: KeyState): State {
  return { version, value, lease: lease ?? null };
}

export function sourceOf({ replica }: Pick<Deps, "replica">, change: Change): Source {
  const origin =
    replica.report().members?.members.find(({ id }) => id === ownerOf(change.instance))?.name ??
    null;
  return { instance: instanceName(change.instance), origin, ...timestampOf(change) };
}

function timestampOf({ writes, details }: Change): Pick<Source, "atMs" | "isHourOnly"> {
  if (details !== undefined) return { atMs: details.atMs, isHourOnly: false };
  for (const { kind, id, record } of writes)
    if (kind === "idempotency" && record !== null)
      return { atMs: record.stampMs, isHourOnly: hourOfKey(id) !== null };
  return { atMs: null, isHourOnly: false };
}
