import { type FileHandle, mkdtemp, open, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** The file is deleted while it is open, so nothing remains of it. */
export async function openTemporaryFile(): Promise<FileHandle> {
  const folder = await mkdtemp(join(tmpdir(), "epoxy-copy-"));
  try {
    return await open(join(folder, "copy"), "wx+", 0o600);
  } finally {
    await rm(folder, { recursive: true });
  }
}
