/**
 * Appends to the audit log's file or pipe off the event loop, which also votes and must not wait
 * for a slow disk or reader.
 */
import { closeSync, constants, fstatSync, openSync, statSync, write } from "node:fs";
import { open } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { ATOMIC_BYTES_MAX, nonBlockingDescriptor } from "./pipes.ts";

const FILE_MODE = 0o640;
/**
 * Without O_NONBLOCK, a named pipe could block a thread for ever, and with it the exit of the
 * process.
 */
const FLAGS = constants.O_WRONLY | constants.O_APPEND | constants.O_CREAT | constants.O_NONBLOCK;
const FULL_PIPE_WAIT_MS = 5;
const BATCH_BYTES_MAX = 1024 * 1024;

export type AuditSink = {
  /** How many bytes of whole lines one `append` should combine. */
  readonly batchBytesMax: number;
  /** Resolves when the operating system has all bytes. It waits for as long as a pipe is full. */
  append(bytes: Buffer): Promise<void>;
};

/** It bypasses `process.stdout`, which writes synchronously to files and terminals. */
export function stdoutSink(): AuditSink {
  const out = fstatSync(1);
  const err = fstatSync(2);
  const isSharedPipe = !out.isFile() && out.dev === err.dev && out.ino === err.ino;
  const descriptor = nonBlockingDescriptor(1);
  return {
    batchBytesMax: isSharedPipe ? ATOMIC_BYTES_MAX : BATCH_BYTES_MAX,
    append: (bytes) => writeAll(descriptor, bytes),
  };
}

/**
 * The file is opened for each batch, so that rotation needs no signal.
 * @throws if it cannot be opened now
 */
export function fileSink(path: string): AuditSink {
  const isPipe = statSync(path, { throwIfNoEntry: false })?.isFIFO() ?? false;
  const lacksReader = (error: unknown): boolean => isPipe && codeOf(error) === "ENXIO";
  try {
    closeSync(openSync(path, FLAGS, FILE_MODE));
  } catch (error) {
    if (!lacksReader(error)) throw error;
  }
  return {
    batchBytesMax: isPipe ? ATOMIC_BYTES_MAX : BATCH_BYTES_MAX,
    async append(bytes) {
      const file = await retryWhile(lacksReader, () => open(path, FLAGS, FILE_MODE));
      await writeAll(() => file.fd, bytes).finally(() => file.close());
    },
  };
}

const writeSome = promisify(write);

async function writeAll(descriptor: () => number, bytes: Buffer): Promise<void> {
  const isFull = (error: unknown): boolean => codeOf(error) === "EAGAIN";
  let at = 0;
  const attempt = () => writeSome(descriptor(), bytes, at);
  while (at < bytes.length) at += (await retryWhile(isFull, attempt)).bytesWritten;
}

async function retryWhile<T>(
  isTransient: (error: unknown) => boolean,
  attempt: () => Promise<T>,
): Promise<T> {
  for (; ; await sleep(FULL_PIPE_WAIT_MS)) {
    try {
      return await attempt();
    } catch (error) {
      if (!isTransient(error)) throw error;
    }
  }
}

function codeOf(error: unknown): string | undefined {
  return (error as NodeJS.ErrnoException).code;
}
