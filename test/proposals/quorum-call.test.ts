/** A request is retried until the receiver has had the time that it needs. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { quorumCall, timeFor } from "../../proposals/core/quorum-call.ts";
import { type Peers, PeerUnreachable } from "../../proposals/ports.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import type { PeerRequest, ReplyHeader } from "../../protocol/messages.ts";
import type { Key, ReplicaId, ReplicaState, Value } from "../../protocol/types.ts";
import { createLimits } from "../../sim/limits.ts";
import { standaloneContext } from "../support/standalone-context.ts";
import { virtualClock } from "../support/virtual-clock.ts";

const two = 2 as ReplicaId;

const value = (bytes: number): Value => ({
  seq: 1 as never,
  entries: [
    {
      commands: [{ kind: "set", key: "k" as Key, value: new Uint8Array(bytes) }],
      idempotency: null,
    },
  ],
});

test("the timeout grows with the size of the request", () => {
  assert.equal(timeFor(value(100), defaultLimits), defaultLimits.peerTimeoutMs);
  assert.ok(timeFor(value(1024 * 1024), defaultLimits) > 2 * defaultLimits.peerTimeoutMs);
});

const recover = { kind: "recover" } as unknown as PeerRequest;
for (const [name, request, isReachable, longest] of [
  [
    "a recovery whose reply takes longer than usual gets more time if its receiver responds to other requests",
    recover,
    true,
    160,
  ],
  ["a recovery gets no extra time if its receiver responds to nothing", recover, false, 20],
  [
    "a large value that takes longer than usual gets more time, too",
    { kind: "accept", value: value(1024 * 1024) } as PeerRequest,
    true,
    120,
  ],
] as const) {
  test(name, async () => {
    const limits = createLimits({ peerTimeoutMs: 20, largePeerTimeoutMs: 160 });
    const given: number[] = [];
    const peers: Partial<Peers> = {
      async request(to, _request, { timeoutMs }) {
        given.push(timeoutMs);
        await virtualClock.sleep(Math.min(timeoutMs, 100));
        if (isReachable) ctx.health.getOrAdd(to).lastSeenMs = virtualClock.monotonicMs();
        if (timeoutMs < 100) throw new PeerUnreachable("it did not answer in time");
        return {
          header: {
            from: to,
            incarnation: "",
            counter: 0,
            epoch: 1,
            status: "active",
          } as unknown as ReplyHeader,
          reply: { kind: "ok" },
        };
      },
    };
    const { ctx } = standaloneContext({ limits, clock: virtualClock, peers: peers as Peers });
    ctx.identity.replica = { self: 1, epoch: 1 } as unknown as ReplicaState;
    const found = await quorumCall(ctx, {
      to: [two],
      request,
      // A reachable peer may take its time. The other one never responds.
      timeoutMs: isReachable ? 20_000 : 1_500,
      conclude: (responses) => (responses.size > 0 ? "answered" : null),
    });
    assert.deepEqual([found, Math.max(...given)], [isReachable ? "answered" : null, longest]);
  });
}

test("after a process pause of hours a quorum call ends, and sends no request with a zero timeout", async () => {
  const at = { ms: 0 };
  const given: number[] = [];
  const peers: Partial<Peers> = {
    async request(_to, _request, { timeoutMs }) {
      given.push(timeoutMs);
      at.ms += 3_600_000;
      throw new PeerUnreachable("it did not answer in time");
    },
  };
  const clock = {
    ...virtualClock,
    monotonicMs: () => at.ms,
    after: () => () => {},
    sleep: async () => {},
  };
  const { ctx } = standaloneContext({ clock, peers: peers as Peers });
  ctx.identity.replica = { self: 1, epoch: 1 } as unknown as ReplicaState;
  assert.equal(
    await quorumCall(ctx, { to: [two], request: recover, timeoutMs: 60_000, conclude: () => null }),
    null,
  );
  assert.equal(given.length, 1);
});

/**
 * A call to replicas 2 and 3, which reply after these times, and the timers that it sets.
 * `Infinity`: the request times out.
 */
async function timedCall(
  replyMs: Record<number, number>,
  input: Partial<Parameters<typeof quorumCall>[1]>,
) {
  let timers = 0;
  const peers: Partial<Peers> = {
    async request(to, _request, { timeoutMs, signal }) {
      await virtualClock.sleep(Math.min(timeoutMs, replyMs[to]), signal);
      if (timeoutMs < replyMs[to]) throw new PeerUnreachable("it did not answer in time");
      return {
        header: { from: to, incarnation: "", counter: 0, epoch: 1, status: "active" },
        reply: { kind: "ok" },
      };
    },
  };
  const after = (ms: number, run: () => void) => {
    timers++;
    return virtualClock.after(ms, run);
  };
  const handleLocally = () => new Promise(() => {});
  const { ctx } = standaloneContext({ clock: { ...virtualClock, after }, peers: peers as Peers });
  ctx.identity.replica = { self: 1, epoch: 1 } as unknown as ReplicaState;
  const startMs = virtualClock.monotonicMs();
  const call = {
    to: [2, 3],
    request: { kind: "healthCheck" },
    timeoutMs: 5_000,
    conclude: () => null,
    ...input,
  };
  const result = await quorumCall({ ...ctx, handleLocally }, call);
  return { result, ms: virtualClock.monotonicMs() - startMs, timers };
}

test("a quorum call that ends with its first reply sets no timer", async () => {
  const found = await timedCall({ 2: 60, 3: 70 }, { softDeadlineMs: 100, conclude: () => "done" });
  assert.deepEqual(found, { result: "done", ms: 60, timers: 0 });
});

test("the soft deadline counts from the start of the call", async () => {
  const conclude = (_replies: unknown, isPastSoftDeadline: boolean) =>
    isPastSoftDeadline ? "late" : null;
  assert.equal(
    (await timedCall({ 2: 60, 3: Infinity }, { softDeadlineMs: 100, conclude })).ms,
    100,
  );
  assert.deepEqual(await timedCall({ 2: 160, 3: Infinity }, { softDeadlineMs: 100, conclude }), {
    result: "late",
    ms: 160,
    timers: 0,
  });
});

for (const [name, replyMs, to] of [
  ["no peer replies", { 2: Infinity, 3: Infinity }, [2, 3]],
  ["all replies are inconclusive", { 2: 60, 3: 70 }, [2, 3]],
  ["the own store hangs after the peers have replied", { 2: 60, 3: 70 }, [1, 2, 3]],
  ["the own store hangs, and there is no peer", {}, [1]],
] as const) {
  test(`a quorum call ends at its deadline if ${name}`, async () => {
    const { result, ms } = await timedCall(replyMs, { to });
    assert.deepEqual([result, ms], [null, 5_000]);
  });
}
