/** A learner's requests to the source of its snapshot (RECONFIGURE 3). */

import { EpoxyError } from "../../protocol/errors.ts";
import { purgesTombstones } from "../../protocol/format.ts";
import type {
  CommittedInstance,
  PeerReply,
  PeerReplyOf,
  PeerRequest,
  ReplyHeader,
} from "../../protocol/messages.ts";
import type { InstanceId, ReplicaId } from "../../protocol/types.ts";
import type { Context } from "../core/context.ts";
import { rangesOf } from "../sync/fetch.ts";

/**
 * The transfer's id, its position in the source's changes, and the last name that it has received.
 */
type PageCursor = { readonly copy: number; readonly position: string; readonly after: string };
type Page = PeerReplyOf<"snapshotRecords">;
/**
 * The next page, prefetched while the previous one is stored, so that the source reads while this
 * replica writes. `position` is how far the transfer had applied the source's changes when it
 * requested the page.
 */
type PrefetchedPage = {
  readonly source: ReplicaId;
  readonly transferId: number;
  readonly position: string;
  readonly after: string;
  readonly page: Promise<Page>;
};

export type Prefetch = { next: PrefetchedPage | null };

function requestPage(ctx: Context, source: ReplicaId, after: string): Promise<Page> {
  return requestReply(ctx, source, { kind: "snapshotPage", cursor: after }, "snapshotRecords");
}

/**
 * Uses the prefetched page if it is still valid. A page of an older transfer may lack changes that
 * this one does not replay. A page that predates applied changes may resurrect a tombstone that
 * they purged (TOMBSTONES 9).
 */
export function pageAfter(
  ctx: Context,
  prefetch: Prefetch,
  source: ReplicaId,
  { copy: transferId, position, after }: PageCursor,
): Promise<Page> {
  const ahead = prefetch.next;
  prefetch.next = null;
  const isOfThisTransfer =
    ahead !== null &&
    ahead.source === source &&
    ahead.transferId === transferId &&
    ahead.after === after;
  if (
    isOfThisTransfer &&
    (ahead.position === position || !purgesTombstones(ctx.identity.chain.at(-1) ?? null))
  )
    return ahead.page;
  return requestPage(ctx, source, after);
}

export function prefetchPage(
  ctx: Context,
  prefetch: Prefetch,
  source: ReplicaId,
  { copy: transferId, position }: PageCursor,
  after: string,
): void {
  const page = requestPage(ctx, source, after);
  // The call that uses the page gets the error, and its caller retries. This only prevents an
  // unhandled rejection if the page is unused.
  page.catch(() => undefined);
  prefetch.next = { source, transferId, position, after, page };
}

/**
 * Fetches all of these instances. The snapshot includes their effects, so one that is missing from
 * the log would be executed twice.
 */
export async function fetchInstances(
  ctx: Context,
  source: ReplicaId,
  ids: readonly InstanceId[],
): Promise<readonly CommittedInstance[]> {
  const found = new Map<InstanceId, CommittedInstance>();
  for (let left = ids; left.length > 0; left = left.filter((id) => !found.has(id))) {
    const { instances } = await requestReply(
      ctx,
      source,
      { kind: "downloadInstances", ranges: rangesOf(left) },
      "instances",
    );
    const hasProgress = instances.some(({ id }) => !found.has(id) && ids.includes(id));
    if (!hasProgress)
      throw new EpoxyError(
        "notReady",
        `replica ${source} no longer has the instances that its snapshot ends with: the transfer must restart`,
      );
    for (const instance of instances) found.set(instance.id, instance);
  }
  return [...found.values()];
}

export async function requestReply<K extends PeerReply["kind"]>(
  ctx: Context,
  source: ReplicaId,
  request: PeerRequest,
  kind: K,
): Promise<PeerReplyOf<K>> {
  return (await requestFrom(ctx, source, request, kind)).reply;
}

type SourceResponse<K extends PeerReply["kind"]> = {
  readonly header: ReplyHeader;
  readonly reply: PeerReplyOf<K>;
};

/** Like `requestReply`, but also returns the header, which has the source's epoch. */
export async function requestFrom<K extends PeerReply["kind"]>(
  ctx: Context,
  source: ReplicaId,
  request: PeerRequest,
  kind: K,
): Promise<SourceResponse<K>> {
  const { downloadTimeoutMs: idleTimeoutMs, transferTimeoutMs: timeoutMs } = ctx.limits;
  const { header, reply } = await ctx.peers.request(source, request, {
    timeoutMs,
    idleTimeoutMs,
    signal: ctx.stop.signal,
  });
  if (reply.kind !== kind)
    throw new EpoxyError(
      "notReady",
      `replica ${source} replied: ${reply.kind === "refused" ? reply.message : reply.kind}`,
    );
  return { header, reply: reply as PeerReplyOf<K> };
}
