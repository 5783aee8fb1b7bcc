import assert from "node:assert/strict";
import { test } from "node:test";
import { hasStatus } from "../../proposals/core/status.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import type { ReplicaId } from "../../protocol/types.ts";
import { standaloneContext } from "../support/standalone-context.ts";

/** Replica 1 of three voters. `pass` lets time pass in which the process runs. */
function oneOfThree() {
  const { ctx, at } = standaloneContext();
  ctx.identity.replica = { self: 1, epoch: 1, frozen: false } as never;
  ctx.identity.chain = [{ epoch: 1, voters: [1, 2, 3], members: [] }] as never;
  const pass = (ms: number) => {
    for (const endMs = at.ms + ms; at.ms < endMs; at.ms += defaultLimits.pauseCheckMs)
      ctx.pauses.tick();
  };
  const markReachable = (id: number) =>
    Object.assign(ctx.health.getOrAdd(id as ReplicaId), { lastSeenMs: at.ms, epoch: 1 });
  return { ctx, at, pass, hear: markReachable };
}

test("no peer has responded since the start: nothing can be decided", () => {
  const { ctx, at } = oneOfThree();
  assert.equal(hasStatus(ctx, "noQuorum"), true);
  at.ms += 60_000;
  assert.equal(hasStatus(ctx, "noQuorum"), true);
});

test("a process pause does not make the peers look unreachable, whether a timer or a request comes first afterwards", () => {
  for (const isTimerFirst of [true, false]) {
    const { ctx, at, pass, hear: markReachable } = oneOfThree();
    markReachable(2);
    pass(defaultLimits.quorumLostMs - 500);
    at.ms += 60_000;
    if (isTimerFirst) ctx.pauses.tick();
    assert.equal(hasStatus(ctx, "noQuorum"), false);
    pass(defaultLimits.quorumLostMs);
    assert.equal(hasStatus(ctx, "noQuorum"), true, "they had their time to respond");
    markReachable(3);
    assert.equal(hasStatus(ctx, "noQuorum"), false);
  }
});

test("a process that had lost the quorum before its pause has not regained it", () => {
  const { ctx, at, pass, hear: markReachable } = oneOfThree();
  markReachable(2);
  pass(defaultLimits.quorumLostMs + defaultLimits.pauseCheckMs);
  at.ms += 60_000;
  assert.equal(hasStatus(ctx, "noQuorum"), true);
});
