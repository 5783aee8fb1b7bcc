/**
 * Emulates a slow disk by delaying the syncs of a process. It uses strace, because etcd calls the
 * kernel without libc.
 */
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { CommandError, messageOf } from "../../cli/exit.ts";
import type { Scope } from "../paired/run.ts";

const syncCalls = "fsync,fdatasync";

/**
 * @returns a function that ends the delay
 * @throws CommandError if strace is missing, or may not attach
 */
export async function delaySyncs(
  scope: Scope,
  pid: number,
  delayMs: number,
): Promise<() => Promise<void>> {
  scope.signal.throwIfAborted();
  const injection = [
    "-e",
    `trace=${syncCalls}`,
    "-e",
    `inject=${syncCalls}:delay_exit=${1_000 * delayMs}`,
  ];
  const strace = spawn("strace", ["-f", "-o", "/dev/null", ...injection, "-p", `${pid}`], {
    stdio: ["ignore", "ignore", "pipe"],
  });
  const closed = new Promise<void>((resolve) => strace.once("close", () => resolve()));
  const detach = (): Promise<void> => {
    if (strace.pid !== undefined) strace.kill("SIGINT");
    return closed;
  };
  scope.defer(detach);
  await new Promise<void>((resolve, reject) => {
    let cause = "strace has ended";
    strace.on("error", (error) => {
      cause = error.message;
    });
    createInterface({ input: strace.stderr }).on("line", (line) => {
      if (/Process \d+ attached/.test(line)) resolve();
      else cause = line;
    });
    const remedy = "install strace, and run as root or with kernel.yama.ptrace_scope=0";
    strace.once("close", () =>
      reject(new CommandError(`cannot delay the syncs of process ${pid} (${cause}): ${remedy}`)),
    );
  });
  return detach;
}

/** Tries the injection on a child process. @returns null if it works on this machine */
export async function whyNoSlowDisk(scope: Scope): Promise<string | null> {
  const child = spawn("cat", { stdio: ["pipe", "ignore", "ignore"] });
  try {
    const detach = await delaySyncs(scope, child.pid as number, 1);
    await detach();
    return null;
  } catch (error) {
    return messageOf(error);
  } finally {
    child.stdin.end();
  }
}
