/** What the logs need to write to a pipe that the process has inherited, and may share. */
import type { Stats } from "node:fs";
import { Socket } from "node:net";

/** PIPE_BUF of Linux. A larger write to a pipe can interleave with those of other writers. */
export const ATOMIC_BYTES_MAX = 4_096;

export const isPipeOrSocket = (stats: Stats): boolean => stats.isFIFO() || stats.isSocket();

/**
 * Sets O_NONBLOCK on standard output or error, because a write that waits for its reader would keep
 * the process from exiting. Call it before each write: all processes that have inherited the pipe
 * share the flag, and Node.js clears it when one of them starts or exits.
 */
export function setNonBlocking(fd: number): void {
  try {
    // Node.js has no fcntl, but opening a socket sets the flag. It never closes a standard stream.
    new Socket({ fd, readable: false }).destroy();
  } catch {
    // Another stream of this process waits to write to the descriptor, and has set the flag.
  }
}
