/** When a recovery is due: PROPOSAL 63 to 65b, LATENCY 74 and 74c. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  isRecoveryDue,
  type Situation,
  type Stuck,
} from "../../proposals/recovery/recovery-due.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import type { Ballot } from "../../protocol/types.ts";

const seen: Stuck = {
  firstSeenMs: 0,
  attempts: 0,
  lastAttemptMs: 0,
  bytes: 10,
  ballot: null,
  isAccepted: false,
  turnStartMs: 0,
  isLate: false,
};
const sweep = {
  policy: "sweep",
  baseMs: 300,
  isCoordinatorSuspected: false,
  isOwnerSuspected: false,
  isBlocking: true,
  rank: 0,
  random: 0.5,
};
const orphaned = { ...sweep, isOwnerSuspected: true };
const drain = { ...sweep, policy: "drain", baseMs: 100 };
const hedge = { policy: "hedge", self: 1, coordinatorDelayMs: 120 };
const ballot = (counter: number, replica = 2) => ({ counter, replica }) as Ballot;
/** Its recovery may take 12 s. */
const LARGE_BYTES = 1024 * 1024;

function isDueAt(nowMs: number, situation: object, stuck: Partial<Stuck>): boolean {
  return isRecoveryDue({ ...seen, ...stuck }, { ...situation, nowMs } as Situation, defaultLimits);
}

function assertDueFrom(dueMs: number, situation: object, stuck: Partial<Stuck> = {}): void {
  assert.ok(isDueAt(dueMs, situation, stuck), `not due at ${dueMs} ms`);
  if (dueMs > 0) assert.ok(!isDueAt(dueMs - 1, situation, stuck), `due before ${dueMs} ms`);
}

test("63: a reachable owner gets seconds, and twice as long if nothing waits", () => {
  assertDueFrom(2_000, sweep);
  assertDueFrom(4_000, { ...sweep, isBlocking: false });
  assertDueFrom(2_500, { ...sweep, baseMs: 2_500 });
});

test("63: a suspected owner gets no time for a known value that blocks others", () => {
  assertDueFrom(0, orphaned);
  assertDueFrom(300, orphaned, { bytes: 0 });
  assertDueFrom(300, { ...orphaned, isBlocking: false });
});

test("65, 65a: turns are half a base apart, and a whole one in a drain", () => {
  assertDueFrom(450, { ...orphaned, rank: 3 });
  assertDueFrom(0, { ...drain, isBlocking: false });
  assertDueFrom(300, { ...drain, rank: 3 });
});

test("65: retries back off from the last attempt, with jitter and a cap", () => {
  assertDueFrom(1_600, orphaned, { attempts: 1, lastAttemptMs: 1_000 });
  assertDueFrom(600, { ...orphaned, random: 0 }, { attempts: 2 });
  assertDueFrom(8_000, orphaned, { attempts: 20 });
});

test("65b: another recovery's turn grows with its ballot and its value", () => {
  const large = (counter: number) => ({ ballot: ballot(counter), bytes: LARGE_BYTES });
  assertDueFrom(1_450, { ...orphaned, rank: 1 }, { ballot: ballot(1), turnStartMs: 1_000 });
  assertDueFrom(300 + 3_000, orphaned, large(1));
  assertDueFrom(2_400 + 12_000, orphaned, large(4));
  assertDueFrom(300, { ...orphaned, isCoordinatorSuspected: true }, large(1));
});

test("74: a late instance is hedged at once, and is then no longer left to its owner", () => {
  assertDueFrom(0, hedge, { isLate: true });
  assert.ok(!isDueAt(60_000, hedge, { isLate: false }));
  assert.ok(!isDueAt(60_000, hedge, { isLate: true, attempts: 1 }));
  assertDueFrom(2_000, sweep, { isLate: true });
  assertDueFrom(300, sweep, { isLate: true, ballot: ballot(1) });
});

test("74c: a hedge takes over only from another replica's first ballot", () => {
  const hedged = { isLate: true, ballot: ballot(1) };
  assertDueFrom(240, hedge, hedged);
  assertDueFrom(240 + 12_000, hedge, { ...hedged, bytes: LARGE_BYTES });
  for (const other of [{ ballot: ballot(2) }, { ballot: ballot(1, 1) }, { attempts: 2 }])
    assert.ok(!isDueAt(60_000, hedge, { ...hedged, ...other }));
});
