/** What the actors of the workload share. */
import {
  type CallOptions,
  type Client,
  NothingHappened,
  RequestError,
} from "../../../../epoxy-client/src/client.ts";
import { RESTORE_BUMP } from "../../../../protocol/tokens.ts";
import type { Rng } from "../../../../sim/random.ts";
import type { Stack } from "../stack.ts";

export type Work = {
  readonly stack: Stack;
  readonly rng: Rng;
  /** Of all keys of this actor. It is new in each round. */
  readonly prefix: string;
  /** Aborted when the actors must start nothing new. */
  readonly stopped: AbortSignal;
  /** One of the round's clients. Actors share them, so that their calls are multiplexed. */
  client(): Client;
  /**
   * Sleeps for a random time of at most `msMax`. Resolves with false once the workload is stopped.
   */
  rest(msMax: number): Promise<boolean>;
};
/**
 * Runs until the workload is stopped, and returns the check to run once all faults and all actors
 * have ended.
 */
export type Actor = (work: Work) => Promise<FinalCheck>;
export type FinalCheck = (client: Client) => Promise<void>;

export type Attempt<T> =
  | { readonly status: "ok"; readonly value: T }
  | { readonly status: "fail" | "info"; readonly error: RequestError };

/** Guards against a hang only: a healed cluster responds at once. */
const HEALED_MS = 90_000;

/**
 * `fail` is `NothingHappened`, and `info` is `OutcomeUnknown`, as in the checker. Any other error
 * is a bug, and is thrown.
 */
export async function attempt<T>(call: Promise<T>): Promise<Attempt<T>> {
  try {
    return { status: "ok", value: await call };
  } catch (error) {
    if (
      !(error instanceof RequestError) ||
      error.code === "badRequest" ||
      error.code === "internal"
    )
      throw error;
    return { status: error instanceof NothingHappened ? "fail" : "info", error };
  }
}

/** Retries a read, or an idempotent write, until it succeeds. */
export async function insist<T>(stack: Stack, call: () => Promise<T>): Promise<T> {
  for (const isOverdue = hangGuard(stack); ; await stack.runtime.sleep(200)) {
    const tried = await attempt(call());
    if (tried.status === "ok") return tried.value;
    if (isOverdue()) throw tried.error;
  }
}

/** Resolves with false if the condition is still not met long after the faults have ended. */
export async function eventually(
  stack: Stack,
  isMet: () => boolean | Promise<boolean>,
  everyMs = 50,
): Promise<boolean> {
  for (const isOverdue = hangGuard(stack); !(await isMet()); await stack.runtime.sleep(everyMs))
    if (isOverdue()) return false;
  return true;
}

/** Returns whether HEALED_MS have passed since this call, and since the last database fault. */
function hangGuard({ runtime, areDatabasesFailing }: Stack): () => boolean {
  let startMs = runtime.nowMs();
  return () => {
    if (areDatabasesFailing?.() === true) startMs = runtime.nowMs();
    return runtime.nowMs() > startMs + HEALED_MS;
  };
}

/** With this probability, a short timeout or a signal that is aborted soon. */
export function shortTimeout({ stack, rng }: Work, probability: number): CallOptions {
  if (!rng.chance(probability)) return {};
  const ms = Math.ceil(rng.pick([20, 200, 1_000]) * rng.next());
  if (rng.chance(0.5)) return { timeoutMs: ms };
  const controller = new AbortController();
  stack.runtime.after(ms, () => controller.abort());
  return { signal: controller.signal };
}

export type Listing = ReadonlyMap<
  string,
  { readonly value: string; readonly version: number; readonly lease?: string }
>;

/** A linearizable listing. */
export function listing(stack: Stack, client: Client, prefix: string): Promise<Listing> {
  return insist(stack, async () => {
    const found = new Map();
    for await (const { key, ...entry } of client.listAll({ prefix })) found.set(key, entry);
    return found;
  });
}

/**
 * How often a key of this round was written, while no tombstone is purged. Each restore raises the
 * version at which new keys start.
 */
export function writesOf(version: number): number {
  return version % RESTORE_BUMP;
}
