/**
 * Passes file descriptors above 2 on to a child, as a shell does. Node closes them on exec, and
 * does not say which ones it inherited.
 */
import { fstatSync, lstatSync, readdirSync, type Stats } from "node:fs";

type Open = { readonly fd: number; readonly stats: Stats };

/**
 * Call it before this process opens files or connections of its own.
 *
 * @returns a function that gives the `stdio` option of `spawn`
 */
export function captureInheritedFiles(): () => ("inherit" | "ignore" | number)[] {
  // A standard stream may have a descriptor of its own (prepare-process.ts).
  const standard: readonly number[] = [0, 1, 2, process.stdout.fd, process.stderr.fd];
  const open = listDescriptors().flatMap((fd) => {
    const stats = statOf(fd);
    return standard.includes(fd) || stats === null ? [] : [{ fd, stats }];
  });
  const inherited = open.filter((each) => !belongsToNode(each, open));
  return () => {
    const stdio: ("inherit" | "ignore" | number)[] = ["inherit", "inherit", "inherit"];
    for (const { fd, stats } of inherited) {
      // The module loader may have had this number, and a connection may have it now.
      if (statOf(fd)?.ino !== stats.ino) continue;
      while (stdio.length < fd) stdio.push("ignore");
      stdio[fd] = fd;
    }
    return stdio;
  };
}

/**
 * Node's event loops have descriptors without a file type (epoll, kqueue, eventfd), and pipes of
 * which they hold both ends.
 */
function belongsToNode({ fd, stats }: Open, open: readonly Open[]): boolean {
  if (!stats.isFIFO())
    return !(
      stats.isFile() ||
      stats.isDirectory() ||
      stats.isCharacterDevice() ||
      stats.isSocket()
    );
  // Only Linux shows which two ends form a pipe. Elsewhere no pipe is passed, since a write to one
  // of Node's would corrupt its state.
  if (process.platform !== "linux") return true;
  return open.some(
    (other) =>
      other.stats.ino === stats.ino &&
      other.stats.dev === stats.dev &&
      accessOf(other.fd) !== accessOf(fd),
  );
}

/** The permissions of the link show whether the descriptor is open for reading or for writing. */
function accessOf(fd: number): number | undefined {
  return lstatSync(`/proc/self/fd/${fd}`, { throwIfNoEntry: false })?.mode;
}

function listDescriptors(): number[] {
  try {
    return readdirSync("/dev/fd").map(Number);
  } catch {
    return [];
  }
}

function statOf(fd: number): Stats | null {
  try {
    return fstatSync(fd);
  } catch {
    return null;
  }
}
