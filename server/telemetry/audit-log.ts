/**
 * The queue of the audit log. A response waits for its line, so the line of an acknowledged write
 * survives a crash of the process. A stalled destination causes backpressure on audited requests
 * only.
 */
import { accessSync, constants, statSync } from "node:fs";
import { dirname, isAbsolute } from "node:path";
import type { Logger } from "pino";
import type { Clock } from "../../proposals/ports.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { systemClock } from "../clock.ts";
import { aggregateDenials } from "./audit-denials.ts";
import { type AuditSink, fileSink, stdoutSink } from "./audit-sink.ts";

export const STDOUT = "stdout";
export const AUDIT_STALLED =
  "the audit log is stalled, so this process takes no writes: check the log's disk, or the program that reads it";
/** Well below a client's timeout, so that it has time to fail over. */
const STALLED_AFTER_MS = 2_000;
const QUEUE_BYTES_MAX = 16 * 1024 * 1024;
/**
 * Format characters are invisible. The zero-width joiner and non-joiner stay as they are, because
 * ordinary words have them.
 */
const INVISIBLE = /(?!\p{Join_Control})\p{Cf}/gu;

export type AuditLog = {
  /**
   * Writes one line. It never fails, because the request has been executed by then.
   *
   * @param hadNoEffect such a request does not wait for a stalled log, and its line is not queued
   *   beyond the bound
   * @returns what the response must wait for, if anything
   */
  (fields: object, hadNoEffect?: boolean): Promise<void> | undefined;
  /** Whether new requests that need a line must be refused. A log in memory lacks it. */
  readonly isStalled?: () => boolean;
  /**
   * Counts a request that was turned away without a valid token, and returns whether it gets no
   * line of its own. Only a log that aggregates denials has it.
   */
  readonly omitsAnonymous?: (address: string | null) => boolean;
};

type Line = { readonly bytes: Buffer; readonly queuedMs: number; readonly onWritten: () => void };

/**
 * @returns `STDOUT` or a path; null if the log is off. A relative path is refused, or `true` would
 *   name a file
 */
export function parseAuditLog(text: string | null, problems: string[]): string | null {
  if (text === null || text === "off") return null;
  // The path cannot be opened if stdout is a socket, as under systemd.
  if (text === STDOUT || text === "/dev/stdout") return STDOUT;
  if (!isAbsolute(text))
    problems.push(
      `audit-log must be off, stdout or the absolute path of a file: ${JSON.stringify(text.slice(0, 80))}`,
    );
  return text;
}

/** Why a server of this user could not open the log. It creates no file. */
export function auditLogFaults(destination: string | null): string[] {
  if (destination === null || destination === STDOUT) return [];
  const fault = (code: unknown) => [
    `the audit log ${destination} cannot be written by this user (${code}), so a server would not start`,
  ];
  try {
    const found = statSync(destination, { throwIfNoEntry: false });
    accessSync(found === undefined ? dirname(destination) : destination, constants.W_OK);
    return found?.isDirectory() ? fault("EISDIR") : [];
  } catch (error) {
    return fault((error as NodeJS.ErrnoException).code);
  }
}

/**
 * @param log gives each line its fields, such as the role, and gets the lines that cannot be
 *   written
 * @throws EpoxyError if the file cannot be opened
 */
export function openAuditLog(
  destination: string | null,
  log: Logger,
  clock: Pick<Clock, "monotonicMs" | "after"> = systemClock,
  aggregatesDenials = false,
): AuditLog | undefined {
  if (destination === null) return undefined;
  const sink = openSink(destination);
  const { role, name: datacenter } = log.bindings();
  const fallback = log.child({}, { level: "error" });
  const divert = (bytes: Buffer, error: string): void =>
    fallback.error(
      { audit: JSON.parse(bytes.toString()), error },
      "the audit log cannot be written, so its line is here",
    );
  /** A line stays here until it is written, so `drain` runs exactly while the queue has any. */
  const queue: Line[] = [];
  let queuedBytes = 0;
  let mayBeTorn = false;

  async function drain(): Promise<void> {
    while (queue.length > 0) {
      const batch = firstBatch(queue, sink.batchBytesMax);
      try {
        await sink.append(Buffer.concat(mayBeTorn ? [Buffer.from("\n"), ...batch] : batch));
        mayBeTorn = false;
      } catch (error) {
        mayBeTorn ||= (error as NodeJS.ErrnoException).syscall === "write";
        for (const bytes of batch) divert(bytes, String(error));
      }
      for (const { bytes, onWritten } of queue.splice(0, batch.length)) {
        queuedBytes -= bytes.length;
        onWritten();
      }
    }
  }

  const isFull = (): boolean => queuedBytes >= QUEUE_BYTES_MAX;
  const isStalled = (): boolean =>
    isFull() || clock.monotonicMs() - (queue[0]?.queuedMs ?? Infinity) >= STALLED_AFTER_MS;
  const write: AuditLog = (fields, hadNoEffect = false) => {
    const bytes = lineOf({
      type: "audit",
      time: new Date().toISOString(),
      role,
      datacenter,
      ...fields,
    });
    if (hadNoEffect && isFull()) return void divert(bytes, AUDIT_STALLED);
    const written = new Promise<void>((onWritten) =>
      queue.push({ bytes, queuedMs: clock.monotonicMs(), onWritten }),
    );
    queuedBytes += bytes.length;
    if (queue.length === 1) void drain();
    return hadNoEffect && isStalled() ? undefined : written;
  };
  const omitsAnonymous = aggregateDenials((fields) => void write(fields, true), clock);
  return Object.assign(write, { isStalled }, aggregatesDenials ? { omitsAnonymous } : {});
}

function openSink(destination: string): AuditSink {
  try {
    return destination === STDOUT ? stdoutSink() : fileSink(destination);
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    throw new EpoxyError(
      "badRequest",
      `the audit log ${destination} cannot be opened (${code}): name a file in a folder that this user may write`,
    );
  }
}

function lineOf(fields: object): Buffer {
  const escaped = (unit: string): string =>
    `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return Buffer.from(
    `${JSON.stringify(fields).replace(INVISIBLE, (found) => found.split("").map(escaped).join(""))}\n`,
  );
}

/** At least one line, however long it is. */
function firstBatch(queue: readonly Line[], bytesMax: number): Buffer[] {
  const batch: Buffer[] = [];
  let total = 0;
  for (const { bytes } of queue) {
    total += bytes.length;
    if (batch.length > 0 && total > bytesMax) break;
    batch.push(bytes);
  }
  return batch;
}
