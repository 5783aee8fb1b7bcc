/** Purges tombstones within a run, with purge days of a few seconds (spec/TOMBSTONES.md). */
import type { Cluster } from "../../../../sim/cluster.ts";
import { running } from "../../../../sim/datacenter.ts";
import { pause, type World } from "../../../../sim/world.ts";

/** Time for the global floor to pass the start of a day. Nothing is purged before that. */
const DAY_MS = 2_000;
/** With this day length, the next day is due at once. */
const NO_HOURS = -1_000;

/**
 * Resolves when purging is enabled. Days then pass until the run ends, also in a restored cluster.
 */
export async function startPurging(world: World, cluster: () => Cluster): Promise<void> {
  const replicas = () =>
    cluster().datacenters.flatMap((datacenter) =>
      running(datacenter).map(({ replica }) => replica),
    );
  const today = () =>
    Math.max(...replicas().map((replica) => replica.report().members?.forgetting?.day ?? 0));
  const passDays = async () => {
    for (
      const usual = world.limits.purgeDayHours;
      world.violation === null;
      await pause(world, DAY_MS)
    ) {
      world.limits.purgeDayHours = NO_HOURS;
      for (const day = today(); today() === day; ) await pause(world, 50);
      world.limits.purgeDayHours = usual;
    }
  };
  await replicas()[0].upgradeFormat({
    timeoutMs: 60_000,
    check: async () => {},
    enablePurging: true,
  });
  void passDays();
}
