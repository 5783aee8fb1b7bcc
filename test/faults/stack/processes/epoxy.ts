/** Runs a command of `epoxy` against a campaign's cluster. */

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { launcher } from "../../../../cli/package-root.ts";
import { killAtExit } from "../../../support/leftovers.ts";
import { scaled } from "../../../support/wait.ts";

/** Guards against a hang only. All processes of a cluster may be starting meanwhile. */
export const COMMAND_MS = scaled(180_000);

/** @throws Error with `code` and `stderr`, unless the command exits with 0 */
export function epoxy(
  ...args: string[]
): Promise<{ readonly stdout: string; readonly stderr: string }> {
  return promisify(execFile)(process.execPath, [launcher, ...args], {
    env: commandEnv(),
    timeout: COMMAND_MS,
  });
}

/**
 * For a command that runs until it is stopped: `stop` sends SIGTERM. Resolves when it has exited.
 */
export function startEpoxy(
  args: readonly string[],
  stop: AbortSignal,
): Promise<{ readonly code: number | null; readonly stderr: string }> {
  return new Promise((resolve) => {
    const child = execFile(
      process.execPath,
      [launcher, ...args],
      { env: commandEnv() },
      (_error, _stdout, stderr) => {
        stop.removeEventListener("abort", terminate);
        resolve({ code: child.exitCode, stderr });
      },
    );
    const terminate = () => child.kill("SIGTERM");
    stop.addEventListener("abort", terminate);
    killAtExit(child);
  });
}

/** The failpoint hooks in the environment are for servers and workers. */
export function commandEnv(): NodeJS.ProcessEnv {
  const { NODE_OPTIONS: _hooks, LD_PRELOAD: _preload, ...env } = process.env;
  return env;
}
