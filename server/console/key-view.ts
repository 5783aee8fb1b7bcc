/**
 * The console's data for one key: its value, its last versions, and the instances that touched it,
 * with their dependencies.
 */

import { FIRST_PAGE_SIZE, nextPageSize, sumOf } from "../../proposals/core/page-size.ts";
import { keyFootprint } from "../../protocol/conflict.ts";
import { hasDep } from "../../protocol/deps.ts";
import { instanceName, slotOf } from "../../protocol/ids.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Command, InstanceId, InstanceRecord, Key, LeaseId } from "../../protocol/types.ts";
import { earlierFirst } from "../../protocol/value.ts";
import { valueWeight } from "../../protocol/wire/weight.ts";
import { keyWrites } from "../changes/history.ts";
import { searchChanges } from "../changes/search.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { type JsonBytes, keyToJson } from "../http/json.ts";
import { previewOf, type ValuePreview } from "./value-preview.ts";

export type KeyView = {
  readonly key: JsonBytes;
  /** In this datacenter. */
  readonly value: JsonBytes | null;
  readonly valueBytes: number | null;
  readonly version: number;
  /** Absent: the key has none. */
  readonly lease: LeaseId | undefined;
  /** The versions among the last `changesSearched` changes of this datacenter, the newest first. */
  readonly versions: readonly (Omit<Version, "instance"> & { readonly instance: string })[];
  readonly changesSearched: number;
  /** The newest ones that are still in this log, each after those that it depends on. */
  readonly instances: readonly InstanceNode[];
};
export type InstanceNode = {
  readonly instance: string;
  readonly status: string;
  readonly path: string | null;
  readonly what: string;
  /** Only dependencies on instances in this view, without the transitive ones. */
  readonly deps: readonly string[];
};
type Deps = Pick<AppDeps, "replica" | "store" | "limits" | "clock">;

const VERSIONS_MAX = 10;
const INSTANCES_MAX = 12;
/**
 * Bounds the search, as does `limits.pageBytesMax`: each open page polls it, and on Redis over the
 * connection that votes use.
 */
const CHANGES_MAX = 4_000;

export async function keyView(deps: Deps, key: Key): Promise<KeyView> {
  const state = await deps.replica.read(key, "local", fixedLimits.timeoutDefaultMs);
  const { versions, searched } = await lastVersions(deps, key);
  const known = versions.map(({ instance }) => instance);
  const [index] = await deps.store.read("index", [keyFootprint(key)]);
  const indexed = (index?.entries ?? []).map(({ id }) => id).sort((a, b) => slotOf(b) - slotOf(a));
  return {
    key: keyToJson(key),
    ...previewOf(state),
    lease: state.lease,
    versions: versions.map((each) => ({ ...each, instance: instanceName(each.instance) })),
    changesSearched: searched,
    instances: graphOf(await firstInstances(deps, [...new Set([...known, ...indexed])]), key),
  };
}

/** The first instances of `ids`, about `limits.pageBytesMax` of them. */
async function firstInstances(
  { store, limits }: Deps,
  ids: readonly InstanceId[],
): Promise<InstanceRecord[]> {
  const records: InstanceRecord[] = [];
  let count = FIRST_PAGE_SIZE;
  for (let at = 0, bytes = 0; at < ids.length && bytes < limits.pageBytesMax; ) {
    const together = ids.slice(at, at + count);
    const found = (await store.read("instance", together.map(instanceName))).filter(
      (record) => record !== null,
    );
    const sizes = found.map(({ value }) => (value === null ? 0 : valueWeight(value)));
    records.push(...found);
    at += together.length;
    bytes += sumOf(sizes);
    count = nextPageSize(sizes, limits.pageBytesMax);
  }
  return records;
}

type Version = ValuePreview & { readonly instance: InstanceId };

async function lastVersions(
  deps: Deps,
  key: Key,
): Promise<{ versions: Version[]; searched: number }> {
  const versions: Version[] = [];
  const { changes } = await searchChanges(deps, {
    changesMax: CHANGES_MAX,
    itemsOf: (change) => keyWrites(change, key),
    needsValues: ({ state }) => state.value !== null,
    take: ({ state }, { instance }) =>
      versions.push({ ...previewOf(state), instance }) < VERSIONS_MAX ? "more" : "done",
  });
  return { versions, searched: changes };
}

/** Exported for its test. */
export function graphOf(records: readonly InstanceRecord[], key: Key): InstanceNode[] {
  const touching = records
    .map((record) => ({ record, what: commandsOn(record, key) }))
    .filter(({ what }) => what !== "");
  const depends = (a: InstanceRecord, b: InstanceRecord) => a.id !== b.id && hasDep(a.deps, b.id);
  const depth = new Map(
    touching.map(({ record }) => [
      record.id,
      touching.filter((other) => depends(record, other.record)).length,
    ]),
  );
  const newest = touching
    .sort(
      (a, b) =>
        (depth.get(a.record.id) ?? 0) - (depth.get(b.record.id) ?? 0) ||
        earlierFirst(a.record, b.record),
    )
    .slice(-INSTANCES_MAX);
  const shown = newest.map(({ record }) => record);
  /**
   * Transitive reduction: false if the edges a→b and b→c already imply a→c. Instances in a cycle
   * keep all their edges.
   */
  const isDirect = (a: InstanceRecord, c: InstanceRecord) =>
    !shown.some((b) => depends(a, b) && depends(b, c) && !depends(b, a) && !depends(c, b));
  return newest.map(({ record, what }) => ({
    instance: instanceName(record.id),
    status: record.executed ? "executed" : record.phase,
    path: record.path,
    what,
    deps: shown
      .filter((other) => depends(record, other) && isDirect(record, other))
      .map((other) => instanceName(other.id)),
  }));
}

/** The instance's commands on the key in a few words; "" when it does not touch the key. */
function commandsOn({ value, initPayload }: InstanceRecord, key: Key): string {
  if (value === "nop")
    return initPayload === null ? "" : commandsOf(initPayload.entries, key, "abandoned: ");
  return value === null ? "" : commandsOf(value.entries, key, "");
}

function commandsOf(
  entries: readonly { readonly commands: readonly Command[] }[],
  key: Key,
  before: string,
): string {
  const found = entries.flatMap(({ commands }) =>
    commands.flatMap((command) => wordsOf(command, key)),
  );
  if (found.length === 0) return "";
  return `${before}${found[0]}${found.length === 1 ? "" : ` and ${found.length - 1} more`}`;
}

function wordsOf(command: Command, key: Key): string[] {
  if (command.kind !== "txn") return "key" in command && command.key === key ? [command.kind] : [];
  const touches =
    command.checks.some((check) => check.key === key) ||
    command.commands.some((inner) => inner.key === key);
  return touches ? ["txn"] : [];
}
