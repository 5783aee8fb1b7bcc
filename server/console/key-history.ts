/** A key's history in the form that the consoles of earlier releases request. */
import { EpoxyError } from "../../protocol/errors.ts";
import type { Change, Key } from "../../protocol/types.ts";
import { keyWrites, type Source, sourceOf } from "../changes/history.ts";
import { searchChanges } from "../changes/search.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { type JsonBytes, positiveOf, valueToJson } from "../http/json.ts";
import { previewOf, type ValuePreview } from "./value-preview.ts";

type PastVersion = ValuePreview &
  Source & {
    /** The position of the change, with which `pastValue` finds the whole value. */
    readonly position: number;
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
export async function keyHistory(
  deps: Deps,
  key: Key,
  cursor: string | undefined,
): Promise<HistoryPage> {
  const versions: PastVersion[] = [];
  const searched = await searchChanges(deps, {
    cursor,
    itemsOf: (change) => keyWrites(change, key),
    take({ state, previous }, change, position) {
      const source = { position, ...sourceOf(deps, change) };
      versions.push({
        ...previewOf(state),
        ...source,
        previous: previous === undefined ? null : previewOf(previous),
      });
      return state.version === 1 ? "done" : versions.length === VERSIONS_MAX ? "full" : "more";
    },
  });
  return { versions, cursor: searched.cursor };
}

/**
 * The whole value of a version that `keyHistory` has listed.
 * @throws EpoxyError badRequest, notFound
 */
export async function pastValue(
  { store }: Pick<Deps, "store">,
  key: Key,
  query: { readonly position?: string; readonly version?: string },
): Promise<{ readonly value: JsonBytes | null }> {
  const position = positiveOf(query.position, "query.position");
  const version = positiveOf(query.version, "query.version");
  const needsValues = (keysOnly: Change) => keyWrites(keysOnly, key).length > 0;
  const [change] = await (store.scans ?? store).changesBackFrom(`0-${position}`, {
    limit: 1,
    bytesMax: 1,
    needsValues,
  });
  const states =
    change === undefined
      ? []
      : keyWrites(change, key).flatMap(({ state, previous }) => [state, previous]);
  const found = states.find((state) => state?.version === version);
  if (found === undefined)
    throw new EpoxyError(
      "notFound",
      `this datacenter no longer keeps version ${version} of the key`,
    );
  return { value: valueToJson(found.value) };
}
