/** Writes to a pipe that the process has inherited, and may share with other programs. */
import { constants, fstatSync, openSync, type Stats } from "node:fs";
import { Socket } from "node:net";

/** PIPE_BUF of Linux. A larger write to a pipe can interleave with those of other writers. */
export const ATOMIC_BYTES_MAX = 4_096;

export const isPipeOrSocket = (stats: Stats): boolean => stats.isFIFO() || stats.isSocket();

/**
 * Opens a private, non-blocking descriptor for the pipe on standard output or error. The inherited
 * one shares its flags with other programs, whose writes to a full pipe would fail with O_NONBLOCK.
 *
 * @returns null if it is no pipe, there is no /proc, the pipe is another user's, or it has no
 *   reader
 */
export function reopenPipe(shared: 1 | 2): number | null {
  try {
    if (!fstatSync(shared).isFIFO()) return null;
    return openSync(`/proc/self/fd/${shared}`, constants.O_WRONLY | constants.O_NONBLOCK);
  } catch {
    return null;
  }
}

/**
 * A write that waits for the reader of a pipe or socket would keep the process from exiting.
 *
 * @returns a function that gives the descriptor for the next write to standard output or error
 */
export function nonBlockingDescriptor(shared: 1 | 2): () => number {
  const own = reopenPipe(shared);
  if (own !== null || !isPipeOrSocket(fstatSync(shared))) return () => own ?? shared;
  // Node.js clears the shared flag when a process starts or exits, so each write sets it again.
  return () => {
    try {
      // Node.js has no fcntl, but opening a socket sets the flag. It never closes a standard
      // stream.
      new Socket({ fd: shared, readable: false }).destroy();
    } catch {
      // Another stream of this process waits to write to the descriptor, and has set the flag.
    }
    return shared;
  };
}
