/** The past versions of a key, from this datacenter's change stream. */
import { deletionsOf } from "../../proposals/execution/deleted.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { hourOfKey } from "../../protocol/idempotency.ts";
import { instanceName, ownerOf } from "../../protocol/ids.ts";
import type { Change, Key, PreviousState } from "../../protocol/types.ts";
import { searchChanges } from "../changes/search.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { expected, type JsonBytes, valueToJson } from "../http/json.ts";
import { previewOf, type ValuePreview } from "./value-preview.ts";

export type PastVersion = ValuePreview & {
  /** The position of the change, with which `pastValue` finds the whole value. */
  readonly position: number;
  readonly instance: string;
  /** The datacenter that proposed the write; null if it is no longer a member. */
  readonly origin: string | null;
  /** When it was proposed. Before format 7, only instances with an idempotency key have a timestamp. */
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

const VERSIONS_MAX = 20;

/** @throws EpoxyError badRequest */
export async function keyHistory(deps: Deps, key: Key, cursor: string | undefined): Promise<HistoryPage> {
  const members = deps.replica.report().members?.members ?? [];
  const versions: PastVersion[] = [];
  const searched = await searchChanges(deps, {
    cursor,
    itemsOf: (change) => writesOf(change, key),
    take({ state, previous }, change, position) {
      const origin = members.find(({ id }) => id === ownerOf(change.instance))?.name ?? null;
      const source = { position, instance: instanceName(change.instance), origin, ...timestampOf(change) };
      versions.push({ ...previewOf(state), ...source, previous: previous === undefined ? null : previewOf(previous) });
      return state.version === 1 ? "done" : versions.length === VERSIONS_MAX ? "full" : "more";
    },
  });
  return { versions, cursor: searched.cursor };
}

/** The whole value of a version that `keyHistory` has listed. @throws EpoxyError badRequest, notFound */
export async function pastValue(
  { store }: Pick<Deps, "store">,
  key: Key,
  query: { readonly position?: string; readonly version?: string },
): Promise<{ readonly value: JsonBytes | null }> {
  const [position, version] = [positiveOf(query.position, "query.position"), positiveOf(query.version, "query.version")];
  const needsValues = (keysOnly: Change) => writesOf(keysOnly, key).length > 0;
  const [change] = await (store.scans ?? store).changesBackFrom(`0-${position}`, { limit: 1, bytesMax: 1, needsValues });
  const states = change === undefined ? [] : writesOf(change, key).flatMap(({ state, previous }) => [state, previous]);
  const found = states.find((state) => state?.version === version);
  if (found === undefined) throw new EpoxyError("notFound", `this datacenter no longer keeps version ${version} of the key`);
  return { value: valueToJson(found.value) };
}

/** The writes of the key in a change. A delete has the state that it replaced even if no one watched for previous values. */
export function writesOf(change: Change, key: Key): { state: PreviousState; previous: PreviousState | undefined }[] {
  const writes = change.writes
    .filter((write) => write.kind === "value")
    .flatMap(({ id, record }, at) => (id === key && record !== null ? [{ state: record, previous: change.previous?.[at] }] : []));
  if (writes.length === 0 || change.previous !== undefined) return writes;
  const deleted = new Map(deletionsOf(change).flatMap(({ version, value, ...of }) => (of.key === key ? [[version, value] as const] : [])));
  return writes.map(({ state }) => {
    const value = deleted.get(state.version) ?? null;
    return { state, previous: value === null ? undefined : { value, version: state.version - 1 } };
  });
}

function timestampOf({ writes, details }: Change): Pick<PastVersion, "atMs" | "isHourOnly"> {
  if (details !== undefined) return { atMs: details.atMs, isHourOnly: false };
  for (const { kind, id, record } of writes)
    if (kind === "row" && record !== null) return { atMs: record.stampMs, isHourOnly: hourOfKey(id) !== null };
  return { atMs: null, isHourOnly: false };
}

function positiveOf(text: string | undefined, where: string): number {
  if (!/^[1-9]\d{0,15}$/.test(text ?? "") || !Number.isSafeInteger(Number(text))) throw expected(where, "a positive integer");
  return Number(text);
}
