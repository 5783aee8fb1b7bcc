/**
 * Finds the risks of a Redis that is durable now: failing rewrites of its append-only file (AOF),
 * and replication.
 */
import type { Advisory } from "../../proposals/ports.ts";
import { type Call, unlessRefused } from "./durability.ts";
import { infoNumber, rewriteFailures } from "./info.ts";

const REWRITE_FAILED: Advisory = {
  code: "aofRewriteFailed",
  message:
    "The last rewrite of the append-only file of Redis failed, and the file grows until one succeeds or the disk is full: find the cause in the log of Redis, check the free memory and disk space, set the kernel's vm.overcommit_memory to 1, and run BGREWRITEAOF.",
};
const HAS_REPLICAS: Advisory = {
  code: "redisHasReplicas",
  message:
    "Redis has a replica, and a failover to it can lose acknowledged writes: turn off Sentinel or any other automatic failover, which Epoxy does not support, and detach the replica.",
};
const PROMOTED: Advisory = {
  code: "redisPromoted",
  message:
    'This Redis is a promoted replica, so it may lack acknowledged writes: if the datacenter joined before the promotion, empty this Redis and let the datacenter rejoin (docs/operating/recovery.md, "Lost disk").',
};

/** @throws as `call`, if Redis is unreachable or busy */
export async function checkAdvisories(call: Call): Promise<Advisory[]> {
  // The durability check reports a Redis that refuses INFO, or that is a replica now.
  const info = `${await unlessRefused(call("INFO", "persistence", "replication"))}`;
  const isPromoted = /^role:master/m.test(info) && infoNumber(info, "second_repl_offset") > 0;
  return [
    ...(isPromoted ? [PROMOTED] : []),
    ...(infoNumber(info, "connected_slaves") > 0 ? [HAS_REPLICAS] : []),
    ...(rewriteFailures(info) > 0 ? [REWRITE_FAILED] : []),
  ];
}
