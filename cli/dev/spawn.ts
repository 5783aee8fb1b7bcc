/** Starts a process of a local cluster. */
import { type ChildProcess, type SpawnOptions, spawn } from "node:child_process";
import { closeSync, openSync } from "node:fs";

export type Command = {
  readonly command: string;
  readonly args: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  readonly options?: Pick<SpawnOptions, "uid" | "gid" | "cwd">;
  /** A folder that the process gets as file descriptor 3. */
  readonly inheritedFolder?: string;
};

/**
 * The process gets its own process group, so that Ctrl-C reaches only its parent, which stops the
 * processes in order.
 *
 * @param output the file descriptor for all its output
 */
export function spawnCommand(
  { command, args, env, options, inheritedFolder }: Command,
  output: number,
): ChildProcess {
  const inherited = inheritedFolder === undefined ? [] : [openSync(inheritedFolder, "r")];
  try {
    return spawn(command, args, {
      ...options,
      env,
      stdio: ["ignore", output, output, ...inherited],
      detached: true,
    });
  } finally {
    for (const descriptor of inherited) closeSync(descriptor);
  }
}
