/**
 * Finds the versions in the change stream that are newer than their key's record (INTEGRITY 7a).
 * This needs no list of the lost keys, which PostgreSQL cannot give if every member has lost them.
 */
import { READ_TOGETHER } from "../../proposals/core/page-size.ts";
import { emptyKeyState } from "../../protocol/state-machine.ts";
import type { Key, LeaseId } from "../../protocol/types.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { sourceOf } from "./history.ts";
import { ownCursor, type SearchDeps, searchChanges, streamName } from "./search.ts";

/** Version 0 is the purge of the key's tombstone. */
type LostVersion = {
  readonly key: Key;
  readonly version: number;
  readonly value: Uint8Array | null;
  readonly lease: LeaseId | null;
  readonly atMs: number | null;
};

/** The writes whose records one request reads. */
const WRITES_MAX = 2_048;

/** @throws EpoxyError badRequest */
export async function findLostVersions(
  deps: SearchDeps & Pick<AppDeps, "replica">,
  cursor: string | undefined,
): Promise<{ readonly versions: readonly LostVersion[]; readonly cursor: string | null }> {
  const written: LostVersion[] = [];
  const searched = await searchChanges(deps, {
    cursor: ownCursor(deps, cursor),
    itemsOf: ({ writes }) => writes.filter((write) => write.kind === "value"),
    take({ id, record }, change) {
      const { version, value, lease = null } = record ?? emptyKeyState;
      if (id !== "")
        written.push({ key: id as Key, version, value, lease, atMs: sourceOf(deps, change).atMs });
      return written.length < WRITES_MAX ? "more" : "full";
    },
  });
  // The records are read after the changes, so an intact one is at least as new.
  const stored = new Map<Key, number | undefined>();
  for (const keys = [...new Set(written.map(({ key }) => key))]; keys.length > 0; ) {
    const some = keys.splice(0, READ_TOGETHER.least);
    const states = await deps.store.integrity.readIntact("value", some);
    for (const [i, key] of some.entries()) stored.set(key, states[i]?.version);
  }
  return {
    versions: written.filter(({ key, version }) => version > (stored.get(key) ?? -1)),
    cursor: searched.cursor === null ? null : `${streamName(deps)}:${searched.cursor}`,
  };
}
