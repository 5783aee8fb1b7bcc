/**
 * The framing of peer streams: content length (4 bytes), kind (2), sequence number (6), content,
 * and, if the cluster has a secret, 16 bytes of HMAC-SHA256 over all of these.
 *
 * The key is per connection. Requests are numbered consecutively and each response has its
 * request's number, so a replayed, dropped or reordered frame is detected. That costs one HMAC per
 * frame, where a POST needs a hash too, and also authenticates the responses.
 */
import type { KeyObject } from "node:crypto";
import type { Duplex } from "node:stream";
import { createFrameMac, MAC_BYTES } from "./frame-mac.ts";

/**
 * The kind of a response frame is its HTTP status: 200 with a BARE message, otherwise with a JSON
 * error.
 */
export const REQUEST = 0;
/**
 * Sent by a server that is shutting down, as in HTTP/2: it responds to the requests that it has
 * received, and wants no new ones.
 */
export const GOAWAY = 1;
/** The client's first frame. The server echoes it. */
export const HELLO = 2;

const HEAD_BYTES = 12;

export type Frame = { readonly kind: number; readonly number: number; readonly content: Buffer };
export type Frames = {
  /** `onWritten` is called when the bytes have left this process, or never will. */
  send(kind: number, number: number, parts: readonly Uint8Array[], onWritten?: () => void): void;
  /** Closes the connection after a protocol error by the other side. */
  abort(why: string): void;
};

type Input = {
  readonly socket: Duplex;
  /** null: the cluster has no secret. */
  readonly key: KeyObject | null;
  readonly contentBytesMax: number;
  readonly onFrame: (frame: Frame) => void;
  /** Called once, with the reason why the connection is closed. */
  readonly onProtocolError: (why: string) => void;
};

export function openFrames({
  socket,
  key,
  contentBytesMax,
  onFrame,
  onProtocolError,
}: Input): Frames {
  const macBytes = key === null ? 0 : MAC_BYTES;
  const mac = key === null ? null : createFrameMac(key);
  let chunks: Buffer[] = [];
  let received = 0;
  /** Bytes up to the end of the present frame, or of its head. */
  let wanted = HEAD_BYTES;

  const abort = (why: string) => {
    socket.destroy();
    onProtocolError(why);
  };
  socket.on("data", (chunk: Buffer) => {
    chunks.push(chunk);
    received += chunk.length;
    if (received < wanted) return;
    const bytes = chunks.length === 1 ? chunk : Buffer.concat(chunks, received);
    let start = 0;
    for (wanted = HEAD_BYTES; start + wanted <= bytes.length; wanted = HEAD_BYTES) {
      const length = bytes.readUInt32BE(start);
      if (length > contentBytesMax) return abort(`a frame of ${length} bytes is too long`);
      wanted = HEAD_BYTES + length + macBytes;
      const end = start + wanted;
      if (end > bytes.length) break;
      const content = bytes.subarray(start + HEAD_BYTES, end - macBytes);
      if (mac !== null && !mac.verify(bytes.subarray(start, end)))
        return abort("the signature of a frame does not fit: it was changed on its way");
      const frame = {
        kind: bytes.readUInt16BE(start + 4),
        number: bytes.readUIntBE(start + 6, 6),
        content,
      };
      start = end;
      onFrame(frame);
      if (socket.destroyed) return;
    }
    received = bytes.length - start;
    chunks = received === 0 ? [] : [bytes.subarray(start)];
  });

  return {
    abort,
    send(kind, number, parts, onWritten) {
      const length = parts.reduce((sum, part) => sum + part.length, 0);
      const bytes = Buffer.allocUnsafe(HEAD_BYTES + length + macBytes);
      bytes.writeUInt32BE(length, 0);
      bytes.writeUInt16BE(kind, 4);
      bytes.writeUIntBE(number, 6, 6);
      let offset = HEAD_BYTES;
      for (const part of parts) {
        bytes.set(part, offset);
        offset += part.length;
      }
      mac?.sign(bytes);
      socket.write(bytes, onWritten);
    },
  };
}
