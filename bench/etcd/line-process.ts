/**
 * A child process that responds to one JSON request at a time, in the protocol that go/main.go
 * describes.
 */
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { CommandError } from "../../cli/exit.ts";
import type { Scope } from "../paired/run.ts";

export type LineProcess<Request, Result, Event = never> = {
  readonly pid: number;
  /** @throws CommandError if the request fails or the process has ended */
  call(request: Request, onEvent?: (event: Event) => void): Promise<Result>;
};

export function startLineProcess<Request, Result, Event = never>(
  scope: Scope,
  name: string,
  [program, ...args]: readonly [string, ...string[]],
): LineProcess<Request, Result, Event> {
  scope.signal.throwIfAborted();
  // In its own process group, so that Ctrl-C does not end a relay before its cluster has stopped.
  const child = spawn(program, args, { stdio: ["pipe", "pipe", "inherit"], detached: true });
  // `call` reports both failures, when the output ends.
  child.on("error", () => undefined).stdin.on("error", () => undefined);
  const closed = new Promise((resolve) => child.once("close", resolve));
  if (child.pid === undefined) throw new CommandError(`cannot start ${name} (${program})`);
  scope.defer(() => {
    child.kill("SIGKILL");
    return closed;
  });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return {
    pid: child.pid,
    async call(request, onEvent) {
      child.stdin.write(`${JSON.stringify(request)}\n`);
      for (let line = await lines.next(); line.done !== true; line = await lines.next()) {
        const message = JSON.parse(line.value) as
          | { event: Event }
          | { result: Result }
          | { error: string };
        if ("result" in message) return message.result;
        if ("error" in message) throw new CommandError(`${name}: ${message.error}`);
        onEvent?.(message.event);
      }
      throw new CommandError(`${name} has ended`);
    },
  };
}
