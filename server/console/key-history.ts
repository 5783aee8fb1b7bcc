/** The past versions of a key, from this datacenter's change stream. The stream has no index by key, so it is searched backwards in pages. */
import { changeBytes, FIRST_PAGE_SIZE, nextPageSize, READ_TOGETHER, sumOf } from "../../proposals/core/page-size.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { hourOfKey } from "../../protocol/idempotency.ts";
import { instanceName, ownerOf } from "../../protocol/ids.ts";
import type { Change, Key, PreviousState } from "../../protocol/types.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { expected, type JsonBytes, valueToJson } from "../http/json.ts";
import { previewOf, type ValuePreview } from "./value-preview.ts";

export type PastVersion = ValuePreview & {
  /** The position of the change, with which `pastValue` finds the whole value. */
  readonly position: number;
  readonly instance: string;
  /** The datacenter that proposed the write; null if it is no longer a member. */
  readonly origin: string | null;
  /** By the origin's clock. Only instances with an idempotency key have a timestamp. */
  readonly atMs: number | null;
  /** Whether `atMs` is only the start of the hour, as for the idempotency keys that the client generates (spec/KEYS.md rule 9). */
  readonly isHourOnly: boolean;
  /** The state that it replaced, if the change has it. */
  readonly previous: ValuePreview | null;
};
export type HistoryPage = {
  /** The newest first. A page can be empty although older versions exist. */
  readonly versions: readonly PastVersion[];
  /** Continues the search. null: version 1 was found, or no older change is kept. */
  readonly cursor: string | null;
};
type Deps = Pick<AppDeps, "replica" | "store" | "limits" | "clock">;
/** The search continues in the change at `position`, below the value write with this index. */
type Cursor = { readonly position: number; readonly index: number };

/** The bounds of one request, together with `limits.pageBytesMax`. */
const VERSIONS_MAX = 20;
const CHANGES_MAX = 10_000;
const SEARCH_MS_MAX = 1_000;

/** @throws EpoxyError badRequest */
export async function keyHistory(deps: Deps, key: Key, cursor: string | undefined): Promise<HistoryPage> {
  const { limits, clock, replica } = deps;
  const store = deps.store.scans ?? deps.store;
  const given = cursor === undefined ? null : parseCursor(cursor);
  const last = Number((await store.lastChange()).split("-").at(-1));
  const members = replica.report().members?.members ?? [];
  const deadlineMs = clock.monotonicMs() + SEARCH_MS_MAX;
  const versions: PastVersion[] = [];
  const first = Math.min(given?.position ?? last, last);
  let [end, count, bytes] = [first, FIRST_PAGE_SIZE, 0];
  while (end > 0) {
    count = Math.min(count, end);
    const changes = (await store.changes(`0-${end - count}`, count))?.changes.map(({ change }) => change) ?? [];
    if (changes.length < count) {
      // The range includes a trimmed or corrupt change. Smaller ranges reach the changes after it.
      if (count === 1) break;
      count = Math.ceil(count / 2);
      continue;
    }
    for (const change of changes.toReversed()) {
      for (const { index, state, previous } of writesOf(change, key).reverse()) {
        if (end === given?.position && index >= given.index) continue;
        const origin = members.find(({ id }) => id === ownerOf(change.instance))?.name ?? null;
        const source = { position: end, instance: instanceName(change.instance), origin, ...timestampOf(change) };
        versions.push({ ...previewOf(state), ...source, previous: previous === undefined ? null : previewOf(previous) });
        if (state.version === 1) return { versions, cursor: null };
        if (versions.length === VERSIONS_MAX) return { versions, cursor: `${end}.${index}` };
      }
      end--;
    }
    const sizes = changes.map(changeBytes);
    bytes += sumOf(sizes);
    const isSpent = first - end >= CHANGES_MAX || bytes >= limits.pageBytesMax || clock.monotonicMs() >= deadlineMs;
    if (isSpent && end > 0) return { versions, cursor: String(end) };
    count = nextPageSize(sizes, limits.pageBytesMax, Math.min(2 * count, READ_TOGETHER.most));
  }
  return { versions, cursor: null };
}

/** The whole value of a version that `keyHistory` has listed. @throws EpoxyError badRequest, notFound */
export async function pastValue(
  { store }: Pick<Deps, "store">,
  key: Key,
  query: { readonly position?: string; readonly version?: string },
): Promise<{ readonly value: JsonBytes | null }> {
  const [position, version] = [positiveOf(query.position, "query.position"), positiveOf(query.version, "query.version")];
  const change = (await store.changes(`0-${position - 1}`, 1))?.changes[0]?.change;
  const states = change === undefined ? [] : writesOf(change, key).flatMap(({ state, previous }) => [state, previous]);
  const found = states.find((state) => state?.version === version);
  if (found === undefined) throw new EpoxyError("notFound", `this datacenter no longer keeps version ${version} of the key`);
  return { value: valueToJson(found.value) };
}

/** `index` counts only the writes of this key, so that a cursor says nothing about the other keys of the change. */
function writesOf(change: Change, key: Key): { index: number; state: PreviousState; previous: PreviousState | undefined }[] {
  return change.writes
    .filter((write) => write.kind === "value")
    .flatMap(({ id, record }, at) => (id === key && record !== null ? [{ state: record, previous: change.previous?.[at] }] : []))
    .map((write, index) => ({ ...write, index }));
}

function timestampOf({ writes }: Change): Pick<PastVersion, "atMs" | "isHourOnly"> {
  for (const { kind, id, record } of writes)
    if (kind === "row" && record !== null) return { atMs: record.stampMs, isHourOnly: hourOfKey(id) !== null };
  return { atMs: null, isHourOnly: false };
}

function parseCursor(text: string): Cursor {
  const [, position, index = "Infinity"] = /^(\d{1,15})(?:\.(\d{1,9}))?$/.exec(text) ?? [];
  if (position === undefined) throw expected("query.cursor", "the cursor of an earlier response");
  return { position: Number(position), index: Number(index) };
}

function positiveOf(text: string | undefined, where: string): number {
  if (!/^[1-9]\d{0,15}$/.test(text ?? "") || !Number.isSafeInteger(Number(text))) throw expected(where, "a positive integer");
  return Number(text);
}
