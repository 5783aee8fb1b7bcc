/**
 * A client sends large transactions as fast as it can, and holds locks meanwhile. There is no other
 * fault, so it must keep every lock (LEASES 13 and 13a).
 */
import type { LockHandle } from "../../../epoxy-client/src/client.ts";
import type { Rng } from "../../../sim/random.ts";
import type { Stack } from "./stack.ts";
import { attempt, insist } from "./workload/work.ts";

export type FloodPlan = {
  /** The transactions in flight. */
  readonly writers: number;
  /** Checks cost a batch as much room as writes, and leave no records for later runs to copy. */
  readonly writtenKeys: number;
  readonly checkedKeys: number;
  /** How long an operation of the flooded server's store takes. By default it is not slowed. */
  readonly storeMs?: number;
};

const LOCKS = 4;
/** Longer than the default TTL, so a lock survives only if it is renewed behind a full queue. */
const FLOOD_MS = 20_000;
/** Servers that the last fault has left behind refuse renewals until they have caught up. */
const SETTLE_MS = 3_000;

/**
 * The client has one endpoint, so that no renewal can fail over to an idle datacenter. That must be
 * the only server of its datacenter, since one of two may back off.
 */
export async function runFlood(stack: Stack, rng: Rng, plan: FloodPlan): Promise<void> {
  const { runtime } = stack;
  const datacenter = rng.between(1, 3);
  await runtime.sleep(SETTLE_MS);
  const { client, isSameProcess } = stack.connectToServer(datacenter);
  // An earlier fault may have killed the server while it was starting.
  if (!isSameProcess()) return client.close();
  const locks: LockHandle[] = [];
  for (let i = 0; i < LOCKS; i++, await runtime.sleep(1_000 * rng.next()))
    locks.push(await insist(stack, () => client.elect(`flood/locks/${i}`, "held")));

  const endMs = runtime.nowMs() + FLOOD_MS;
  const keysOf = (folder: string, length: number) =>
    Array.from({ length }, (_, i) => `flood/${folder}/${i}`);
  let committed = 0;
  const write = async (writer: number) => {
    const checks = keysOf(`absent/${writer}`, plan.checkedKeys).map((key) => ({
      key,
      expectOneOf: [null],
    }));
    const commands = keysOf(`written/${writer}`, plan.writtenKeys).map(
      (key) => ({ kind: "set", key, value: "x" }) as const,
    );
    while (runtime.nowMs() < endMs) {
      const { status } = await attempt(client.txn({ checks, commands }));
      stack.count(`flood: transaction ${status}`);
      if (status === "ok") committed++;
    }
  };
  await Promise.all([
    ...Array.from({ length: plan.writers }, (_, writer) => write(writer)),
    plan.storeMs !== undefined && stack.slowStore(datacenter, FLOOD_MS, plan.storeMs),
  ]);

  if (committed === 0) stack.violation("no large transaction was committed beside the renewals");
  for (const { signal } of locks)
    if (signal.aborted) stack.violation(`bulk writes ended a lock: ${signal.reason.message}`);
    else stack.count("flood: lock kept");
  await client.close();
}
