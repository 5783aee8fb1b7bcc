/**
 * An anonymous pipe for a child's standard input. What Node calls a pipe is a socket, which Linux
 * cannot open as /dev/stdin. A named pipe would block that `open` once its writer has closed it,
 * and a temporary file would put secrets on a disk.
 */
import { spawn } from "node:child_process";
import { closeSync, openSync } from "node:fs";
import { Socket } from "node:net";

/** The caller closes both ends. */
export type Pipe = { readonly readFd: number; readonly writer: Socket };

/** Node cannot create a pipe, so a shell does, and keeps it open until its own input ends. */
const script = `
exec 3<&0
: | { exec 4<&0; read -r pid _ < /proc/self/stat; echo "$pid"; read -r _ <&3; }`;

/** null on other systems, where a socket serves as well, and without a shell or /proc. */
export async function openPipe(): Promise<Pipe | null> {
  if (process.platform !== "linux") return null;
  const shell = spawn("/bin/sh", ["-c", script], { stdio: ["pipe", "pipe", "ignore"] });
  shell.on("error", () => undefined);
  if (shell.pid === undefined) return null;
  let readFd: number | undefined;
  try {
    for await (const pid of shell.stdout) {
      const path = `/proc/${Number(String(pid))}/fd/4`;
      readFd = openSync(path, "r");
      return { readFd, writer: new Socket({ fd: openSync(path, "w"), readable: false }) };
    }
  } catch {
    if (readFd !== undefined) closeSync(readFd);
  } finally {
    shell.stdin.destroy();
  }
  return null;
}
