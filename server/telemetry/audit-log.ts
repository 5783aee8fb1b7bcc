/** The destination of the audit log. It has no level and no buffer, so the line of an acknowledged write survives a crash of the process. */
import { accessSync, appendFileSync, constants, statSync, writeSync } from "node:fs";
import { dirname, isAbsolute } from "node:path";
import type { Logger } from "pino";
import { EpoxyError } from "../../protocol/errors.ts";

export const STDOUT = "stdout";
const FILE_MODE = 0o640;
const FULL_PIPE_WAIT_MS = 1;

/** Writes one line. It never throws, because the request has been executed by then. */
export type AuditLog = (fields: object) => void;

/** @returns `STDOUT` or a path; null if the log is off. A relative path is refused, or `true` would name a file */
export function parseAuditLog(text: string | null, problems: string[]): string | null {
  if (text === null || text === "off") return null;
  // The path cannot be opened if stdout is a socket, as under systemd.
  if (text === STDOUT || text === "/dev/stdout") return STDOUT;
  if (!isAbsolute(text))
    problems.push(`audit-log must be off, stdout or the absolute path of a file: ${JSON.stringify(text.slice(0, 80))}`);
  return text;
}

/** For `epoxy config check`. It creates no file, and only warns, because it may run with other permissions than the server. */
export function auditLogFaults(destination: string | null): string[] {
  if (destination === null || destination === STDOUT) return [];
  const fault = (code: unknown) => [`the audit log ${destination} cannot be written by this user (${code}), so a server would not start`];
  try {
    const found = statSync(destination, { throwIfNoEntry: false });
    accessSync(found === undefined ? dirname(destination) : destination, constants.W_OK);
    return found?.isDirectory() ? fault("EISDIR") : [];
  } catch (error) {
    return fault((error as NodeJS.ErrnoException).code);
  }
}

/**
 * @param log gives each line its fields, such as the role, and gets the lines that cannot be written
 * @throws EpoxyError if the file cannot be opened
 */
export function openAuditLog(destination: string | null, log: Logger): AuditLog | undefined {
  if (destination === null) return undefined;
  // The file is opened for each line, so that rotation needs no signal.
  const write = destination === STDOUT ? writeStdout : (text: string) => appendFileSync(destination, text, { mode: FILE_MODE });
  try {
    write("");
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    throw new EpoxyError(
      "badRequest",
      `the audit log ${destination} cannot be opened (${code}): name a file in a folder that this user may write`,
    );
  }
  const { role, name: datacenter } = log.bindings();
  const fallback = log.child({}, { level: "error" });
  let mayBeTorn = false;
  return (fields) => {
    const audit = { type: "audit", time: new Date().toISOString(), role, datacenter, ...fields };
    try {
      write(`${mayBeTorn ? "\n" : ""}${JSON.stringify(audit)}\n`);
      mayBeTorn = false;
    } catch (error) {
      mayBeTorn ||= (error as NodeJS.ErrnoException).syscall === "write";
      fallback.error({ audit, error: String(error) }, "the audit log cannot be written, so its line is here");
    }
  };
}

/** Blocks while a pipe is full. `process.stdout` would buffer without a bound, and pino's destination ignores a closed pipe. */
function writeStdout(text: string): void {
  const bytes = Buffer.from(text);
  for (let written = 0; written < bytes.length; ) {
    try {
      written += writeSync(1, bytes, written);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EAGAIN") throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, FULL_PIPE_WAIT_MS);
    }
  }
}
