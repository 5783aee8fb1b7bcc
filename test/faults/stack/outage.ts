/**
 * Stores of limited capacity: an outage that outlasts the bound of the log, a second fault during
 * the resync, and stores that are full.
 */
import type { Client } from "../../../epoxy-client/src/client.ts";
import type { Rng } from "../../../sim/random.ts";
import type { Stack } from "./stack.ts";
import { attempt, eventually, insist } from "./workload/work.ts";

const DATACENTERS = [1, 2, 3];
/** The free space of each store, in the values with which the log is filled. */
const FREE_VALUES = 256;

/** @param learner the member that is absent. Default: a random voter */
export async function injectOutage(
  stack: Stack,
  rng: Rng,
  prefix: string,
  learner?: number,
): Promise<void> {
  const { storage } = stack;
  const shuffled = rng.shuffle([...DATACENTERS]);
  const absent = learner ?? shuffled[0];
  const survivors = shuffled.filter((datacenter) => datacenter !== absent);
  const client = stack.connect(survivors[0]);
  try {
    await storage.limit(FREE_VALUES * storage.fillerBytes);
    stack.count("outage: stores of limited capacity");
    const kind = rng.pick(["partition", "crash"] as const);
    const bringBack = await storage.takeDown(absent, kind);
    await outlastBound(stack, client, survivors, `${prefix}filler`).finally(bringBack);
    stack.count(`outage: ${kind} beyond the bound of the log`);
    await disturbResync(stack, rng, absent, survivors);
    await fillStores(stack, rng, client, `${prefix}probe`);
  } finally {
    await storage.limit(null);
    await client.close();
  }
}

/** Writes until the survivors have pruned an instance that the absent member lacks. */
async function outlastBound(
  stack: Stack,
  client: Client,
  survivors: readonly number[],
  key: string,
): Promise<void> {
  const { storage } = stack;
  // Its condition fails, so only the log grows.
  const command = {
    kind: "checkAndSet",
    key,
    expectOneOf: ["never"],
    newValue: "x".repeat(storage.fillerBytes),
  } as const;
  const { instance } = await insist(stack, () => client.propose([command]));
  const { epoch } = await storage.stateOf(survivors[0]);
  // Each survivor has its own bound, and the lowest one ends the epoch (TRUNCATION 2).
  const isBeyondBounds = async (bytes: number) =>
    (await storage.stateOf(survivors[0])).epoch > epoch &&
    (await Promise.all(survivors.map(storage.stateOf))).every((each) => bytes > each.logBoundBytes);
  for (let failures = 0, bytes = 0; !(await isBeyondBounds(bytes)); ) {
    const writes = await Promise.all([1, 2, 3, 4].map(() => attempt(client.propose([command]))));
    for (const write of writes) {
      if (write.status === "ok") bytes += storage.fillerBytes;
      else if (write.error.code === "storageFull" || ++failures > 32)
        throw new Error(`the survivors of an outage do not accept writes: ${write.error.message}`);
    }
    if (storage.fillerPauseMs !== undefined) await stack.runtime.sleep(storage.fillerPauseMs);
  }
  for (const survivor of survivors) {
    if (!(await eventually(stack, () => storage.hasPruned(survivor, instance), 200)))
      throw new Error(
        `dc-${survivor} keeps ${instance} for an absent member, beyond the bound of its log`,
      );
  }
}

/** A fault of a survivor leaves no quorum until it ends or the transfer completes. */
async function disturbResync(
  stack: Stack,
  rng: Rng,
  absent: number,
  survivors: readonly number[],
): Promise<void> {
  const { storage } = stack;
  const { epoch } = await storage.stateOf(survivors[0]);
  const stateIfUp = () => storage.stateOf(absent).catch(() => null);
  const hasReturned = async () => {
    const state = await stateIfUp();
    return state?.isReady === true && state.epoch >= epoch;
  };
  let isResyncing = false;
  const hasBegun = async () => {
    isResyncing = (await stateIfUp())?.epoch === 0;
    return isResyncing || hasReturned();
  };
  if (!(await eventually(stack, hasBegun, 20)))
    throw new Error(`dc-${absent} does not begin to resync after its outage`);
  const kind = rng.pick(["crash", "partition", "pause"] as const);
  const target = rng.chance(0.4) ? absent : rng.pick(survivors);
  await stack.runtime.sleep(rng.pick([0, 50, 500]) * rng.next());
  // A transfer can be complete before the fault comes.
  const when = isResyncing && (await stateIfUp())?.epoch === 0 ? "during" : "after";
  stack.count(`outage: second fault ${when} the resync`);
  stack.count(
    `outage: second fault is a ${kind} of ${target === absent ? "the returning member" : "a survivor"}`,
  );
  await stack[kind](target, rng.between(500, 4_000));
  if (!(await eventually(stack, hasReturned, 200)))
    throw new Error(`dc-${absent} does not become ready after its resync`);
  stack.count("outage: the member returned by itself");
}

/** Lowers the capacity of one store, or of all, below what it holds. */
async function fillStores(stack: Stack, rng: Rng, client: Client, key: string): Promise<void> {
  for (const datacenter of rng.chance(0.5) ? DATACENTERS : [rng.pick(DATACENTERS)]) {
    if (await stack.storage.fill(datacenter)) stack.count("fault: full store");
  }
  const write = await attempt(client.put(key, "new", { timeoutMs: 2_000 }));
  if (write.status === "fail" && write.error.code === "storageFull")
    stack.count("full store: write refused");
  stack.count(`full store: delete ${(await attempt(client.delete(key))).status}`);
  await stack.runtime.sleep(rng.between(0, 2_000));
}
