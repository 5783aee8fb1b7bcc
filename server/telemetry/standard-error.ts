/**
 * The destination of the log. A full disk or a stalled reader costs log lines, but the process goes
 * on, and can exit. pino's own destination would wait for them without end at the exit, and would
 * lose the lines that it is just retrying for a slow reader.
 */
import { fstatSync, write, writeSync } from "node:fs";
import type { DestinationStream } from "pino";
import { ATOMIC_BYTES_MAX, isPipeOrSocket, nonBlockingDescriptor } from "./pipes.ts";

const UNWRITTEN_BYTES_MAX = 8 * 1024 * 1024;
const FILE_CHUNK_BYTES_MAX = 16 * 1024;
const RETRY_MS = 20;
/** An exiting process gives up on a reader that has taken nothing for this long. */
const STALLED_AFTER_MS = 2_000;

let opened: DestinationStream | undefined;

/** All loggers of a process share one queue, which keeps their lines whole and in order. */
export function standardError(): DestinationStream {
  opened ??= open();
  return opened;
}

function open(): DestinationStream {
  const isPipe = isPipeOrSocket(fstatSync(2));
  const descriptor = nonBlockingDescriptor(2);
  const chunkBytesMax = isPipe ? ATOMIC_BYTES_MAX : FILE_CHUNK_BYTES_MAX;
  const chunks: Buffer[] = [];
  let unwrittenBytes = 0;
  let isDraining = false;

  function settle(chunk: Buffer, written: number): void {
    unwrittenBytes -= written;
    if (written < chunk.length) chunks.unshift(chunk.subarray(written));
  }

  /** Writes until the pipe is full. @returns whether the queue has shrunk */
  function writeNow(): boolean {
    const before = unwrittenBytes;
    const fd = descriptor();
    for (let chunk = chunks.shift(); chunk !== undefined; chunk = chunks.shift()) {
      try {
        settle(chunk, writeSync(fd, chunk));
      } catch (error) {
        const isFull = (error as NodeJS.ErrnoException).code === "EAGAIN";
        settle(chunk, isFull ? 0 : chunk.length);
        if (isFull) break;
      }
    }
    return unwrittenBytes < before;
  }

  /**
   * A pipe is written synchronously, so that the queue says exactly what is left at the exit. A
   * file or terminal can block, and is written off the event loop.
   */
  function drain(): void {
    if (isPipe) writeNow();
    isDraining = chunks.length > 0;
    if (!isDraining) return;
    const retry = () => void setTimeout(drain, RETRY_MS).unref();
    if (isPipe) return retry();
    const chunk = chunks.shift() as Buffer;
    write(2, chunk, (error, written) => {
      settle(chunk, error === null ? written : 0);
      if (error === null) drain();
      else retry();
    });
  }

  process.on("exit", () => {
    const never = new Int32Array(new SharedArrayBuffer(4));
    for (let waitedMs = 0; chunks.length > 0 && waitedMs < STALLED_AFTER_MS; ) {
      waitedMs = writeNow() ? 0 : waitedMs + RETRY_MS;
      if (chunks.length > 0) Atomics.wait(never, 0, 0, RETRY_MS);
    }
  });

  return {
    write(line) {
      const bytes = Buffer.from(line);
      if (unwrittenBytes + bytes.length > UNWRITTEN_BYTES_MAX) return;
      unwrittenBytes += bytes.length;
      const fits = (chunks.at(-1)?.length ?? Infinity) + bytes.length <= chunkBytesMax;
      chunks.push(fits ? Buffer.concat([chunks.pop() as Buffer, bytes]) : bytes);
      if (!isDraining) drain();
    },
  };
}
