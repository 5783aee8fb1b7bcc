/**
 * Version 1 of the messages, for a rolling upgrade from 0.7.0. Its bytes are those of version 2
 * without the tags of v2.bare. It tunnels four requests as texts in the position of a
 * SnapshotChanges, and their replies in that of a SnapshotChangesOk. Its queries are JSON, in
 * server/peers/v1-queries.ts. The release that drops version 1 deletes both files.
 */
import { assert } from "../assert.ts";
import { MalformedError, PEER_REFUSALS } from "../errors.ts";
import { isQuery, type PeerReply, type PeerRequest } from "../messages.ts";
import type { Epoch } from "../types.ts";
import { decodeWith, encodeWith } from "./bare.ts";
import { type Codec, codecV2 } from "./codec.ts";
import { readInspect, writeInspect } from "./generated/v2.ts";
import { decodeReports, encodeRecord } from "./records.ts";

export const codecV1: Codec = {
  decodeRequest(bytes) {
    const { header, requests } = codecV2.decodeRequest(bytes);
    return { header, requests: requests.map(requestFromV1) };
  },
  encodeRequest: ({ header, requests }) =>
    codecV2.encodeRequest({ header, requests: requests.map(requestToV1) }),
  decodeReply(bytes, requests) {
    const { header, replies } = codecV2.decodeReply(bytes, requests);
    return { header, replies: replies.map((reply, i) => replyFromV1(reply, requests[i])) };
  },
  encodeReply: ({ header, replies }) =>
    codecV2.encodeReply({ header, replies: replies.map(replyToV1) }),
};

const REPORTS = "member reports";
const STORE_FULL = "is the store full";
const END_DIGEST = /^end of epoch ([1-9]\d{0,14})$/;
const INSPECT = "inspect ";
/** No changes are read after the last position of a snapshot, so it also carries the summary. */
const WITH_SUMMARY = /^(\S*) ([0-9a-f]{32}) (-|0|[1-9]\d{0,14})$/;

/** The replies that have a tag only in version 2. */
const LATER_REPLIES: ReadonlySet<PeerReply["kind"]> = new Set([
  "reportsOk",
  "storeFullOk",
  "endDigestOk",
  "candidateOk",
  "initOk",
  "keyCopyOk",
  "document",
]);

function requestToV1(request: PeerRequest): PeerRequest {
  const tunnel = (after: string) => ({ kind: "snapshotChanges", after }) as const;
  switch (request.kind) {
    case "readIndexAll":
      return { kind: "readIndex", epoch: request.epoch, footprints: [] };
    case "reports":
      return tunnel(REPORTS);
    case "storeFull":
      return tunnel(STORE_FULL);
    case "endDigest":
      return tunnel(`end of epoch ${request.epoch}`);
    case "inspect":
      return tunnel(INSPECT + Buffer.from(encodeWith(writeInspect, request)).toString("base64"));
    default:
      assert(!isQuery(request), "encode: version 1 has no queries");
      return request;
  }
}

/** @throws MalformedError */
function requestFromV1(request: PeerRequest): PeerRequest {
  if (isQuery(request) || requestToV1(request) !== request)
    throw new MalformedError(`version 1 has no tag for ${request.kind}`);
  if (request.kind === "readIndex" && request.footprints.length === 0)
    return { kind: "readIndexAll", epoch: request.epoch };
  if (request.kind !== "snapshotChanges") return request;
  const { after } = request;
  if (after === REPORTS) return { kind: "reports" };
  if (after === STORE_FULL) return { kind: "storeFull" };
  const epoch = END_DIGEST.exec(after)?.[1];
  if (epoch !== undefined) return { kind: "endDigest", epoch: Number(epoch) as Epoch };
  if (!after.startsWith(INSPECT)) return request;
  const bytes = Buffer.from(after.slice(INSPECT.length), "base64");
  // Buffer skips what is not base64, and a message must have only one encoding.
  if (INSPECT + bytes.toString("base64") !== after)
    throw new MalformedError("an Inspect request is not in base64");
  return { kind: "inspect", ...decodeWith(readInspect, bytes) };
}

function replyToV1(reply: PeerReply): PeerReply {
  const tunnel = (position: string) =>
    ({ kind: "snapshotChangesOk", changes: [], position, executed: null }) as const;
  switch (reply.kind) {
    case "reportsOk":
      return tunnel(Buffer.from(encodeRecord("reports", reply)).toString("base64"));
    case "storeFullOk":
      return tunnel(String(reply.isFull));
    case "endDigestOk":
      return tunnel(reply.digest);
    case "snapshotChangesOk": {
      const { summary, ...page } = reply;
      const suffix = summary === undefined ? "" : ` ${summary.digest} ${summary.records ?? "-"}`;
      return { ...page, position: page.position + suffix };
    }
    case "refused":
      // 0.7.0 takes a code that it does not know for `forbidden`, and stops retrying.
      return { ...reply, code: PEER_REFUSALS.get(reply.code) ?? reply.code };
    default:
      return reply;
  }
}

/** @throws MalformedError */
function replyFromV1(reply: PeerReply, request: PeerRequest | undefined): PeerReply {
  if (LATER_REPLIES.has(reply.kind) || "summary" in reply)
    throw new MalformedError(`version 1 has no tag for this ${reply.kind}`);
  if (reply.kind === "refused") return { ...reply, code: refusalCode(reply, request) };
  if (reply.kind !== "snapshotChangesOk") return reply;
  const { position: text } = reply;
  switch (request?.kind) {
    case "reports":
      return { kind: "reportsOk", ...decodeReports(Buffer.from(text, "base64")) };
    case "storeFull":
      return { kind: "storeFullOk", isFull: text === "true" };
    case "endDigest":
      return { kind: "endDigestOk", digest: text };
    default: {
      const [, position = text, digest, records] = WITH_SUMMARY.exec(text) ?? [];
      if (digest === undefined) return reply;
      const summary = { digest, records: records === "-" ? null : Number(records) };
      return { ...reply, position, summary };
    }
  }
}

/** 0.7.0 names these two causes only in its message. */
function refusalCode(
  { code, message }: { readonly code: string; readonly message: string },
  request: PeerRequest | undefined,
): string {
  if (request?.kind !== "beginLearning" && request?.kind !== "abortLearning") return code;
  if (message.startsWith("Temporal at ")) return "peerWithoutTemporal";
  return message.endsWith("a joining replica needs an empty one") ? "storeNotEmpty" : code;
}
