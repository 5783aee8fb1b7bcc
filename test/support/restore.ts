/** Restores a backup into an in-memory cluster. */
import { type RestoreOptions, restoreKeys } from "../../proposals/backup/restore.ts";
import type { Source } from "../../server/backup/read.ts";
import { readKeysToRestore } from "../../server/backup/restore.ts";
import { openMemoryStore } from "../../store/memory.ts";
import type { MemoryCluster } from "./virtual-cluster.ts";

/** Replaces the data of datacenter 1. Call it before the cluster is formed. */
export async function restoreInto(
  cluster: MemoryCluster,
  backup: Source,
  options: RestoreOptions = {},
): Promise<void> {
  await cluster.process(1).stop();
  const { disk } = cluster.datacenter(1);
  disk.records.clear();
  const store = openMemoryStore({ disk, processId: "restore" });
  await restoreKeys(readKeysToRestore(backup), {
    ...options,
    store,
    place: "the disk",
    incarnation: "1".repeat(32),
    onProgress() {},
  });
  await cluster.start(1);
}
