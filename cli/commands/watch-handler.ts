/**
 * `epoxy watch … -- COMMAND`: runs a handler for each event. Keys and values reach it only in
 * variables and on standard input.
 */
import { closeSync } from "node:fs";
import { inJson } from "../../admin/formats/json-lines.ts";
import { fromWire, textOf, type WireBytes } from "../../epoxy-client/src/core/bytes.ts";
import type { BatchEvent, ProgressEvent, WatchEvent } from "../../epoxy-client/src/core/types.ts";
import { refuseGarbled } from "../context.ts";
import { CommandError, type ExitCode, exit, UsageError } from "../exit.ts";
import { findExecutable } from "../job/executable.ts";
import { type Job, startJob } from "../job/job.ts";
import { openPipe } from "../job/pipe.ts";
import { inBase64, note, quote } from "../output.ts";

export type HandlerEvent =
  ((WatchEvent | BatchEvent) & { readonly initial?: undefined }) | StateEvent;
/**
 * It reports a state and not a change, so it names no instance. Only the first event of `--initial`
 * has `initial`.
 */
type StateEvent = {
  readonly event: WatchEvent["event"];
  readonly id: string;
  readonly data: {
    readonly key: WireBytes;
    readonly value: WireBytes | null;
    readonly version: number;
  } | null;
  readonly initial?: true;
};

type Handler = {
  readonly command: readonly string[];
  readonly asJson: boolean;
  /** The position before the event that is being handled. */
  handled(): string | undefined;
};

/** It has the handler's exit code, and its message has the positions to resume from. */
export class HandlerFailed extends CommandError {}

const PREFIX = "EPOXY_WATCH_";
/** Linux limits one variable to 128 KiB, and other systems limit the whole environment. */
const VARIABLE_BYTES_MAX = 32 * 1024;
const FORWARDED: readonly NodeJS.Signals[] = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT"];

/**
 * Checks the program at the start, because the first change may come days later.
 * @throws UsageError, CommandError
 */
export function checkHandler(command: readonly string[]): void {
  refuseGarbled(command);
  const [program = ""] = command;
  if (program === "" || program.startsWith("-"))
    throw new UsageError(
      `${quote(program)} is not a command. Put options before --, as in: epoxy watch --json PREFIX -- COMMAND`,
    );
  if (findExecutable(program, process.env["PATH"]) !== undefined) return;
  const hint = /\s/.test(program)
    ? ". No shell splits the command: for a command line, use sh -c 'LINE'"
    : "";
  throw new CommandError(
    `cannot run ${program}: command not found, or not executable. Check its name, its mode and PATH${hint}`,
  );
}

/**
 * The next event is read only after the handler has exited. This backpressure leaves the backlog in
 * the datacenter.
 *
 * @param stop ends the stream of events
 * @throws HandlerFailed
 */
export async function runHandler(
  events: AsyncIterable<HandlerEvent | ProgressEvent>,
  stop: AbortController,
  { command, asJson, handled }: Handler,
): Promise<void> {
  const inherited = Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !name.startsWith(PREFIX)),
  );
  let job: Job | undefined;
  const forward = (name: NodeJS.Signals) => {
    stop.abort();
    job?.signal(name);
  };
  for (const name of FORWARDED) process.on(name, forward);
  try {
    for await (const event of events) {
      if (event.event === "progress") continue;
      if (event.event === "gap" && !event.initial)
        note("changes before this point may be missing: list the keys again");
      const pipe = await openPipe();
      if (stop.signal.aborted) {
        if (pipe !== null) closeSync(pipe.readFd);
        pipe?.writer.destroy();
        return;
      }
      const input = { bytes: inputOf(event, asJson), pipe };
      const env = { ...inherited, ...variablesOf(event) };
      job = startJob(command, {
        env,
        input,
        stdio: ["pipe", "inherit", "inherit"],
        onLeftovers: null,
      });
      const code = await job.done;
      job = undefined;
      if (code !== exit.done) {
        const what =
          event.event === "batch" || event.data === null
            ? `a ${event.event}`
            : `the ${event.event} of ${quote(event.data.key)}`;
        const retry = handled() === undefined ? "" : `, or with --after ${handled()} to retry it`;
        const when = event.initial
          ? "at the start of the watch"
          : `on ${what}. Resume with --after ${event.id} to skip this event${retry}`;
        const message = `${command[0]} exited with ${code} ${when}`;
        // A command may exit with any code.
        if (!stop.signal.aborted) throw new HandlerFailed(message, code as ExitCode);
        note(`epoxy: ${message}`);
      }
    }
  } finally {
    for (const name of FORWARDED) process.off(name, forward);
  }
}

function inputOf(event: HandlerEvent, asJson: boolean): string | Uint8Array {
  if (event.event === "batch") return event.data.map((each) => `${inJson(each)}\n`).join("");
  return asJson ? `${inJson(event)}\n` : fromWire(event.data?.value ?? "");
}

/** Node omits a variable that is undefined. */
function variablesOf({ event, id, data, initial }: HandlerEvent): NodeJS.ProcessEnv {
  const common = {
    EPOXY_WATCH_EVENT: event,
    EPOXY_WATCH_POSITION: id,
    EPOXY_WATCH_INITIAL: initial && "true",
  };
  if (event === "batch" || data === null) return common;
  return {
    ...common,
    EPOXY_WATCH_KEY: variableOf(data.key),
    EPOXY_WATCH_KEY_BASE64: inBase64(data.key),
    EPOXY_WATCH_VALUE: data.value === null ? undefined : variableOf(data.value),
    EPOXY_WATCH_VERSION: String(data.version),
  };
}

/** undefined: a variable cannot hold these bytes unchanged. */
function variableOf(given: WireBytes): string | undefined {
  const bytes = fromWire(given);
  return bytes.length > VARIABLE_BYTES_MAX || bytes.includes(0)
    ? undefined
    : (textOf(bytes) ?? undefined);
}
