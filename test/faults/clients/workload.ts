/** What each client does during the faults, and the record of it. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Operation } from "../../../sim/checker/history.ts";
import type { Rng } from "../../../sim/random.ts";
import { scaled } from "../../support/wait.ts";
import { CallFailed, type Driver, type Handle, type Reply, type Request } from "./driver.ts";

export const REGISTERS = ["watched/a", "watched/b", "watched/c"];
export const COUNTER = "counter";
export const LOCK_PREFIX = "locks/";
const LOCKS = [`${LOCK_PREFIX}a`, `${LOCK_PREFIX}b`];
const REST_MS = 200;
/** About the time that a waiter needs, so that some give up just as they get the lock. */
const PATIENCE_MS = 1_000;
/** A waiter that cannot revoke its lease blocks the others for this long. */
const IMPATIENT_TTL_MS = scaled(5_000);

/** The lock was valid at least from `fromMs` to `untilMs`, on this process's monotonic clock. */
export type Holding = {
  readonly name: string;
  readonly holder: string;
  readonly isOrdered: boolean;
  readonly token: number;
  readonly calledMs: number;
  readonly fromMs: number;
  untilMs: number;
};
export type History = {
  readonly operations: Operation[];
  readonly holdings: Holding[];
  /** The name of the contender, for each call that gave up. */
  readonly gaveUp: string[];
};
/** A loop that takes the shared locks. */
export type Contender = {
  readonly name: string;
  readonly driver: Driver;
  readonly ordered: boolean;
  readonly mayGiveUp?: boolean;
};

/** Makes a call on a register or the counter, and adds it to the history. */
export async function record(
  { operations }: History,
  driver: Driver,
  request: Request,
): Promise<Reply | null> {
  const { op, key, value, expect, delta } = request;
  const call = {
    get: { op: "get" },
    put: { op: "set", args: { value } },
    cas: { op: "checkAndSet", args: { expectOneOf: [expect], newValue: value } },
    add: { op: "add", args: { delta } },
  }[op];
  const startNs = nowNs();
  const add = (outcome: object) =>
    operations.push({
      ...call,
      ...outcome,
      client: driver.language,
      key,
      startNs,
      endNs: nowNs(),
    } as Operation);
  try {
    const { ok = true, value, version } = await driver.call(request);
    add({
      status: "ok",
      result: op === "get" ? { value, version } : { ok, version, ...(!ok && { current: value }) },
    });
    return { ok, value };
  } catch (error) {
    if (!(error instanceof CallFailed)) throw error;
    add({ status: error.outcome === "nothing" ? "fail" : "info" });
    return null;
  }
}

const nowNs = () => Math.round(performance.now() * 1e6);

/** Acquires a lock. Each `isValid` that returns true extends its holding in the history. */
export async function acquire(
  { holdings }: History,
  driver: Driver,
  request: Request & { readonly key: string },
  holder: string = driver.language,
): Promise<Handle> {
  const calledMs = performance.now();
  const held = await driver.call(request);
  const holding = {
    name: request.key,
    holder,
    isOrdered: request.ordered === true,
    token: held.token as number,
    calledMs,
    fromMs: performance.now(),
    untilMs: 0,
  };
  const isValid = async () => {
    // The time is taken first, so that the lock was still valid at that time.
    const askedMs = performance.now();
    if (!(await held.isValid())) return false;
    if (holding.untilMs === 0) holdings.push(holding);
    holding.untilMs = askedMs;
    return true;
  };
  await isValid();
  return { ...held, isValid };
}

/** The steps of a workload. Each makes its calls one at a time. */
export function createSteps(history: History, driver: Driver) {
  const seen = new Map<string, string>();
  return {
    async useRegister(rng: Rng) {
      const op = rng.pick(["get", "put", "cas"]);
      const key = rng.pick(op === "get" ? [...REGISTERS, COUNTER] : REGISTERS);
      const value = `${driver.language} ${rng.id()}`;
      const reply = await record(history, driver, { op, key, value, expect: seen.get(key) ?? "" });
      if (reply !== null) seen.set(key, reply.value ?? value);
    },
    // Deltas differ, so that an add that is applied twice cannot pass for another one.
    count: (rng: Rng) =>
      record(history, driver, { op: "add", key: COUNTER, delta: rng.between(1, 1e9) }),
  };
}

export async function useLock(history: History, contender: Contender, rng: Rng): Promise<void> {
  const { name, driver, ordered, mayGiveUp } = contender;
  const patience = mayGiveUp && { waitMs: rng.between(1, PATIENCE_MS), ttlMs: IMPATIENT_TTL_MS };
  const request = { op: "lock", key: rng.pick(LOCKS), ordered, ...patience };
  const held = await acquire(history, driver, request, name).catch((error) => {
    if (!(mayGiveUp && error instanceof CallFailed)) throw error;
    history.gaveUp.push(name);
  });
  if (held === undefined) return;
  await sleep(rng.between(0, REST_MS));
  await held.isValid();
  await held.release().catch((error) => {
    if (!(error instanceof CallFailed)) throw error;
  });
}

export async function repeat(
  step: (rng: Rng) => unknown,
  rng: Rng,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    await step(rng);
    await sleep(rng.between(0, REST_MS));
  }
}
