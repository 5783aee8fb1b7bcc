/**
 * A caller without a client library, which grants a lease and then sends
 * `POST /v1/leases/ID/acquire` to any server. Unlike a library's call, it may die.
 */
import type { Client, LeaseHandle } from "../../../../epoxy-client/src/client.ts";
import { sendAcquire } from "../../../support/lock-route.ts";
import { transportOf } from "../clients.ts";
import { type Call, ownerOf } from "./arrivals.ts";
import type { Held } from "./holdings.ts";
import { attempt, shortTimeout, type Work } from "./work.ts";

export type RouteCall = Call & {
  readonly name: string;
  /** Whether a release may hand it the lock. An election never asks for that. */
  readonly handOver: boolean;
  /** @param startedMs when the first request with this lease was sent */
  hold(held: Held & { readonly lease: LeaseHandle }, startedMs: number): Promise<void>;
  onRevoked(lease: string): Promise<void>;
};

const ATTEMPT_MS = 3_000;
const DEATH_CHANCE = 0.04;

/** Waits, holds and revokes. A caller that dies leaves its place or its lock to expire instead. */
export async function callRoute(work: Work, call: RouteCall): Promise<void> {
  const { stack, rng, stopped } = work;
  const dies = rng.chance(DEATH_CHANCE);
  const client = dies ? stack.connect(rng.between(1, 3)) : work.client();
  const deadlineMs = stack.runtime.nowMs() + (call.waitMs ?? Number.POSITIVE_INFINITY);
  for (let outcome = "place lost"; outcome === "place lost" && !stopped.aborted; ) {
    const granted = await attempt(client.lease({ ttlMs: dies ? 2_000 : 6_000, signal: stopped }));
    if (granted.status !== "ok") break;
    const lease = granted.value;
    const startedMs = stack.runtime.nowMs();
    const token = await waitFor(work, client, lease, call, deadlineMs);
    if (typeof token === "number") await call.hold({ ...lease, lease, token }, startedMs);
    outcome = typeof token === "number" ? "acquired" : token;
    stack.count(`route ${call.ordered ? "ordered" : "default"}: ${outcome}`);
    if (dies) stack.count(`route: died as a ${outcome === "acquired" ? "holder" : "waiter"}`);
    if (dies) break;
    if ((await attempt(lease.revoke())).status === "ok" && outcome !== "acquired")
      await call.onRevoked(lease.id);
  }
  if (dies) await client.close();
}

/** Resends the request until the lease holds the name, and resolves with the fencing token. */
async function waitFor(
  work: Work,
  own: Client,
  lease: LeaseHandle,
  call: RouteCall,
  deadlineMs: number,
): Promise<number | "place lost" | "gave up"> {
  const { stack, rng, stopped } = work;
  const { name, limit, ordered, handOver } = call;
  const claim = { key: name, value: ownerOf(call), limit, ordered, handOver };
  const leftMs = () => Math.max(0, deadlineMs - stack.runtime.nowMs());
  let ticket: number | undefined;
  for (let client = own; ; client = work.client()) {
    // A request that ends early goes on at its server, beside the one that replaces it.
    const options = { timeoutMs: ATTEMPT_MS, signal: stopped, ...shortTimeout(work, 0.15) };
    const body = { ...claim, ticket, waitMs: Math.min(60_000, leftMs()) };
    const transport = transportOf(client, rng.chance(0.3));
    const sent = await attempt(sendAcquire(transport, lease, body, options));
    if (sent.status !== "ok") stack.count(`route request: ${sent.error.code}`);
    ticket = sent.value?.ticket ?? ticket;
    const isLost = !lease.isValid() || sent.error?.code === "leaseNotFound";
    if (!isLost && sent.value?.ok === true) return sent.value.token;
    if (sent.value?.otherLimit !== undefined) return "gave up";
    if (leftMs() === 0 || !(await work.rest(sent.status === "ok" ? 0 : 100))) return "gave up";
    if (isLost) return "place lost";
    stack.count("route request: resent");
  }
}
