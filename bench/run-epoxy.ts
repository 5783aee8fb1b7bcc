/** Runs one `epoxy` command as a child process, and measures its time and memory. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { launcher } from "../cli/package-root.ts";

/** `tail` is the end of its standard output. */
export type Ran = { readonly seconds: number; readonly peakMiB: number; readonly tail: string };

const tailBytes = 1_000;

/** The peak resident memory of the process, or 0 if the system does not report it. */
export function peakMiBOf(pid: number | undefined): number {
  try {
    return Math.round(
      Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1] ?? 0) / 1024,
    );
  } catch {
    return 0;
  }
}

export async function runEpoxy(...args: readonly string[]): Promise<Ran> {
  const startMs = performance.now();
  const child = spawn(process.execPath, [launcher, ...args], { stdio: ["ignore", "pipe", "pipe"] });
  let tail = "";
  let said = "";
  child.stdout.on("data", (bytes: Buffer) => {
    tail = `${tail}${bytes.subarray(-tailBytes)}`.slice(-tailBytes);
  });
  child.stderr.on("data", (text) => {
    said += text;
  });
  let peakMiB = 0;
  const looking = setInterval(() => {
    peakMiB = Math.max(peakMiB, peakMiBOf(child.pid));
  }, 20);
  const [code] = await once(child, "close");
  clearInterval(looking);
  if (code !== 0) throw new Error(`epoxy ${args[0]}: ${said}`);
  return { seconds: (performance.now() - startMs) / 1_000, peakMiB, tail };
}
