/** Runs shell scripts in the namespaces of another process. */
import { type ChildProcess, type StdioOptions, spawn } from "node:child_process";
import { onPath } from "../../../scripts/tools.mjs";
import { scaled } from "../../support/wait.ts";
import { systemPath } from "./programs.ts";

export type SpawnOptions = {
  readonly env?: Readonly<Record<string, string>>;
  readonly cwd?: string;
  readonly stdio?: StdioOptions;
};
export type RunOptions = Omit<SpawnOptions, "stdio"> & {
  readonly input?: string | Uint8Array;
  readonly timeoutMs?: number;
};
export type RunResult = { readonly code: number; readonly stdout: string; readonly stderr: string };

/** Scripts run with `bash -e`, and inherit nothing from this process's environment. */
export type Shell = {
  /**
   * Resolves with any exit code.
   * @throws Error with the output so far, if the script runs longer than `timeoutMs`
   */
  run(script: string, options?: RunOptions): Promise<RunResult>;
  /** The standard streams are pipes by default. `kill` signals the script and its children. */
  spawn(script: string, options?: SpawnOptions): ChildProcess;
};

export type Target = {
  readonly pid: number;
  readonly namespaces: readonly string[];
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
};

const defaultTimeoutMs = scaled(900_000);
/**
 * The timeout of a wait for containers. A kubelet backs off between restarts, and takes up to two
 * minutes to update a secret.
 */
export const containerTimeoutMs = scaled(300_000);

export function shellIn(target: Target): Shell {
  return {
    spawn: (script, options = {}) => spawnIn(target, script, options),
    run: (script, options = {}) => collect(spawnIn(target, script, options), script, options),
  };
}

/** The standard output of a script that must succeed. */
export async function output(shell: Shell, script: string, options?: RunOptions): Promise<string> {
  const { code, stdout, stderr } = await shell.run(script, options);
  if (code !== 0) throw new Error(`exit code ${code} from: ${script}\n${stdout}${stderr}`);
  return stdout.trim();
}

/** The words as arguments in a script. */
export function quote(...words: readonly string[]): string {
  return words.map((word) => `'${word.replaceAll("'", `'\\''`)}'`).join(" ");
}

function spawnIn(
  target: Target,
  script: string,
  { env, cwd = target.cwd, stdio = "pipe" }: SpawnOptions,
): ChildProcess {
  const args = [
    `--target=${target.pid}`,
    ...target.namespaces,
    "env",
    `--chdir=${cwd}`,
    "bash",
    "--norc",
    "-ec",
    script,
  ];
  // nsenter forks and forwards no signal, so the script gets a process group to be signalled by.
  const child = spawn(onPath("nsenter", systemPath) ?? "nsenter", args, {
    env: { ...target.env, ...env },
    stdio,
    detached: true,
  });
  child.kill = (signal = "SIGTERM") => {
    try {
      return child.pid !== undefined && process.kill(-child.pid, signal);
    } catch {
      return false;
    }
  };
  return child;
}

function collect(
  child: ChildProcess,
  script: string,
  { input = "", timeoutMs = defaultTimeoutMs }: RunOptions,
): Promise<RunResult> {
  return new Promise((resolve, reject) => {
    const streams = { stdout: "", stderr: "" };
    for (const name of ["stdout", "stderr"] as const) {
      child[name]?.setEncoding("utf8").on("data", (chunk: string) => {
        streams[name] += chunk;
      });
    }
    // A script need not read its input.
    child.stdin?.on("error", () => undefined).end(input);
    const timer = setTimeout(() => {
      child.kill("SIGKILL");
      reject(
        new Error(
          `not finished within ${timeoutMs} ms: ${script}\n${streams.stdout}${streams.stderr}`,
        ),
      );
    }, timeoutMs);
    child.once("error", reject);
    child.once("close", (code) => {
      clearTimeout(timer);
      resolve({ code: code ?? 128, ...streams });
    });
  });
}
