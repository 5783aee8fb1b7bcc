/**
 * The location and the messages of the control socket of `epoxy dev`.
 *
 * It is a Unix socket in a folder with mode 0700, so neither other users nor web pages can connect.
 * The folder has the cluster's port and a random suffix in its name, so another user cannot create
 * it in advance, and a stale one never blocks a new cluster.
 *
 * A connection carries one operation as a line of JSON. The responses are lines of JSON too: any
 * progress, then an outcome or an error.
 */
import { lstatSync, readdirSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import type { OperationCode, Outcome } from "./operation-types.ts";

export type ControlResponse =
  | { readonly progress: { readonly number: number; readonly text: string } }
  | { readonly outcome: Outcome }
  | {
      readonly error: {
        readonly code: OperationCode;
        readonly message: string;
        readonly startFirst: readonly string[];
      };
    };

/** The limit of macOS; Linux allows 107. A longer path would be truncated silently. */
export const socketPathBytesMax = 103;

/**
 * /tmp comes first, as with tmux: it is short, and two terminals agree on it even if their TMPDIR
 * differs.
 */
export function controlRoots(): readonly string[] {
  return [...new Set(["/tmp", resolve(tmpdir())])];
}

export function folderPrefix(port: number): string {
  return `epoxy-control-${port}-`;
}

export function socketIn(folder: string): string {
  return join(folder, "socket");
}

/** The control folders for this port that are private to this user. Some may be stale. */
export function controlFolders(port: number, roots: readonly string[]): string[] {
  return roots.flatMap((root) =>
    namesIn(root)
      .filter((name) => name.startsWith(folderPrefix(port)))
      .map((name) => join(root, name))
      .filter(isPrivate),
  );
}

/** null: nothing listens there. */
export function connectTo(folder: string): Promise<Socket | null> {
  return new Promise((resolve) => {
    const socket = connect({ path: socketIn(folder) });
    socket.once("connect", () => resolve(socket));
    socket.on("error", () => resolve(null));
  });
}

function namesIn(root: string): string[] {
  try {
    return readdirSync(root);
  } catch {
    return [];
  }
}

function isPrivate(folder: string): boolean {
  const stats = lstatSync(folder, { throwIfNoEntry: false });
  return (
    stats?.isDirectory() === true && stats.uid === process.geteuid?.() && (stats.mode & 0o077) === 0
  );
}
