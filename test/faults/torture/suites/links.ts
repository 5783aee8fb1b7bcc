/**
 * Network faults: full, one-way and flapping partitions; delay, loss and duplication; lost replies;
 * replayed messages.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { type Run, restOfFiveMsMax, type TortureCase } from "../case.ts";
import { down, inTurn, some, split } from "../faults.ts";
import type { FaultProfile } from "../proxy.ts";

export const cases: readonly TortureCase[] = [
  {
    name: "one-cut-off",
    what: "one datacenter after the other is partitioned for 2 to 6 s, with dropped messages or refused connections",
    seconds: 40,
    inject: (run) =>
      inTurn(run, (datacenter) =>
        partition(run, "partitioned", [datacenter], run.rng.between(2_000, 6_000)),
      ),
  },
  {
    name: "two-and-three",
    what: "two datacenters of five are partitioned from three",
    datacenters: 5,
    seconds: 40,
    restMsMax: restOfFiveMsMax,
    inject: (run) =>
      inTurn(run, () =>
        partition(run, "two partitioned", some(run, 2), run.rng.between(2_000, 6_000)),
      ),
  },
  {
    name: "bridge",
    what: "of five datacenters two pairs cannot reach each other, and the fifth reaches both",
    datacenters: 5,
    seconds: 40,
    restMsMax: restOfFiveMsMax,
    inject: (run) =>
      inTurn(run, () => {
        const [bridge, ...others] = run.rng.shuffle(run.cluster.datacenters);
        const side = (datacenter: number) => others.indexOf(datacenter) < 2;
        return faultProfile(
          run,
          `pairs apart, but for ${bridge}`,
          run.rng.between(2_000, 6_000),
          (from, to) => {
            if (from !== bridge && to !== bridge && side(from) !== side(to))
              run.cluster.links.partition(from, to);
          },
        );
      }),
  },
  {
    name: "all-apart",
    what: "every link is down for 2 to 5 s",
    seconds: 40,
    inject: (run) =>
      inTurn(run, () =>
        faultProfile(run, "all links down", run.rng.between(2_000, 5_000), (from, to) =>
          run.cluster.links.partition(from, to),
        ),
      ),
  },
  {
    name: "one-way",
    what: "one datacenter receives messages, but its own are lost",
    seconds: 40,
    inject: (run) =>
      inTurn(run, (datacenter) =>
        faultProfile(run, "one-way partition", run.rng.between(2_000, 6_000), (from, to) => {
          if (from === datacenter) run.cluster.links.partition(from, to);
        }),
      ),
  },
  {
    name: "flapping",
    what: "one datacenter is partitioned and healed every 0.2 to 2 s",
    seconds: 40,
    inject: (run) =>
      inTurn(run, async (datacenter) => {
        for (let i = 0; i < 5; i++) {
          await partition(run, "partitioned", [datacenter], run.rng.between(200, 2_000));
          await sleep(run.rng.between(200, 1_000));
        }
      }),
  },
  shaky("delay", "messages take 50 to 300 ms and overtake each other", { delayMs: [50, 300] }),
  shaky("loss", "a fifth of all messages and of all replies is lost", { loss: 0.2 }),
  shaky(
    "lost-replies",
    "requests arrive, but of the replies every third is lost",
    {},
    { loss: 0.33 },
  ),
  shaky("doubled", "every third message arrives twice, in any order", {
    duplication: 0.33,
    delayMs: [0, 50],
  }),
  {
    name: "old-messages",
    what: "messages are kept, and sent again seconds later, after their receiver was killed and is back",
    seconds: 40,
    inject: (run) =>
      inTurn(run, async (datacenter) => {
        await faultProfile(run, "messages kept", 3_000, (from, to) =>
          run.cluster.links.set(from, to, { replay: 0.3 }, run.rng),
        );
        await down(run, "server killed", [datacenter], 0, "server");
        await run.fault("messages sent again", [], async () =>
          run.count("old messages", await run.cluster.links.replayAll()),
        );
      }),
  },
];

function shaky(
  name: string,
  what: string,
  there: Partial<FaultProfile>,
  back: Partial<FaultProfile> = there,
): TortureCase {
  return {
    name,
    what,
    seconds: 30,
    inject: (run) =>
      inTurn(run, () =>
        faultProfile(run, name, run.rng.between(4_000, 8_000), (from, to) =>
          run.cluster.links.set(from, to, from < to ? there : back, run.rng.fork(`${from}>${to}`)),
        ),
      ),
  };
}

async function partition(
  run: Run,
  name: string,
  side: readonly number[],
  ms: number,
): Promise<void> {
  await run.fault(name, side, async () => {
    split(run, side, run.rng.chance(0.5) ? "silent" : "refused");
    await sleep(ms);
    run.cluster.links.heal();
  });
}

/** `set` is called for every link in each direction. */
async function faultProfile(
  run: Run,
  name: string,
  ms: number,
  set: (from: number, to: number) => void,
): Promise<void> {
  const { datacenters, links } = run.cluster;
  await run.fault(name, [], async () => {
    for (const from of datacenters) for (const to of datacenters) if (from !== to) set(from, to);
    await sleep(ms);
    links.heal();
  });
}
