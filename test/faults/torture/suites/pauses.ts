/** Process pauses of servers, Redis or both, and slow disks. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Run, TortureCase } from "../case.ts";
import { lacksCompiler, slowSync } from "../disk/synced.ts";
import { inTurn, paused } from "../faults.ts";

/** longestMs: of one pause. */
const params = { longestMs: 8_000 };
const lengthMs = (run: Run) => run.rng.between(1_000, run.param("longestMs"));

export const cases: readonly TortureCase[] = [
  {
    name: "pause-server",
    what: "one server after the other is paused for up to longestMs",
    seconds: 40,
    params,
    inject: (run) =>
      inTurn(run, (datacenter) =>
        paused(run, "server paused", [datacenter], lengthMs(run), "server"),
      ),
  },
  {
    name: "pause-datacenter",
    what: "a server and its Redis are paused together",
    seconds: 40,
    params,
    inject: (run) =>
      inTurn(run, (datacenter) =>
        paused(run, "datacenter paused", [datacenter], lengthMs(run), "server", "redis"),
      ),
  },
  {
    name: "pause-redis",
    what: "one Redis after the other is paused for up to longestMs, its server is not",
    seconds: 40,
    params,
    inject: (run) =>
      inTurn(run, (datacenter) =>
        paused(run, "Redis paused", [datacenter], lengthMs(run), "redis"),
      ),
  },
  {
    name: "slow-disk",
    what: "the disk of one Redis after the other takes 20 to 500 ms for each sync",
    seconds: 40,
    needs: lacksCompiler,
    inject: (run) => inTurn(run, (datacenter) => slowDisk(run, datacenter)),
  },
];

async function slowDisk(run: Run, datacenter: number): Promise<void> {
  const folder = join(run.cluster.place(datacenter).folder, "redis");
  const ms = run.rng.pick([20, 100, 500]);
  await run.fault(`syncs take ${ms} ms`, [datacenter], async () => {
    slowSync(folder, ms);
    await sleep(run.rng.between(3_000, 8_000));
    slowSync(folder, 0);
  });
}
