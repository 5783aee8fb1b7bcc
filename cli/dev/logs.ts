/** Extracts the cause of a failure from the logs of a local cluster. */
import { closeSync, fstatSync, openSync, readdirSync, readSync } from "node:fs";
import { basename, join } from "node:path";

const tailBytes = 3_000;
const linesMax = 5;
const longLine = { head: 150, tail: 250 };
/** Pino logs levels as numbers. */
const levels: Readonly<Record<string, string>> = {
  10: "trace",
  20: "debug",
  30: "info",
  40: "warn",
  50: "error",
  60: "fatal",
};
/** Stack frames of Node and Go, and the last line of a Node crash. */
const noise = /^\s+at |^\t|^goroutine \d|^[\w/-]+\.[\w./-]*\(.*\)$|^Node\.js v\d|^\s*$/;
/**
 * The first line of an error of Epoxy, Node, Temporal or a database. Redis marks warnings and
 * errors with `#`.
 */
const errorStart =
  /^(epoxy|warn|error|fatal|panic): |^\w*Error\b|\blevel=ERROR\b|\b(FATAL|PANIC)\b|^initdb: error|^\d+:[A-Z] .* # (?!WARNING)/;

/** The end of an open log, from the offset `from` at the earliest. */
export function readLogTail(file: number, from: number): string {
  const { size } = fstatSync(file);
  const begin = Math.max(from, size - tailBytes);
  const bytes = Buffer.alloc(Math.max(0, size - begin));
  readSync(file, bytes, 0, bytes.length, begin);
  return bytes.toString("utf8").trim();
}

/**
 * The last error in the output of a process that died, or its last line if none is recognized.
 * Indented for a message.
 */
export function lastCause(tail: string): string {
  const lines = readableLines(tail);
  const start = lines.findLastIndex((line) => errorStart.test(line));
  return quoted(start === -1 ? lines.slice(-1) : lines.slice(start, start + linesMax));
}

/**
 * The last warning or error of each log in the folder, for a failure that no process exit explains.
 */
export function lastProblems(logsFolder: string): string {
  const problems = readdirSync(logsFolder)
    .sort()
    .flatMap((name) => {
      const file = openSync(join(logsFolder, name), "r");
      try {
        const problem = readableLines(readLogTail(file, 0)).findLast((line) =>
          errorStart.test(line),
        );
        return problem === undefined ? [] : [`${basename(name, ".log")}: ${problem}`];
      } finally {
        closeSync(file);
      }
    });
  return quoted(problems);
}

function readableLines(text: string): string[] {
  return text
    .split("\n")
    .filter((line) => !noise.test(line))
    .map(readable);
}

/** Servers, workers and Temporal log JSON. Only the level, the message and the error are kept. */
function readable(line: string): string {
  if (!line.startsWith('{"')) return line;
  try {
    const { level, msg, error } = JSON.parse(line) as {
      level?: unknown;
      msg?: unknown;
      error?: string | { message?: string } | null;
    };
    if (typeof msg !== "string") return line;
    const reason = typeof error === "string" ? error : error?.message;
    return `${levels[String(level)] ?? String(level).toLowerCase()}: ${msg}${reason === undefined ? "" : ` (${reason})`}`;
  } catch {
    return line;
  }
}

/**
 * Each line follows a line break, so the result can be appended to a message even if it is empty.
 */
function quoted(lines: readonly string[]): string {
  return lines.map((line) => `\n  | ${shortened(line)}`).join("");
}

/** Keeps both ends, because Go puts the root cause at the end of a chain of wrapped errors. */
function shortened(line: string): string {
  const { head, tail } = longLine;
  return line.length > head + tail ? `${line.slice(0, head)} … ${line.slice(-tail)}` : line;
}
