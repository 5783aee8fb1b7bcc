/** The faults that clients notice, at random times and at one datacenter at a time. */
import type { Rng } from "../../../sim/random.ts";
import { injectPartial, PARTIAL_FAULTS } from "../partial.ts";
import type { Gateways, Stack } from "./stack.ts";

const KINDS = { pause: 35, partition: 20, crash: 15, slowConnects: 30, partial: 45 } as const;
/**
 * Longer than every client-side timeout, so a client that stays at the partitioned datacenter is
 * noticed.
 */
const LONG_PARTITION_MS = 30_000;

/** Starts faults for `ms`. Resolves when the last one has ended. */
export async function injectFaults(
  stack: Stack,
  rng: Rng,
  { ms, longPartition }: { ms: number; longPartition: boolean },
): Promise<void> {
  const { runtime } = stack;
  const endMs = runtime.nowMs() + ms;
  const background: Promise<void>[] = [];
  while (runtime.nowMs() < endMs) {
    await runtime.sleep(200 + 1_000 * rng.next());
    const kind = rng.weighted(KINDS);
    const datacenter = rng.between(1, 3);
    if (kind !== "partial") stack.count(`fault: ${kind}`);
    // A client gives up on an endpoint after a third of its 10 s, so most pauses outlast that.
    if (kind === "pause") await stack.pause(datacenter, rng.between(2_000, 6_000));
    else if (kind === "slowConnects")
      background.push(
        stack.slowConnects(datacenter, rng.between(1_000, 4_000), rng.between(50, 600)),
      );
    else if (kind === "partial") {
      const name = rng.pick(PARTIAL_FAULTS);
      stack.count(`fault: ${name}`);
      await injectPartial(stack, rng, { name, datacenter, datacenters: [1, 2, 3] });
    } else await stack[kind](datacenter, rng.between(200, 3_000));
  }
  if (longPartition) {
    stack.count("fault: long partition");
    await stack.partition(rng.between(1, 3), LONG_PARTITION_MS);
  }
  await Promise.all(background);
}

/** Pauses and kills one gateway at a time, until the other faults have ended. */
export async function injectGatewayFaults(
  stack: Stack,
  gateways: Gateways,
  rng: Rng,
  others: Promise<void>,
): Promise<void> {
  const over = new AbortController();
  const inject = async () => {
    for (;;) {
      await stack.runtime.sleep(rng.between(500, 4_000), [over.signal]);
      if (over.signal.aborted) return;
      const kind = rng.pick(["pause", "crash"] as const);
      stack.count(`fault: gateway ${kind}`);
      // Some pauses outlast a lock-delay, and the 5 s after which a gateway's watch is stale.
      const ms =
        kind === "pause" && rng.chance(0.3) ? rng.between(3_000, 6_000) : rng.between(100, 1_500);
      await gateways[kind](rng.between(0, gateways.urls.length - 1), ms);
    }
  };
  await Promise.all([inject(), others.finally(() => over.abort())]);
}
