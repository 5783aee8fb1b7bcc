/**
 * Controls the disk of go/disk.go, on which each sync takes a chosen time. slow-disk.ts cannot
 * serve for a few milliseconds, because strace also stops a process at every other system call. In
 * return, a process must be started on this disk, while strace attaches to a running one.
 */
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { CommandError } from "../../cli/exit.ts";
import { findRedis } from "../../scripts/tools.mjs";
import type { Scope } from "../paired/run.ts";
import { startLineProcess } from "./line-process.ts";
import type { Latencies } from "./load.ts";
import type { Etcd } from "./programs.ts";

export type EmulatedDisk = {
  /** An etcd that runs on this disk. */
  readonly etcd: Etcd;
  /**
   * Sets the least time of a sync. With 0, it takes as long as on the machine's disk.
   * @returns the measured times of the syncs since the last call
   */
  setSyncMs(syncMs: number): Promise<Latencies>;
  /** Tries to start a process on it. @returns null if that works on this machine */
  whyUnusable(): Promise<string | null>;
};
type Request = { readonly socket?: string; readonly syncMs: number };

/** Until the scope ends, every Redis that this process starts runs on the disk. */
export async function startEmulatedDisk(
  scope: Scope,
  goTool: string,
  etcd: Etcd,
): Promise<EmulatedDisk> {
  const redis = findRedis();
  if (redis === null) throw new CommandError("Redis was not found: run npm run setup");
  const folder = mkdtempSync(join(tmpdir(), "epoxy-bench-disk-"));
  scope.defer(() => rmSync(folder, { recursive: true, force: true }));
  const socket = join(folder, "socket");
  const disk = startLineProcess<Request, Latencies>(scope, "the emulated disk", [goTool, "disk"]);
  await disk.call({ socket, syncMs: 0 });

  function writeLauncher(name: string, program: string): string {
    const words = [goTool, "on-disk", socket, program].map(
      (word) => `'${word.replaceAll("'", "'\\''")}'`,
    );
    const launcher = join(folder, name);
    writeFileSync(launcher, `#!/bin/sh\nexec ${words.join(" ")} "$@"\n`, { mode: 0o755 });
    return launcher;
  }
  // A local cluster prefers the first program of this name on PATH.
  const redisLauncher = writeLauncher("valkey-server", redis);
  const path = process.env["PATH"] ?? "";
  process.env["PATH"] = `${folder}${delimiter}${path}`;
  scope.defer(() => {
    process.env["PATH"] = path;
  });
  return {
    etcd: { ...etcd, path: writeLauncher("etcd", etcd.path) },
    setSyncMs: (syncMs) => disk.call({ syncMs }),
    whyUnusable: () =>
      new Promise((resolve) => {
        execFile(redisLauncher, ["--version"], (error, _, stderr) =>
          resolve(error === null ? null : stderr.trim() || error.message),
        );
      }),
  };
}
