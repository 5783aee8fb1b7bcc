/**
 * Gives a joining replica its id and the config chain, which can outgrow a message, and starts its
 * transfer (RECONFIGURE 3).
 */
import type { Chain } from "../../protocol/chain.ts";
import type { PeerReply, PeerRequest, PeerRequestOf } from "../../protocol/messages.ts";
import type { ChainLink, Epoch } from "../../protocol/types.ts";

/**
 * The receiver rewrites its whole chain for each page, so pages are large. This size still arrives
 * in time at 1 Mbit/s.
 */
const PAGE_BYTES_MAX = 1024 * 1024;

/**
 * @returns the reply to `request`, or the first reply that is not ok. After a failure, the next
 *   call continues with the missing pages
 */
export async function sendChain(
  send: (request: PeerRequest) => Promise<PeerReply>,
  request: PeerRequestOf<"beginLearning">,
): Promise<PeerReply> {
  const pages = pagesOf(request.links);
  if (pages.length === 1) return send(request);
  const fetchLastOf = (links: Chain) =>
    send({ kind: "fetchConfig", afterEpoch: ((links.at(-1) as ChainLink).epoch - 1) as Epoch });
  for (const links of pages) {
    const found = await fetchLastOf(links);
    if (hasLinks(found)) continue;
    const needsId = found.kind === "notVoting" && links === pages[0];
    // The replica workflow cannot transfer without sources. It starts over as soon as it gets
    // another learnId.
    const reply = await send(
      needsId
        ? { ...request, learnId: `${request.learnId}/chain`, links, sources: [] }
        : { kind: "updateConfig", links },
    );
    if (reply.kind !== "ok") return reply;
  }
  // UpdateConfig also replies ok to links of a format that the receiver does not know.
  if (!hasLinks(await fetchLastOf(request.links)))
    return {
      kind: "refused",
      code: "notReady",
      message: "the joining replica has not stored all of the cluster's configurations",
    };
  return send({ ...request, links: [] });
}

function hasLinks(reply: PeerReply): boolean {
  return reply.kind === "config" && reply.links.length > 0;
}

function pagesOf(chain: Chain): Chain[] {
  const pages: ChainLink[][] = [];
  let roomBytes = 0;
  for (const link of chain) {
    // An estimate suffices, since a message may have several times the size of a page.
    const bytes = JSON.stringify(link).length;
    if (bytes > roomBytes) {
      pages.push([]);
      roomBytes = PAGE_BYTES_MAX;
    }
    pages.at(-1)?.push(link);
    roomBytes -= bytes;
  }
  return pages;
}
