/**
 * The time of the last good backup. It is in the store, so that all servers of a datacenter report
 * it, also after a restart.
 */
import { CorruptRecord, type Store } from "../../proposals/ports.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import type { AppDeps } from "../http/app-deps.ts";

/**
 * 0 if no backup was confirmed. A corrupt record counts as none, and the next confirmation replaces
 * it.
 */
export async function readLastBackupMs(store: Pick<Store, "read">): Promise<number> {
  try {
    const [record] = await store.read("backup", [""]);
    return record?.takenAtMs ?? 0;
  } catch (error) {
    if (error instanceof CorruptRecord) return 0;
    throw error;
  }
}

/** @returns the time of the last good backup, which is a later one if backups overlapped */
export async function recordBackup(
  { store, replica, clock }: Pick<AppDeps, "store" | "replica" | "clock">,
  takenAtMs: number,
): Promise<number> {
  const write = (isCorrupt: boolean) =>
    store.transact((tx) => {
      // A write to a store that is not verified would raise its batch counter, and could hide a
      // rollback.
      const [problem] = replica.report().problems;
      if (problem !== undefined) throw new EpoxyError("notReady", problem);
      const storedMs = isCorrupt ? 0 : (tx.get("backup", "")?.takenAtMs ?? 0);
      // A time in the future, from a wrong clock, would suppress the alert.
      const nowMs = Math.floor(clock.wallMs());
      const record = {
        takenAtMs: Math.max(Math.min(takenAtMs, nowMs), storedMs > nowMs ? 0 : storedMs),
      };
      tx.put({ kind: "backup", id: "", record });
      return record.takenAtMs;
    });
  try {
    return await write(false);
  } catch (error) {
    if (error instanceof CorruptRecord) return write(true);
    throw error;
  }
}
