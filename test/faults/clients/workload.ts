/** What each client does during the faults, and the record of it. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Operation } from "../../../sim/checker/history.ts";
import type { Rng } from "../../../sim/random.ts";
import { scaled } from "../../support/wait.ts";
import {
  CallFailed,
  type Driver,
  type Handle,
  type Reply,
  type Request,
  unlessFailed,
} from "./driver.ts";

export const REGISTERS = ["watched/a", "watched/b", "watched/c"];
export const COUNTER = "counter";
export const LOCK_PREFIX = "locks/";
const LOCKS = [`${LOCK_PREFIX}a`, `${LOCK_PREFIX}b`];
/** It is often free, because the previous release's clients can starve on any other. */
const QUIET_LOCK = `${LOCK_PREFIX}quiet`;
const QUIET_SHARE = 0.1;
const QUIET_REST_MS = 4_000;
const SEMAPHORE = `${LOCK_PREFIX}pool`;
const REST_MS = 200;
/** About the time that a waiter needs, so that some give up just as they get the lock. */
const PATIENCE_MS = 1_000;
/** A waiter that cannot revoke its lease blocks the others for this long. */
const IMPATIENT_TTL_MS = scaled(5_000);

/** The lock was valid at least from `fromMs` to `untilMs`, on this process's monotonic clock. */
export type Holding = {
  readonly name: string;
  readonly holder: string;
  readonly limit: number;
  /** Whether it waited in the servers' queue, which the previous release's clients may not. */
  readonly isQueued: boolean;
  /** Whether it was ordered and had no deadline, so that nobody may pass it. */
  readonly keepsTurn: boolean;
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
  /** How many transactions with a lock's check were applied and refused. */
  readonly guarded: { applied: number; refused: number };
};
/** A loop that takes the shared locks. */
export type Contender = {
  readonly name: string;
  readonly driver: Driver;
  /** Default: each call draws it. */
  readonly ordered?: boolean;
  readonly limit?: number;
  readonly mayGiveUp?: boolean;
  /** Whether its client is that of the previous release. */
  readonly isReleased?: boolean;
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
  { name: holder = driver.language, isReleased = false }: Partial<Contender> = {},
): Promise<Handle> {
  const calledMs = performance.now();
  const held = await driver.call(request);
  const holding = {
    name: request.key,
    holder,
    limit: request.limit ?? 1,
    isQueued: !isReleased,
    keepsTurn: request.ordered === true && request.waitMs === undefined,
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

/** The step of a contender, which takes one turn. */
export function createTurn(history: History, contender: Contender) {
  const { name, driver, limit, mayGiveUp, isReleased } = contender;
  const formerHolders = new Map<string, Handle>();
  return async (rng: Rng): Promise<void> => {
    if (isReleased) await sleep(rng.between(0, QUIET_REST_MS));
    const lock = isReleased || rng.chance(QUIET_SHARE) ? QUIET_LOCK : rng.pick(LOCKS);
    const key = limit === undefined ? lock : SEMAPHORE;
    const ordered = contender.ordered ?? rng.chance(0.5);
    const patience = mayGiveUp && { waitMs: rng.between(1, PATIENCE_MS), ttlMs: IMPATIENT_TTL_MS };
    const request = { op: "lock", key, ordered, limit, ...patience };
    const held = await acquire(history, driver, request, contender).catch((error) => {
      if (!(mayGiveUp && error instanceof CallFailed)) throw error;
      history.gaveUp.push(name);
    });
    if (held === undefined) return;
    const isGuarded = !isReleased && rng.chance(0.5);
    await Promise.all([
      sleep(rng.between(0, REST_MS)),
      isGuarded && guard(history, name, held, formerHolders.get(key)),
    ]);
    await held.isValid();
    // A failed release of a slot can go unreported, and its holder's check then still applies.
    if (limit === undefined) formerHolders.set(key, held);
    await held.release().catch(unlessFailed);
  };
}

/** The check of a valid holder must apply, and that of a former holder must not. */
async function guard({ guarded }: History, name: string, held: Handle, former?: Handle) {
  const [current, stale] = await Promise.all(
    [held, former].map((by) => by?.putGuarded(`guarded/${name}`).catch(unlessFailed)),
  );
  if (current === false && (await held.isValid()))
    throw new Error(`the check of ${name} failed for the valid holder ${held.token}`);
  if (stale === true) throw new Error(`the check of ${name} held for the former ${former.token}`);
  if (current === true) guarded.applied++;
  if (stale === false) guarded.refused++;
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
