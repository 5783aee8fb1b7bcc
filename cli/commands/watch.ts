import { RequestError } from "../../epoxy-client/src/core/errors.ts";
import type { ProgressEvent, WatchEvent } from "../../epoxy-client/src/core/types.ts";
import { parseKeyArgument, withClient } from "../context.ts";
import { exit, UsageError } from "../exit.ts";
import { io } from "../io.ts";
import { drained, inBase64, json, line, note, showShort, showStored } from "../output.ts";
import { checkHandler, HandlerFailed, runHandler } from "./watch-handler.ts";
import { withInitial } from "./watch-initial.ts";

type Options = {
  readonly after?: string;
  readonly base64?: boolean;
  readonly batch?: boolean;
  readonly command?: readonly string[];
  readonly initial?: boolean;
  readonly isPrefixAfterDashes?: boolean;
  readonly key?: string;
  readonly previous?: boolean;
  readonly progress?: boolean;
};

export const watch = withClient<Options>(async ({ client, options, json: asJson }, [prefix]) => {
  if (prefix !== undefined && options.key !== undefined)
    throw new UsageError("give either a prefix or --key KEY");
  const { command } = options;
  if (command !== undefined) {
    if (options.progress)
      throw new UsageError(
        "--progress cannot be used with a command, which runs only for changes and gaps",
      );
    if (options.previous && !asJson && !options.batch)
      throw new UsageError("with a command, --previous needs --json, which passes the whole event");
    checkHandler(command);
  } else if (options.batch)
    throw new UsageError(
      '--batch needs a prefix and a command. For all keys, use: epoxy watch --batch "" -- COMMAND',
    );
  else if (options.initial)
    throw new UsageError(
      '--initial needs a prefix and a command. For all keys, use: epoxy watch --initial "" -- COMMAND',
    );
  else if (options.isPrefixAfterDashes && !prefix?.startsWith("-"))
    note(
      `a single word after -- is the prefix. To run a command for all keys, use: epoxy watch "" -- COMMAND`,
    );
  const stop = new AbortController();
  const abort = () => stop.abort();
  const which = options.key ?? (prefix === undefined ? undefined : `${prefix}…`);
  if (io().stdout.isTTY && !asJson)
    note(
      `changes${which === undefined ? "" : ` of ${which}`} ${options.after === undefined ? "from now on" : "after that position"}; Ctrl-C ends it`,
    );
  const filter = {
    ...(prefix === undefined ? {} : { prefix: parseKeyArgument(prefix, options) }),
    ...(options.key === undefined ? {} : { key: parseKeyArgument(options.key, options) }),
    ...(options.after === undefined ? {} : { after: options.after }),
    previous: options.previous,
    progress: options.progress === true,
    gapFirst: options.initial,
  };
  let handled = options.after;
  const onPosition = (position: string) => {
    handled = position;
  };
  const watching = { ...filter, onPosition, signal: stop.signal };
  try {
    if (command !== undefined) {
      const events = options.batch ? client.watchBatches(watching) : client.watch(watching);
      const handlerEvents = withInitial(events, client, {
        key: filter.key,
        initial: options.initial === true,
        signal: stop.signal,
      });
      await runHandler(handlerEvents, stop, {
        command,
        asJson: asJson || options.batch === true,
        handled: () => handled,
      });
    } else {
      process.once("SIGINT", abort).once("SIGTERM", abort);
      await print(client.watch(watching), options, asJson).finally(() =>
        process.off("SIGINT", abort).off("SIGTERM", abort),
      );
    }
  } catch (error) {
    // The failure of a handler names its positions itself. A 400 may be about the given position.
    const isExplained =
      error instanceof HandlerFailed ||
      (error instanceof RequestError && error.status === 400 && handled === options.after);
    if (handled !== undefined && !isExplained)
      note(`epoxy: the watch has ended. Resume with --after ${handled} to miss no change`);
    throw error;
  }
  return exit.done;
});

async function print(
  events: AsyncIterable<WatchEvent | ProgressEvent>,
  options: Options,
  asJson: boolean,
): Promise<void> {
  for await (const event of events) {
    if (asJson) json(event);
    else if (event.event === "progress") line(`progress\t${event.data.ageMs} ms old`);
    else if (event.event === "gap")
      note("changes before this point may be missing: list the keys again");
    else if (event.data !== null) {
      const { key, value, version, instance, previous } = event.data;
      line(
        [
          event.event,
          options.base64 === true ? inBase64(key) : showShort(key),
          ...(event.event === "put" ? [showStored(value)] : []),
          `version ${version}`,
          `instance ${instance}`,
          ...(previous === undefined
            ? []
            : [`before: ${previous.value === null ? "absent" : showStored(previous.value)}`]),
        ].join("\t"),
      );
    }
    await drained();
  }
}
