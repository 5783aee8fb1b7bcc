/**
 * Stresses tombstone purging (spec/TOMBSTONES.md): purge days last a second or two, and keys are
 * rewritten just as their tombstones are due. The simulated hours alone would give few purge days,
 * and the clients' keys seldom stay deleted for two of them.
 */
import type { Key, SimpleCommand } from "../protocol/types.ts";
import type { Clients } from "./clients.ts";
import type { SimDatacenter } from "./datacenter.ts";
import type { Ledger } from "./invariants/ledger.ts";
import type { Rng } from "./random.ts";
import { pause, type World } from "./world.ts";

const KEYS = 6;
const FIRST_CLIENT = 500;
/**
 * A day length with which every voter tries to begin the next purge day at once. Safety does not
 * depend on the length.
 */
const NO_HOURS = -1_000;

export type DayDeps = {
  readonly world: World;
  readonly datacenters: () => readonly SimDatacenter[];
  readonly ledger: Ledger;
  readonly clients: Clients;
};
export type Days = {
  /** Starts no further operations. */ stop(): void /** Whether no request is in flight. */;
  isDone(): boolean;
};

/** `due`: the latest purge day that the voters were made to begin. */
type State = { isOver: boolean; due: number; inFlight: number };

export function startDays(deps: DayDeps): Days {
  const state: State = { isOver: false, due: 0, inFlight: 0 };
  void passDays(deps, state);
  for (let i = 1; i <= KEYS; i++) void rewrite(deps, state, i);
  return {
    stop() {
      state.isOver = true;
    },
    isDone: () => state.inFlight === 0,
  };
}

async function passDays({ world, ledger }: DayDeps, state: State): Promise<void> {
  const rng = world.rng.fork("days");
  const usual = world.limits.purgeDayHours;
  while (!state.isOver) {
    await pause(world, rng.pick([300, 1_500, 1_500, 2_500]) * (0.5 + rng.next() / 2));
    state.due = ledger.day + 1;
    world.limits.purgeDayHours = NO_HOURS;
    while (!state.isOver && ledger.day < state.due) await pause(world, 50);
    world.limits.purgeDayHours = usual;
  }
}

/**
 * Writes a key from one or two clients at once, deletes it, and waits until its tombstone is about
 * to be purged.
 */
async function rewrite(
  { world, datacenters, ledger, clients }: DayDeps,
  state: State,
  number: number,
): Promise<void> {
  const rng = world.rng.fork(`rewriter ${number}`);
  const key = `d${number}` as Key;
  const send = async (lane: number, command: SimpleCommand | null) => {
    if (state.isOver) return;
    state.inFlight++;
    const request =
      command === null
        ? ({ kind: "read", key } as const)
        : ({ kind: "propose", commands: [command], idempotencyKey: null } as const);
    await clients.request(FIRST_CLIENT + 2 * number + lane, rng.pick(datacenters()), request);
    state.inFlight--;
  };
  for (let round = 1; !state.isOver; round++) {
    const isCounter = rng.chance(0.5);
    const write = async (lane: number) => {
      await pause(world, lane * 500 * rng.next());
      await send(lane, drawWrite(rng, { key, isCounter, number: 2 * round + lane }));
    };
    await Promise.all((rng.chance(0.5) ? [0] : [0, 1]).map(write));
    if (rng.chance(0.3)) await send(0, null);
    await send(0, { kind: "delete", key });
    const purgeDay = ledger.day + 2;
    while (!state.isOver && state.due < purgeDay) await pause(world, 50);
    await pause(world, rng.pick([200, 1_500, 3_000]) * rng.next());
  }
}

/** Every write of a key is unique, so that the checker can distinguish them. */
function drawWrite(
  rng: Rng,
  { key, isCounter, number }: { key: Key; isCounter: boolean; number: number },
): SimpleCommand {
  if (isCounter) return { kind: "add", key, delta: 2n ** BigInt(number % 60) };
  const value = new TextEncoder().encode(`${key}.${number}`);
  return rng.chance(0.5)
    ? { kind: "set", key, value }
    : { kind: "checkAndSet", key, expect: { kind: "oneOf", values: [null] }, newValue: value };
}
