import type { MemoryDisk } from "../../store/memory.ts";

/** A deep copy, for rolling storage back to an older state later. */
export function copyMemoryDisk(disk: MemoryDisk): MemoryDisk {
  const outcomes = new Map([...disk.outcomes].map(([id, kept]) => [id, new Map(kept)]));
  const { open, state, changes } = disk;
  return {
    ...disk,
    records: new Map(disk.records),
    open: [...open],
    state: [...state],
    live: [...disk.live],
    changes: [...changes],
    outcomes,
    watch: null,
  };
}
