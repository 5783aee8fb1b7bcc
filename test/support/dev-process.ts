/**
 * `epoxy dev` as a user runs it, in its own temporary directory, so that a test can see what it
 * leaves behind.
 */
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { controlFolders, controlRoots } from "../../cli/dev/control-socket.ts";
import { packageRoot } from "../../cli/package-root.ts";
import { type EpoxyProcess, spawnEpoxy } from "./epoxy-process.ts";
import { deleteAtExit } from "./leftovers.ts";

export type DevProcess = EpoxyProcess & {
  /**
   * Has no timeout of its own, because `epoxy dev` exits if it cannot start.
   * @throws Error if it exits without printing this
   */
  untilPrinted(pattern: RegExp): Promise<void>;
  /** The temporary folders and control sockets of this cluster that exist now. */
  folders(): string[];
};

export function temporaryFolder(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-test-"));
  deleteAtExit(folder);
  t.after(() => rmSync(folder, { recursive: true, force: true, maxRetries: 10 }));
  return folder;
}

export function runDev(
  t: TestContext,
  port: number,
  args: readonly string[] = [],
  env: NodeJS.ProcessEnv = {},
): DevProcess {
  const temporary = mkdtempSync(join(tmpdir(), "epoxy-test-"));
  deleteAtExit(temporary);
  const dev = spawnEpoxy(["dev", "--port", `${port}`, ...args], {
    cwd: packageRoot,
    env: { TMPDIR: temporary, ...env },
  });
  const { output } = dev;
  let hasExited = false;
  dev.child.once("close", () => (hasExited = true));
  t.after(async () => {
    await dev.stop("SIGTERM");
    rmSync(temporary, { recursive: true, force: true, maxRetries: 10 });
  });
  return {
    ...dev,
    async untilPrinted(pattern) {
      while (!pattern.test(output.stdout)) {
        if (hasExited)
          throw new Error(
            `epoxy dev exited without printing ${pattern}:\n${output.stdout}${output.stderr}`,
          );
        await sleep(50);
      }
    },
    // Without a build, tsx keeps its cache in the same directory.
    folders: () => [
      ...readdirSync(temporary).filter((name) => name.startsWith("epoxy-")),
      ...controlFolders(port, controlRoots()),
    ],
  };
}
