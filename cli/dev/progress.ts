/**
 * Shows progress while datacenters start: a single line by default, every step with `--verbose`.
 */
import { createWaitLine } from "../wait-line.ts";

const frameMs = 100;

export type Progress = {
  /** Reports the current step of a datacenter. Number 0 is Temporal. */
  say(number: number, text: string): void;
  /** @param outcome replaces the progress line on a terminal */
  done(outcome?: string): void;
};

type Stream = { write(text: string): unknown; readonly isTTY?: boolean; readonly columns?: number };

const name = (number: number): string => (number === 0 ? "temporal" : `dc-${number}`);

/**
 * On a terminal, the line is rewritten in place with the latest step. Otherwise only the title is
 * printed.
 */
export function createProgressLine(
  stream: Stream,
  title: string,
  nowMs: () => number = () => performance.now(),
): Progress {
  if (stream.isTTY !== true) {
    stream.write(`${title}...\n`);
    return { say: () => undefined, done: () => undefined };
  }
  const texts = new Map<number, string>();
  const line = createWaitLine(stream, nowMs);
  line.say(title);
  return {
    say(number, text) {
      // Datacenters are polled in turn, so showing unchanged steps would make the line flicker.
      if (texts.get(number) === text) return;
      texts.set(number, text);
      line.say(`${title} (${name(number)}: ${text})`);
    },
    done(outcome) {
      if (outcome !== undefined) line.say(outcome);
      line.done();
    },
  };
}

/**
 * One line for each datacenter, rewritten in place on a terminal. Otherwise each step gets a line.
 */
export function createProgress(
  stream: Stream,
  nowMs: () => number = () => performance.now(),
): Progress {
  const texts = new Map<number, string>();
  const startedMs = nowMs();
  let drawn = 0;
  let dirty = false;
  const seconds = () => `${((nowMs() - startedMs) / 1_000).toFixed(1)} s`;

  function draw(): void {
    if (!dirty) return;
    dirty = false;
    if (drawn > 0) stream.write(`\x1b[${drawn}A`);
    const numbers = [...texts.keys()].sort((a, b) => a - b);
    for (const number of numbers)
      stream.write(`\x1b[2K  ${name(number).padEnd(9)} ${texts.get(number)}\n`);
    drawn = numbers.length;
  }

  const timer = stream.isTTY === true ? setInterval(draw, frameMs) : null;
  timer?.unref();
  return {
    say(number, text) {
      if (texts.get(number) === text) return;
      texts.set(number, text);
      dirty = true;
      if (stream.isTTY !== true)
        stream.write(`${seconds().padStart(7)}  ${name(number)}: ${text}\n`);
    },
    done() {
      if (timer === null) return;
      clearInterval(timer);
      draw();
    },
  };
}
