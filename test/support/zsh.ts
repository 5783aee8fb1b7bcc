/** Pastes shell blocks into an interactive zsh without settings, as on a new Mac. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { onPath } from "../../scripts/tools.mjs";
import { killAtExit } from "./leftovers.ts";
import { hangTimeoutMs } from "./wait.ts";

const zsh = onPath("zsh");

/** The reason to skip a test that needs zsh, or false. */
export const withoutZsh =
  zsh === null && "zsh is missing: npm run setup -- --test-tools installs it";

type Options = { readonly cwd: string; readonly env: NodeJS.ProcessEnv };

const END_OF_COMMAND = "\0\x1e";
/**
 * None of this changes how zsh reads a line. It runs `precmd` before each prompt, so that function
 * ends the shell after a failed command, as `set -e` would, and marks the end of each output.
 */
const PRELUDE = String.raw`PS1= PS2=; unsetopt prompt_sp prompt_cr bg_nice; setopt pipe_fail no_unset; precmd() { (( $? == 0 )) || exit 1; printf '\0\036' }`;
/** This line never runs if a command has read the rest of the pasted text as its input. */
const LAST_LINE = "printf 'the %s' end";

/** Starts the shell with this text as its first input. Its standard input stays open. */
export function startZsh(text: string, options: Options) {
  // In its own session, zsh has no terminal, so it reads its standard input.
  const shell = spawn(zsh, ["-f", "-i", "-s"], { ...options, detached: true });
  killAtExit(shell);
  shell.stdin.write(`${PRELUDE}\n${text.trimEnd()}\n`);
  return shell;
}

/**
 * Fails unless every command of the text runs and succeeds.
 *
 * @param options.timeoutMs applies to each command
 * @returns what each command has written to its standard output
 */
export async function paste(
  text: string,
  { timeoutMs = hangTimeoutMs, ...options }: Options & { readonly timeoutMs?: number },
): Promise<string[]> {
  const shell = startZsh(text, options);
  shell.stdin.end(`${LAST_LINE}\n`);
  // Otherwise a shell that has exited early would fail the test with EPIPE, and hide the cause.
  shell.stdin.on("error", () => undefined);
  const timer = setTimeout(() => process.kill(-shell.pid, "SIGKILL"), timeoutMs);
  let stdout = "";
  let stderr = "";
  shell.stdout.setEncoding("utf8").on("data", (chunk) => {
    stdout += chunk;
    if (chunk.includes(END_OF_COMMAND)) timer.refresh();
  });
  shell.stderr.setEncoding("utf8").on("data", (chunk) => (stderr += chunk));
  const [code, signal] = await once(shell, "close").finally(() => clearTimeout(timer));

  const outputs = stdout.split(END_OF_COMMAND);
  const report = `\n${text}\n${outputs.join("\n")}\n${stderr}`;
  assert.equal(code, 0, `a command has ${signal === null ? "failed" : "timed out"}:${report}`);
  // A failed history expansion drops its line, and leaves the exit status as it was.
  assert.doesNotMatch(stderr, /\bzsh: /, `zsh has refused a line:${report}`);
  // A background job may write at any time, also beside the output of the last line.
  assert.match(outputs.at(-2), /the end/, `a command has read the lines after it:${report}`);
  return outputs.slice(1, -2);
}
