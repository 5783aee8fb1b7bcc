/** A long-running `epoxy` command as a child process, which never outlives the test process. */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { launcher } from "../../cli/package-root.ts";
import { noTelemetry } from "../../scripts/tools.mjs";
import { killAtExit } from "./leftovers.ts";

export type EpoxyProcess = {
  readonly child: ChildProcess;
  readonly output: { stdout: string; stderr: string };
  /** Resolves with the exit code, once all output has been read. */
  readonly exited: Promise<number | null>;
  /** Sends the signal, and waits for the exit. */
  stop(signal: NodeJS.Signals): Promise<void>;
};

type Options = {
  /** The `epoxy.mjs` of another build. */
  readonly program?: string | undefined;
  /** Added to the environment of this process. */
  readonly env?: NodeJS.ProcessEnv | undefined;
  readonly cwd?: string;
};

export function spawnEpoxy(
  args: readonly string[],
  { program = launcher, env, cwd }: Options = {},
): EpoxyProcess {
  const child = spawn(process.execPath, [program, ...args], {
    cwd,
    // The `epoxy dev` of an earlier release does not turn off Temporal's telemetry itself.
    env: { ...process.env, ...noTelemetry, ...env },
    stdio: ["ignore", "pipe", "pipe"],
  });
  killAtExit(child);
  const output = { stdout: "", stderr: "" };
  child.stdout.setEncoding("utf8").on("data", (chunk) => (output.stdout += chunk));
  child.stderr.setEncoding("utf8").on("data", (chunk) => (output.stderr += chunk));
  const exited = once(child, "close").then(([code]) => code as number | null);
  return {
    child,
    output,
    exited,
    async stop(signal) {
      child.kill(signal);
      await exited;
    },
  };
}
