/**
 * Remembers the differences that this process has found, for reports and for the backups of the
 * members that differ (INTEGRITY 11 and 12).
 */

import type { Difference } from "../../protocol/comparison.ts";
import type { ReplicaId } from "../../protocol/types.ts";
import { bounds } from "../../protocol/wire/bounds.ts";
import type { Replica } from "../api.ts";
import type { Context } from "../core/context.ts";
import { about } from "../core/log-subject.ts";
import { type Compared, compareNames, hasAll, memberIds, reachableMembers } from "./compare.ts";
import { handleInspect, type Inspected, inspectAt, inspectWith, type Query } from "./inspect.ts";

export type KnownDifferences = {
  /** The differences of current members. */
  list(): readonly Difference[];
  /** @param isCompared whether the comparison covered a name */
  remember(compared: Compared, isCompared: (name: string) => boolean): void;
  /** Compares these records with the reachable members, and remembers the result. */
  confirm(names: readonly string[]): Promise<readonly Difference[]>;
  readonly own: Replica["ownDifferences"];
  /** Responds to an Inspect of the member `from`. @throws EpoxyError notReady */
  reply(query: Query, from: ReplicaId | 0): Promise<Inspected>;
};

/** Bounds the memory, the log and the work of each step. `epoxy verify` prints all differences. */
export const KNOWN_MAX = 100;
/**
 * In place of a record's name, this requests the names on which the sender is known to differ. No
 * record has this name, so a build that does not know it replies with none (INTEGRITY 12).
 */
const DIFFERENCES = "differences";

export function createKnownDifferences(ctx: Context): KnownDifferences {
  let known: readonly Difference[] = [];

  /**
   * A difference is cleared only if all members agree, since an absent one may be the only one
   * that has the record.
   */
  function remember(compared: Compared, isCompared: (name: string) => boolean): void {
    const isSame = (a: Difference) => (b: Difference) =>
      a.replica === b.replica && a.name === b.name;
    const isGone = (old: Difference): boolean =>
      hasAll(ctx, compared) &&
      isCompared(old.name) &&
      !compared.changing.includes(old.name) &&
      !compared.differences.some(isSame(old));
    const kept = known.filter((old) => memberIds(ctx).includes(old.replica) && !isGone(old));
    const added = compared.differences
      .filter((found) => !kept.some(isSame(found)))
      .slice(0, KNOWN_MAX - kept.length);
    for (const { replica, name, kind } of added)
      about(ctx.log, { peer: replica }).error(
        { record: name, difference: kind },
        `a record ${kind === "corrupt" ? "is corrupt" : "differs between datacenters"}: run epoxy verify`,
      );
    known = [...kept, ...added];
  }

  async function confirm(names: readonly string[]): Promise<readonly Difference[]> {
    if (names.length === 0) return [];
    const compared = await compareNames(ctx, reachableMembers(ctx), names);
    remember(compared, (name) => names.includes(name));
    return compared.differences;
  }

  return {
    list: () => known.filter(({ replica }) => memberIds(ctx).includes(replica)),
    remember,
    confirm,
    async own(timeoutMs) {
      // A peer's report may be outdated, so only this replica's own comparison counts.
      const confirmed = await confirm(await reportedNames(ctx, reachableMembers(ctx), timeoutMs));
      const self = ctx.identity.replica?.self;
      return [...known, ...confirmed].filter(({ replica }) => replica === self);
    },
    reply(query, from) {
      if (query.names?.[0] !== DIFFERENCES) return handleInspect(ctx, query);
      const ofSender = known.filter(({ replica }) => replica === from);
      return replyWithNames(ctx, ofSender);
    },
  };
}

/** The names on which these peers know this replica to differ. */
async function reportedNames(
  ctx: Context,
  peers: readonly ReplicaId[],
  timeoutMs: number,
): Promise<string[]> {
  const replies = await Promise.all(
    peers.map((id) => inspectAt(ctx, id, { names: [DIFFERENCES] }, timeoutMs)),
  );
  const records = replies.flatMap((reply) => (reply.kind === "inspected" && reply.records) || []);
  return [...new Set(records.map(({ name }) => name))].slice(0, bounds.StateNames);
}

function replyWithNames(ctx: Context, differences: readonly Difference[]): Promise<Inspected> {
  return inspectWith(ctx, async () => ({
    records: differences.map(({ name }) => ({ name, condition: "intact", version: 0, hash: 0 })),
    count: differences.length,
    next: null,
  }));
}
