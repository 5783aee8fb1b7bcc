/**
 * Shows what a command waits for. On a terminal, one line is rewritten and shows the elapsed time.
 * In a pipe, each new text gets a line.
 */
import { io } from "./io.ts";
import { escapeControls } from "./output.ts";

const everyMs = 250;

type Stream = { write(text: string): unknown; readonly isTTY?: boolean; readonly columns?: number };
/** `clear` erases the line, so that other output can take its place. */
export type WaitLine = { say(text: string): void; clear(): void; done(): void };

/**
 * The progress of a long command. Only a terminal shows it, since a line for each page would flood
 * a log.
 */
export function createTerminalLine(isWanted = true): WaitLine {
  return isWanted && io().stderr.isTTY
    ? createWaitLine(io().stderr)
    : { say: () => {}, clear: () => {}, done: () => {} };
}

export function createWaitLine(
  stream: Stream,
  nowMs: () => number = () => performance.now(),
): WaitLine {
  const startedMs = nowMs();
  let said = "";
  if (stream.isTTY !== true) {
    const say = (text: string) => {
      if (text !== said) stream.write(`${text}\n`);
      said = text;
    };
    return { say, clear: () => {}, done: () => {} };
  }
  const draw = () => {
    if (said === "") return;
    const line = `${Math.round((nowMs() - startedMs) / 1_000)} s  ${said}`;
    // A wrapped line could not be rewritten, so it is truncated. Some terminals report the width 0.
    stream.write(`\r\x1b[2K${line.slice(0, (stream.columns || 80) - 1)}`);
  };
  const timer = setInterval(draw, everyMs);
  timer.unref();
  return {
    say(text) {
      said = escapeControls(text);
      draw();
    },
    clear() {
      if (said !== "") stream.write("\r\x1b[2K");
      said = "";
    },
    done() {
      clearInterval(timer);
      if (said !== "") stream.write("\n");
    },
  };
}
