/** What the counted process and the benchmark's main process tell each other. */
import { readSync, writeSync } from "node:fs";
import type { Workload } from "./workloads.ts";

export const DATACENTERS = 3;

/** The argument of the counted process. */
export type Plan = {
  /** For its Unix sockets. */
  readonly folder: string;
  readonly storeUrls: readonly string[];
  readonly workloads: readonly Workload[];
  readonly overwrite: boolean;
  /** Whether a watcher is connected to the first datacenter. */
  readonly watch: boolean;
  readonly omitPreviousValues: boolean;
  /** The folder for CPU profiles; null when instructions are counted. */
  readonly profiles: string | null;
};

export type Control =
  /**
   * Forward the commands to Redis, and the replies back. Has the total that each datacenter has
   * written.
   */
  | { readonly kind: "flush"; readonly bytesWritten: readonly number[] }
  /** A fork has ended: take its count, and that of Redis. */
  | { readonly kind: "count" };

const CHANNEL = 3;
const message = new Float64Array(1 + DATACENTERS);

/** Blocks until the main process has handled the request. */
export function sendControl(control: Control): void {
  message[0] = control.kind === "flush" ? 0 : 1;
  if (control.kind === "flush") message.set(control.bytesWritten, 1);
  writeSync(CHANNEL, message);
  if (readSync(CHANNEL, message, 0, 1, null) === 0)
    throw new Error("the benchmark's main process has ended");
}

export function decodeControl(bytes: Uint8Array): Control {
  const [kind, ...bytesWritten] = new Float64Array(Uint8Array.from(bytes).buffer);
  return kind === 0 ? { kind: "flush", bytesWritten } : { kind: "count" };
}
