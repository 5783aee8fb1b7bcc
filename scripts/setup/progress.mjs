// The progress line of the set-up, and its questions.
import { createInterface } from "node:readline";
import { isCi } from "../tools.mjs";

/**
 * @typedef {object} Progress
 * @property {<T>(what: string, work: () => Promise<T>) => Promise<T>} during shows `what` while the
 *   work runs
 * @property {(text: string) => void} announce prints a line that stays, before a slow or
 *   system-wide step
 * @property {(question: string, signal: AbortSignal) => Promise<boolean>} confirm asks for a yes at
 *   a terminal, and assumes it in an unattended run. One question may be open at a time
 * @property {() => void} end
 */

/**
 * On a terminal, one line names the steps in flight and is erased at the end. Elsewhere, one line
 * is printed when the first step begins. Nothing is printed if there is nothing to do.
 *
 * @param {Pick<NodeJS.WriteStream, "write" | "isTTY" | "columns">} stream
 * @returns {Progress}
 */
export function createProgress(stream) {
  const startMs = Date.now();
  const isTerminal = stream.isTTY === true && process.env["TERM"] !== "dumb";
  /** @type {string[]} */
  const steps = [];
  /** @type {NodeJS.Timeout | undefined} */
  let timer;
  let hasBegun = false;
  let isAsking = false;
  const erase = () => isTerminal && hasBegun && stream.write("\r\x1b[K");
  const draw = () => {
    const line = `Setting up (${Math.round((Date.now() - startMs) / 1000)} s): ${steps.join(", ")}`;
    // A line that wraps could not be erased.
    if (isTerminal && steps.length > 0 && !isAsking)
      stream.write(`\r\x1b[K${line.slice(0, (stream.columns || 80) - 1)}`);
  };
  return {
    async during(what, work) {
      if (!hasBegun && isTerminal) timer = setInterval(draw, 1_000).unref();
      if (!hasBegun && !isTerminal)
        stream.write("Setting up Epoxy. The first time takes about a minute.\n");
      hasBegun = true;
      steps.push(what);
      draw();
      try {
        return await work();
      } finally {
        steps.splice(steps.indexOf(what), 1);
        draw();
      }
    },
    announce(text) {
      erase();
      stream.write(`${text}\n`);
      draw();
    },
    async confirm(question, signal) {
      // Some CI services give their jobs a terminal.
      if (isCi(process.env) || stream.isTTY !== true || process.stdin.isTTY !== true) return true;
      erase();
      isAsking = true;
      stream.write(`${question} [y/N] `);
      const answer = await readLine(signal);
      if (answer === null) stream.write("\n");
      isAsking = false;
      return /^y(es)?$/i.test(answer?.trim() ?? "");
    },
    end() {
      clearInterval(timer);
      erase();
    },
  };
}

/**
 * Leaves the terminal in canonical mode, so that Ctrl-C still signals the installers.
 *
 * @param {AbortSignal} signal
 * @returns {Promise<string | null>} null at the end of the input, or after an interruption
 */
async function readLine(signal) {
  if (process.stdin.readableEnded) return null;
  const lines = createInterface({ input: process.stdin, terminal: false, signal });
  try {
    for await (const line of lines) return line;
    return null;
  } finally {
    lines.close();
  }
}
