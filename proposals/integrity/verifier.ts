/**
 * Runs the comparison for `epoxy verify` and in the background, and remembers the differences for
 * reports (INTEGRITY 11).
 */

import type { Difference } from "../../protocol/comparison.ts";
import { RECORDS_END, stateName } from "../../protocol/state-names.ts";
import type { ReplicaId } from "../../protocol/types.ts";
import { bounds } from "../../protocol/wire/bounds.ts";
import type { ComparedPage, Replica, VerificationReport } from "../api.ts";
import { type Context, membersOf, suspected } from "../core/context.ts";
import { about } from "../core/log-subject.ts";
import { permits } from "../core/status.ts";
import { type Compared, compareNames, comparePage } from "./compare.ts";
import {
  checkTotals,
  handleInspect,
  type Inspected,
  inspectAt,
  inspectWith,
  PAGE,
  type Query,
} from "./inspect.ts";
import { randomPageStart } from "./random-start.ts";

export type Verifier = Pick<Replica, "verifyPage" | "ownDifferences"> & {
  /** Responds to an Inspect of the member `from`. @throws EpoxyError notReady */
  reply(query: Query, from: ReplicaId | 0): Promise<Inspected>;
  /** One step of the background loop. */
  step(): Promise<void>;
  /** Looks for lost names and instances, unless the last count is too recent for its cost. */
  countIfDue(): Promise<void>;
  report(): VerificationReport;
};

/** At the default interval of 30 s, a day has 2.9 million records. */
const BACKGROUND_RECORDS = 1_024;
/** Bounds the memory, the log and the work of each step. `epoxy verify` prints all differences. */
const KNOWN_MAX = 100;
/** A count scans the whole index, so it gets this share of the time. */
const COUNT = { share: 0.001, everyMsMax: 3_600_000 };
/**
 * In place of a record's name, this requests the names on which the sender is known to differ. No
 * record has this name, so a build that does not know it replies with none (INTEGRITY 12).
 */
const DIFFERENCES = "differences";
const FIRST_KEY = stateName("value", "");

/** One comparison of all keys and leases. It wraps around, and ends where it began. */
type Pass = {
  /** The start of the next page. */
  from: string;
  readonly end: string;
  /** Whether every member has taken part in every page. */
  isComplete: boolean;
};

function passFrom(from: string): Pass {
  return { from, end: from === FIRST_KEY ? RECORDS_END : from, isComplete: true };
}

export function createVerifier(ctx: Context): Verifier {
  let known: readonly Difference[] = [];
  let pass: Pass | null = null;
  let idempotencyFrom = "";
  let countDueMs = 0;
  let completedAtMs: number | null = null;

  const memberIds = (): ReplicaId[] => membersOf(ctx)?.members.map(({ id }) => id) ?? [];
  const peers = (): ReplicaId[] => memberIds().filter((id) => id !== ctx.identity.replica?.self);
  const reachablePeers = (): ReplicaId[] => peers().filter((id) => !suspected(ctx, id));
  const hasAll = ({ members }: Compared): boolean =>
    members.filter(({ unverified }) => unverified === null).length === memberIds().length;

  /**
   * A difference is cleared only if all members agree, since an absent one may be the only one
   * that has the record.
   */
  function remember(compared: Compared, isCompared: (name: string) => boolean): void {
    const isSame = (a: Difference) => (b: Difference) =>
      a.replica === b.replica && a.name === b.name;
    const isGone = (old: Difference): boolean =>
      hasAll(compared) &&
      isCompared(old.name) &&
      !compared.changing.includes(old.name) &&
      !compared.differences.some(isSame(old));
    const kept = known.filter((old) => memberIds().includes(old.replica) && !isGone(old));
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

  async function verify(
    others: readonly ReplicaId[],
    from: string,
    limit: number,
  ): Promise<ComparedPage> {
    const page = await comparePage(ctx, others, from, limit);
    remember(page, (name) => name >= from && (page.next === null || name < page.next));
    ctx.meter.count("epoxy_verified_records_total", {}, page.count);
    return page;
  }

  async function confirm(names: readonly string[]): Promise<readonly Difference[]> {
    if (names.length === 0) return [];
    const compared = await compareNames(ctx, reachablePeers(), names);
    remember(compared, (name) => names.includes(name));
    return compared.differences;
  }

  async function countIfDue(): Promise<void> {
    const startMs = ctx.clock.monotonicMs();
    if (startMs < countDueMs || !permits(ctx, "compareRecords")) return;
    await checkTotals(ctx);
    countDueMs =
      startMs + Math.min(COUNT.everyMsMax, (ctx.clock.monotonicMs() - startMs) / COUNT.share);
  }

  async function compareNextPage(): Promise<void> {
    pass ??= passFrom(await randomPageStart(ctx, FIRST_KEY, BACKGROUND_RECORDS));
    const { from, end } = pass;
    const page = await verify(reachablePeers(), from, BACKGROUND_RECORDS);
    pass.isComplete &&= hasAll(page);
    pass.from = page.next ?? FIRST_KEY;
    if (from >= end || (page.next ?? RECORDS_END) < end) return;
    const { isComplete } = pass;
    pass = passFrom(pass.from);
    // Redis serves nothing else while it counts, so it counts only once in a pass.
    await countIfDue();
    if (isComplete) completedAtMs = ctx.clock.wallMs();
  }

  return {
    verifyPage: ({ from, skip = [] }) =>
      verify(
        peers().filter((id) => !skip.includes(id)),
        from,
        PAGE.limit,
      ),
    async ownDifferences(timeoutMs) {
      const reported = await reportedNames(ctx, reachablePeers(), timeoutMs);
      // A peer's report may be outdated, so only this replica's own comparison counts.
      const confirmed = await confirm(reported);
      return [...known, ...confirmed].filter(({ replica }) => replica === ctx.identity.replica?.self);
    },
    reply: (query, from) =>
      query.names?.[0] === DIFFERENCES
        ? replyWithNames(ctx, known.filter(({ replica }) => replica === from))
        : handleInspect(ctx, query),
    async step() {
      if (!permits(ctx, "compareRecords")) return;
      const own = await ctx.store.integrity.inspect({
        ...PAGE,
        from: idempotencyFrom,
        before: FIRST_KEY,
        limit: BACKGROUND_RECORDS,
      });
      idempotencyFrom = own.next ?? "";
      const names = [
        ...new Set([...known, ...own.records.slice(0, KNOWN_MAX)].map(({ name }) => name)),
      ];
      await confirm(names);
      await compareNextPage();
    },
    countIfDue,
    report: () => ({
      differences: known.filter(({ replica }) => memberIds().includes(replica)),
      completedAtMs,
    }),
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
