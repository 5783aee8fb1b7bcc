/**
 * Makes a job's first process known to its guard before the command runs. `spawn` returns the pid
 * only afterwards, and this process could be killed in between. So a shell writes its own pid to
 * the guard, and then replaces itself with the command.
 */
import { spawnSync } from "node:child_process";
import type { Writable } from "node:stream";
import { findExecutable, lacksInterpreter } from "./executable.ts";

export type Stdio = readonly ("inherit" | "ignore" | "pipe" | number | Writable)[];
type Invocation = { readonly command: readonly string[]; readonly env: NodeJS.ProcessEnv };
export type Launch = Invocation & { readonly stdio: Stdio };

/** A POSIX shell can name no others. */
const DESCRIPTORS = [3, 4, 5, 6, 7, 8, 9];
const ENV = "/usr/bin/env";

let canHide: boolean | undefined;

/**
 * Leaves a launch as it is if the shell cannot do it, or if it will fail: the shell's exit code
 * could not be told from the command's.
 */
export function announcedTo(guard: Writable, launch: Launch): Launch {
  const [program = ""] = launch.command;
  const file = findExecutable(program, launch.env["PATH"]);
  const fd = DESCRIPTORS.find((each) => (launch.stdio[each] ?? "ignore") === "ignore");
  // `env` would take a name with `=` for a variable.
  if (fd === undefined || file === undefined || lacksInterpreter(file) || program.includes("="))
    return launch;
  // BusyBox has no `env -S`, but its shell passes all variables on.
  canHide ??= canHideVariables();
  const { command, env } = canHide ? withHiddenVariables(launch) : launch;
  const stdio = Array.from({ length: Math.max(fd + 1, launch.stdio.length) }, (_, at) =>
    at === fd ? guard : (launch.stdio[at] ?? "ignore"),
  );
  const script = `echo $$ >&${fd}; exec "$@" ${fd}>&-`;
  return { command: ["/bin/sh", "-c", script, "sh", ...command], env, stdio };
}

function canHideVariables(): boolean {
  const { command, env } = withHiddenVariables({ command: [ENV], env: { "a.b": "c d" } });
  return spawnSync(ENV, command.slice(1), { env, encoding: "utf8" }).stdout === "a.b=c d\n";
}

/**
 * A shell changes some variables, and drops those with names such as `db.url`. So each one passes
 * it as the value of another, and `env` restores them. As arguments, other users could read them.
 */
function withHiddenVariables({ command, env }: Invocation): Invocation {
  const hidden = Object.entries(env)
    .filter(([, value]) => value !== undefined)
    .map(([name, value], at) => [`V${at}`, `${name}=${value}`] as const);
  const words = hidden.map(([name]) => `\${${name}}`).join(" ");
  return { command: [ENV, "-S", `-i -- ${words}`, ...command], env: Object.fromEntries(hidden) };
}
