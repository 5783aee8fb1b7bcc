/** Where the databases of tests keep their files. */
import { statfsSync } from "node:fs";
import { tmpdir } from "node:os";

const MEMORY_FOLDER = "/dev/shm";
const FREE_BYTES_MIN = 8 * 1024 ** 3;

function hasRoom(folder: string): boolean {
  try {
    const { bavail, bsize } = statfsSync(folder);
    return bavail * bsize >= FREE_BYTES_MIN;
  } catch {
    return false;
  }
}

/**
 * A memory file system, unless TMPDIR is set. All datacenters of a test share one disk, so one slow
 * fsync would stall them all and cost the cluster its quorum. No test needs a real disk:
 * test/faults/torture/disk emulates power loss.
 */
export const dataRoot =
  process.env["TMPDIR"] === undefined && hasRoom(MEMORY_FOLDER) ? MEMORY_FOLDER : tmpdir();
