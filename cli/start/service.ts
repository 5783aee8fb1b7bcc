/** Connects the supervisor of `epoxy start` to real processes and to the log. */
import { systemClock } from "../../server/clock.ts";
import { isKept, readSettingsFile } from "../../server/settings/read-file.ts";
import { ConfigError, loadSettings, type Settings } from "../../server/settings/settings.ts";
import type { Flags } from "../../server/settings/sources.ts";
import { STDOUT } from "../../server/telemetry/audit-log.ts";
import { createLogger } from "../../server/telemetry/log.ts";
import { standardError } from "../../server/telemetry/standard-error.ts";
import { exit, UsageError } from "../exit.ts";
import type { PassedFiles, Role } from "./messages.ts";
import { spawnChild } from "./spawn-child.ts";
import { supervise } from "./supervisor.ts";

/**
 * These paths name a file descriptor of this process. In a child, the same number is another file
 * or none.
 */
const DESCRIPTOR = /^\/(dev\/stdin$|dev\/fd\/|proc\/self\/fd\/)/;

export type Service = {
  onSignal(signal: NodeJS.Signals): void;
  readonly exitCode: Promise<number>;
};

/** @throws UsageError with every wrong setting, before any process is started */
export function startService(flags: Flags): Service {
  const { settings, passed } = checkSettings(flags);
  const { name, logLevel, shutdownDelayMs } = settings;
  const output = standardError();
  const log = createLogger({ level: logLevel, fields: { role: "supervisor", name } }, output);
  // Node.js and native libraries write plain text, such as the stack of a crash.
  const relay = (child: Role) => (line: string) => {
    if (line.startsWith('{"level":') && line.endsWith("}")) output.write(`${line}\n`);
    else if (line.trim() !== "") log.error({ child, output: line }, `output of the ${child}`);
  };
  // The relay drops lines when its buffer is full, so the audit log bypasses it.
  const stdoutOf = (child: Role) =>
    child === "server" && settings.auditLog === STDOUT ? "inherit" : "pipe";
  const spawn: Parameters<typeof supervise>[0]["spawn"] = (role, events) =>
    spawnChild(role, flags, passed, events, { onLine: relay(role), stdout: stdoutOf(role) });
  const supervisor = supervise({ spawn, clock: systemClock, log, shutdownDelayMs });
  return {
    onSignal(signal) {
      if (signal === "SIGHUP") return supervisor.reload();
      log.info({ signal }, "stopping");
      supervisor.stop();
    },
    exitCode: supervisor.ended.then((cause) => {
      if (cause === null) return exit.done;
      // The cause of a failure is printed at every log level.
      log.level = "fatal";
      log.fatal({}, cause);
      return exit.error;
    }),
  };
}

/** The checks of a server include those of a worker. */
function checkSettings(flags: Flags): {
  readonly settings: Settings;
  readonly passed: PassedFiles;
} {
  const files: Record<string, string> = {};
  const readFile = (path: string) => {
    const bytes = readSettingsFile(path);
    if (isKept(path) || DESCRIPTOR.test(path)) files[path] = Buffer.from(bytes).toString("base64");
    return bytes;
  };
  try {
    return {
      settings: loadSettings({ flags, environment: process.env, readFile }),
      passed: { files },
    };
  } catch (error) {
    throw error instanceof ConfigError ? new UsageError(error.message) : error;
  }
}
