import type { IncomingHttpHeaders } from "node:http";
import { SUPPORTED_VERSIONS } from "../../protocol/wire/versioned.ts";

export const PEER_CONTENT_TYPE = "application/octet-stream";

export function peerPath(version: number): string {
  return `/v${version}/epoxy/message`;
}

/** The code of a refusal by a proxy, or by another port, that does not serve the path. */
export const UNKNOWN_PATH = "unknownPath";
/** How a proxy refuses a path that it does not pass on. The server has not seen such a message. */
export const PATH_REFUSALS: readonly number[] = [401, 403, 404, 405];

/**
 * Here a connection is upgraded to a stream of messages, in the latest version that both sides
 * know.
 */
export const STREAM_PATH = "/epoxy/stream";
/** The name of the format of the frames. A new format gets a new name. */
export const STREAM_PROTOCOL = "epoxy-frames-1";
/** The server's contribution to a stream's session key. */
export const NONCE_HEADER = "epoxy-nonce";

/**
 * This build's versions, comma-separated. Sent in responses to messages of an older version, and by
 * both sides of a new stream.
 */
export const VERSIONS_HEADER = "epoxy-versions";

/** The latest version that this build and the sender of `headers` know; 0 if there is none. */
export function commonVersion(headers: IncomingHttpHeaders): number {
  const theirs = `${headers[VERSIONS_HEADER] ?? ""}`.split(",").map(Number);
  return Math.max(0, ...SUPPORTED_VERSIONS.filter((one) => theirs.includes(one)));
}
