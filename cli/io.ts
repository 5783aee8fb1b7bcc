/**
 * The standard streams, environment and exit code of a command. They are the process's own, unless
 * the caller supplies others.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { createReadStream, fstatSync } from "node:fs";
import type { Readable, Writable } from "node:stream";
import type { ClientOptions, Credential, FullClient } from "../epoxy-client/src/client.ts";

export type Output = Writable & { readonly isTTY?: boolean; readonly columns?: number };
export type Io = {
  readonly stdin: Readable;
  readonly stdout: Output;
  readonly stderr: Output;
  readonly env: NodeJS.ProcessEnv;
  /** Replaces the library's `createClient`, for example to run the timeouts on another clock. */
  readonly createClient?: (options: ClientOptions<Credential>) => FullClient;
  exitCode?: number | string | null | undefined;
};

const supplied = new AsyncLocalStorage<Io>();

export function io(): Io {
  return supplied.getStore() ?? process;
}

/**
 * Use it instead of `io().stdin`. Node.js replaces a folder or a block device with an empty stream,
 * which a command would take for its input. Here, reading a folder fails with EISDIR.
 */
export function standardInput(): Readable {
  const stats = io() === process ? fstatSync(0) : null;
  return stats?.isDirectory() || stats?.isBlockDevice()
    ? createReadStream("", { fd: 0, autoClose: false })
    : io().stdin;
}

/**
 * Runs `work` with its own `Io`, so that several commands can run concurrently in one process.
 * Commands that handle signals or start child processes (`lock`, `dev`, `start`, `server`,
 * `worker`) still need a process of their own.
 */
export function withIo<Result>(given: Io, work: () => Result): Result {
  return supplied.run(given, work);
}
