/** The faults that clients notice, at random times and at one datacenter at a time. */
import type { Rng } from "../../../sim/random.ts";
import type { Stack } from "./stack.ts";

const KINDS = { pause: 35, partition: 20, crash: 15, slowConnects: 30 } as const;
/** Longer than every client-side timeout, so a client that stays at the partitioned datacenter is noticed. */
const LONG_PARTITION_MS = 30_000;

/** Starts faults for `ms`. Resolves when the last one has ended. */
export async function injectFaults(stack: Stack, rng: Rng, { ms, longPartition }: { ms: number; longPartition: boolean }): Promise<void> {
  const { runtime } = stack;
  const endMs = runtime.nowMs() + ms;
  const background: Promise<void>[] = [];
  while (runtime.nowMs() < endMs) {
    await runtime.sleep(200 + 1_000 * rng.next());
    const [kind, datacenter] = [rng.weighted(KINDS), rng.between(1, 3)];
    stack.count(`fault: ${kind}`);
    // A client gives up on an endpoint after a third of its 10 s, so most pauses outlast that.
    if (kind === "pause") await stack.pause(datacenter, rng.between(2_000, 6_000));
    else if (kind === "slowConnects") background.push(stack.slowConnects(datacenter, rng.between(1_000, 4_000), rng.between(50, 600)));
    else await stack[kind](datacenter, rng.between(200, 3_000));
  }
  if (longPartition) {
    stack.count("fault: long partition");
    await stack.partition(rng.between(1, 3), LONG_PARTITION_MS);
  }
  await Promise.all(background);
}
