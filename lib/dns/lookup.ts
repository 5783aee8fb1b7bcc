/**
 * Name resolution without head-of-line blocking, for the `lookup` option of sockets.
 *
 * Node runs two calls of getaddrinfo at a time and cannot cancel them, so the names of a lost
 * region would block all others. Here, concurrent lookups of a name are coalesced, only one uses
 * Node's thread pool at a time, and a slow one is hedged in a child process. That leaves a thread
 * to libraries without such an option, like Temporal's gRPC client. The state is global, because
 * the thread pool is.
 *
 * `dns.resolve` needs no thread, but ignores /etc/hosts, search domains and nsswitch.conf.
 */
import dns, { type LookupOptions } from "node:dns";
import type { LookupFunction } from "node:net";
import {
  canUseResolver,
  isResolverRunning,
  lookupInResolver,
  type Result,
  SLOW_MS,
} from "./resolver-process.ts";

/** Half of the shortest connect timeout. */
const LAST_KNOWN_AFTER_MS = 1_000;
const NAMES_MAX = 1_000;

const inFlight = new Map<string, Promise<Result>>();
const lastKnown = new Map<string, Result>();
/** Resolves when the lookups that are queued for Node's thread pool have ended. */
let queue: Promise<void> = Promise.resolve();

/**
 * Has the results of `dns.lookup`. A store needs this one, because its previous address may be that
 * of a demoted primary.
 */
export const lookup: LookupFunction = (host, options, callback) => {
  void coalesced(host, options).then((result) => callback(...result));
};

/**
 * Like `lookup`, but if that is slow and the previous lookup of the name succeeded, it returns the
 * previous addresses.
 */
export const lookupOrLastKnown: LookupFunction = (host, options, callback) => {
  void new Promise<Result>((resolve) => {
    const known = lastKnown.get(keyOf(host, options));
    const timer = known && setTimeout(() => setImmediate(resolve, known), LAST_KNOWN_AFTER_MS);
    void coalesced(host, options).then((result) => {
      clearTimeout(timer);
      resolve(result);
    });
  }).then((result) => callback(...result));
};

function keyOf(host: string, options: LookupOptions): string {
  return JSON.stringify([host, options]);
}

function coalesced(host: string, options: LookupOptions): Promise<Result> {
  const key = keyOf(host, options);
  const shared = inFlight.get(key) ?? isolated(host, options).then((result) => finish(key, result));
  inFlight.set(key, shared);
  return shared;
}

function finish(key: string, result: Result): Result {
  inFlight.delete(key);
  lastKnown.delete(key);
  if (!result[0]) lastKnown.set(key, result);
  if (lastKnown.size > NAMES_MAX) lastKnown.delete(lastKnown.keys().next().value as string);
  return result;
}

async function isolated(host: string, options: LookupOptions): Promise<Result> {
  if (!canUseResolver()) return lookupHere(host, options);
  if (isResolverRunning())
    return (await lookupInResolver(host, options)) ?? lookupHere(host, options);
  return new Promise((resolve) => {
    let state: "queued" | "running" | "hedged" | "done" = "queued";
    const hedge = async () => {
      if (state === "done") return;
      const wasQueued = state === "queued";
      state = "hedged";
      const result = await lookupInResolver(host, options);
      if (result !== null || wasQueued) resolve(result ?? lookupHere(host, options));
    };
    // After a stall of the event loop, timers run before the results that arrived meanwhile, and
    // immediates after them.
    const timer = setTimeout(() => setImmediate(hedge), SLOW_MS);
    queue = queue.then(async () => {
      if (state !== "queued") return;
      state = "running";
      resolve(await lookupHere(host, options));
      state = "done";
      clearTimeout(timer);
    });
  });
}

function lookupHere(host: string, options: LookupOptions): Promise<Result> {
  const result = new Promise<Result>((resolve) =>
    dns.lookup(host, options, (...all) => resolve(all)),
  );
  return result.catch((error: Error) => [error, []]);
}
