// Runs the programs that install things.
import { spawn } from "node:child_process";
import { fileURLToPath } from "node:url";
import { noTelemetry } from "../tools.mjs";

/**
 * What each step of the set-up is given.
 *
 * @typedef {object} Job
 * @property {import("./progress.mjs").Progress} progress
 * @property {AbortSignal} signal aborted when the set-up is interrupted
 */

export const root = fileURLToPath(new URL("../..", import.meta.url));
/**
 * npm and Go print the reason of a failure first, and apt and conda print it last, so both ends of
 * the output are kept.
 */
const keptChars = 800;

/**
 * Runs a program to its end, without input.
 *
 * @param {Job} job
 * @param {readonly [string, ...string[]]} words
 * @param {NodeJS.ProcessEnv} env added to this process's environment
 * @returns {Promise<string>} its output
 * @throws {Error} with the program's output, if it fails
 */
export function run({ signal }, [program, ...args], env = {}) {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const child = spawn(program, args, {
      cwd: root,
      env: { ...process.env, ...noTelemetry, ...env },
      stdio: ["ignore", "pipe", "pipe"],
    });
    const stop = () => child.kill();
    signal.addEventListener("abort", stop);
    let output = "";
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding("utf8").on("data", (chunk) => {
        output += chunk;
        if (output.length > 2 * keptChars)
          output = `${output.slice(0, keptChars)}\n…\n${output.slice(-keptChars)}`;
      });
    }
    child.once("error", reject);
    // After an interruption, the program's own children may keep its pipes open.
    child.once("exit", () => signal.aborted && reject(signal.reason));
    child.once("close", (code) => {
      signal.removeEventListener("abort", stop);
      if (code === 0) resolve(output.trim());
      else reject(new Error(output.trim() || `${program} failed without output`));
    });
  });
}

/** @param {unknown} error */
export function messageOf(error) {
  if (!(error instanceof Error)) return String(error);
  return error.cause instanceof Error ? `${error.message} (${error.cause.message})` : error.message;
}
