/** Reads figures from the reply to INFO, and measures the store with them. */
import type { StoreSpace } from "../../proposals/ports.ts";
import type { StoreUsage } from "../database.ts";
import { SETS } from "../keys.ts";
import type { Call } from "./durability.ts";

/** 0 if the field is missing. */
export function infoNumber(info: string, field: string): number {
  return Number(new RegExp(`^${field}:(-?\\d+)`, "m").exec(info)?.[1] ?? 0);
}

/** The figures that Redis compares before each write. `max` is 0 without a limit. */
export function parseMemory(info: string): { readonly used: number; readonly max: number } {
  return {
    used: infoNumber(info, "used_memory") - infoNumber(info, "mem_not_counted_for_evict"),
    max: infoNumber(info, "maxmemory"),
  };
}

/** @param configuredBytes the setting `storeCapacity` */
export async function readSpace(call: Call, configuredBytes: number | null): Promise<StoreSpace> {
  const { used, max } = parseMemory(`${await call("INFO", "memory")}`);
  return {
    usedBytes: used,
    capacityBytes: max > 0 ? Math.min(max, configuredBytes ?? max) : configuredBytes,
  };
}

/**
 * The status decides, because Redis does not count a rewrite that fails before its child process
 * runs, as when the fork fails.
 */
export function rewriteFailures(info: string): number {
  return /^aof_last_bgrewrite_status:err/m.test(info)
    ? Math.max(1, infoNumber(info, "aof_rewrites_consecutive_failures"))
    : 0;
}

/** @param prefix that of the store's keys. @throws Error if Redis is unreachable or refuses INFO */
export async function readUsage(call: Call, prefix: string): Promise<StoreUsage> {
  const info = `${await call("INFO", "memory", "persistence")}`;
  const { used, max } = parseMemory(info);
  // The ACL does not allow MEMORY USAGE, but compare-and-write.lua keeps "COUNT BYTES" to trim the
  // stream.
  const [, changesBytes = 0] = `${(await call("GET", prefix + SETS.changesKept)) ?? ""}`.split(" ");
  return {
    usedBytes: used,
    capacityBytes: max > 0 ? max : null,
    changesBytes: Math.max(0, Number(changesBytes)),
    aof: { bytes: infoNumber(info, "aof_current_size"), rewriteFailures: rewriteFailures(info) },
  };
}
