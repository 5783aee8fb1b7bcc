import { type DestinationStream, type Logger as PinoLogger, pino, stdSerializers } from "pino";
import { standardError } from "./standard-error.ts";

export const LOG_LEVELS = ["trace", "debug", "info", "warn", "error", "fatal", "silent"] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];

/** Fields that no log line may show: `value` is the users' data, the others are secrets. */
const REDACTED = [
  "authorization",
  "*.authorization",
  "req.headers.authorization",
  'req.headers["epoxy-signature"]',
  "headers.authorization",
  "password",
  "*.password",
  "token",
  "*.token",
  "secret",
  "*.secret",
  "value",
  "*.value",
];

export type LogOptions = {
  readonly level: LogLevel;
  /** Fields of every line. */
  readonly fields?: Readonly<Record<string, unknown>>;
  /** Called for each line, to add the replica's id and epoch. A line can override `epoch`. */
  readonly self?: () => { readonly self: number | null; readonly epoch: number } | null;
};

/** Writes JSON lines to `destination`, or to stderr, since stdout is for the output of commands. */
export function createLogger(options: LogOptions, destination?: DestinationStream): PinoLogger {
  return pino(
    {
      level: options.level,
      base: { ...options.fields },
      mixin: () => {
        const found = options.self?.() ?? null;
        return found === null || found.self === null
          ? {}
          : { replica: found.self, epoch: found.epoch };
      },
      // pino only knows errors in the field `err`, and would write "{}" for others.
      serializers: {
        error: (error: unknown) => (error instanceof Error ? stdSerializers.err(error) : error),
      },
      redact: { paths: REDACTED, censor: "[secret]" },
      timestamp: pino.stdTimeFunctions.isoTime,
    },
    destination ?? standardError(),
  );
}

/** The URL without user, password and query, any of which may hold a secret. */
export function printableUrl(url: string): string {
  try {
    const parsed = new URL(url);
    parsed.username = "";
    parsed.password = "";
    parsed.search = "";
    return parsed.toString();
  } catch {
    return "[not a URL]";
  }
}
