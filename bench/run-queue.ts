/** The CPU time and run-queue wait of a thread. Linux only. */
import { readFileSync } from "node:fs";

/** Milliseconds since the thread began. */
export type CpuUse = { readonly ranMs: number; readonly waitedMs: number };

/** The main thread has the id of its process. Returns zeros if the kernel has no `schedstat`. */
export function threadUseOf(pid: number, thread: number): CpuUse {
  const [ran = 0, waited = 0] = textOf(`/proc/${pid}/task/${thread}/schedstat`)
    .split(" ")
    .map(Number);
  return { ranMs: ran / 1e6, waitedMs: waited / 1e6 };
}

function textOf(file: string): string {
  try {
    return readFileSync(file, "utf8");
  } catch {
    return "";
  }
}
