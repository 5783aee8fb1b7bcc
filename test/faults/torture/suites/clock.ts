/**
 * Clock skew. Safety does not depend on wall clocks, and only the freshness check of signatures may
 * reject messages because of skew.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Run, TortureCase } from "../case.ts";
import { inTurn, readyAgain } from "../faults.ts";

const hourMs = 3_600_000;
type Wrong = {
  readonly name: string;
  readonly ms: number;
  readonly set: (clock: (offsetMs: number, rate?: number) => void) => Promise<void>;
};

export const cases: readonly TortureCase[] = [
  {
    name: "clock-wrong",
    what: "the clock of one datacenter after the other jumps by an hour, runs at double speed, jumps to and fro, or shows 1970",
    seconds: 40,
    inject: (run) =>
      inTurn(run, (datacenter) => wrong(run, datacenter, run.rng.pick(kinds), "serves")),
  },
  {
    name: "clock-wrong-signed",
    what: "the same where peers sign their messages: an offset of 40 s is tolerated, and beyond a minute the others refuse the datacenter",
    seconds: 40,
    signed: true,
    inject: (run) =>
      inTurn(run, async (datacenter) => {
        if (run.rng.chance(0.5))
          return wrong(run, datacenter, steady("40 s ahead", 40_000), "serves");
        await wrong(
          run,
          datacenter,
          run.rng.pick([steady("an hour ahead", hourMs), steady("an hour behind", -hourMs)]),
          "may not",
        );
        await readyAgain(run, [datacenter]);
      }),
  },
];

const kinds: readonly Wrong[] = [
  steady("an hour ahead", hourMs),
  steady("an hour behind", -hourMs),
  steady("in 1970", -Date.now() + hourMs),
  { name: "at double speed", ms: 6_000, set: async (clock) => clock(0, 2) },
  {
    name: "to and fro",
    ms: 0,
    async set(clock) {
      for (let i = 0; i < 25; i++) {
        clock(i % 2 === 0 ? 90_000 : -90_000);
        await sleep(200);
      }
    },
  },
];

function steady(name: string, offsetMs: number): Wrong {
  return { name, ms: 4_000, set: async (clock) => clock(offsetMs) };
}

async function wrong(
  run: Run,
  datacenter: number,
  { name, ms, set }: Wrong,
  expected: "serves" | "may not",
): Promise<void> {
  const before = run.recorder.operations.length;
  await run.fault(`clock ${name}`, [datacenter], async () => {
    await set((offsetMs, rate = 1) => run.cluster.setClock(datacenter, { offsetMs, rate }));
    await sleep(ms);
    run.cluster.setClock(datacenter, null);
  });
  const here = run.recorder.operations
    .slice(before)
    .filter(({ client }) => `${client}`.startsWith(`dc-${datacenter}.`));
  const ok = here.filter(({ status }) => status === "ok").length;
  run.count(`requests with a clock ${name}`, here.length);
  run.count(`ok with a clock ${name}`, ok);
  // A busy machine may have let some time out.
  if (expected === "serves" && 2 * ok < here.length)
    run.violation(
      `only ${ok} of ${here.length} were ok with the clock of dc-${datacenter} ${name}`,
    );
}
