/** The capacities of simulated stores, and outages without a fixed length. */

import { fixedLimits } from "../../../../protocol/limits.ts";
import type { Cluster } from "../../../../sim/cluster.ts";
import { running } from "../../../../sim/datacenter.ts";
import type { World } from "../../../../sim/world.ts";
import { recordName } from "../../../../store/keys.ts";
import type { Storage } from "../stack.ts";

/**
 * The workload runs on during a resync, so its pages are larger than those of sim/tuning.ts. It
 * still takes dozens.
 */
export const PAGES = { snapshotPageEntries: 64, snapshotChangesEntries: 128 };

export function createStorage(world: World, cluster: () => Cluster): Storage {
  const at = (datacenter: number) => cluster().datacenters[datacenter - 1];
  return {
    fillerBytes: 8_000,
    async limit(freeBytes) {
      Object.assign(world.limits, PAGES);
      for (const datacenter of cluster().datacenters) {
        const { disk } = datacenter;
        disk.capacityBytes =
          freeBytes === null ? null : disk.recordsBytes + disk.changesBytes + freeBytes;
        // The faults of the round before may have killed a process that was starting.
        cluster().boot(datacenter);
      }
    },
    async fill(datacenter) {
      at(datacenter).disk.capacityBytes = 1;
      return true;
    },
    async takeDown(datacenter, kind) {
      const { network, datacenters } = cluster();
      const absent = at(datacenter);
      // One wrong clock makes both survivors refuse idempotency keys (spec/KEYS.md, "The time").
      for (const each of datacenters)
        if (Math.abs(each.wallSkewMs) > fixedLimits.clocksAgreeMs) each.wallSkewMs = 0;
      let isDown = true;
      // Repeated, because the end of an earlier fault heals links and restarts processes.
      const keepDown = () => {
        if (!isDown) return;
        if (kind === "crash") for (const process of running(absent, "any")) process.kill("outage");
        for (const other of datacenters.filter((each) => each !== absent)) {
          network.partition(absent, other);
          network.partition(other, absent);
        }
        world.schedule.after(20, keepDown);
      };
      keepDown();
      return () => {
        isDown = false;
        network.healAll();
        cluster().boot(absent);
      };
    },
    async stateOf(datacenter) {
      const report = running(at(datacenter))[0]?.replica.report();
      if (report?.self == null) throw new Error(`dc-${datacenter} has not started`);
      const problems = report.learnerProblems ?? report.problems;
      return {
        epoch: report.epoch,
        isReady: problems.length === 0,
        logBoundBytes: report.log.boundBytes ?? 0,
      };
    },
    hasPruned: async (datacenter, instance) =>
      !at(datacenter).disk.records.has(recordName("instance", instance)),
  };
}
