/** What a lock costs, in round trips to the nearest quorum (R). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { hold, onLockStage } from "./lock-stage.ts";

function within(t, { quorumMs }, bound: number) {
  return (what: string, ms: number) => {
    const trips = ms / quorumMs(1);
    t.diagnostic(`${what}: ${trips.toFixed(2)} R`);
    assert.ok(trips <= bound, `${what} took ${trips} R`);
  };
}

test("a free lock of any kind is acquired in 1.05 R, and released in 1.05 R", (t) =>
  onLockStage({}, async (stage) => {
    const { ca, timed, sleep } = stage;
    const assertCost = within(t, stage, 1.05);
    for (const [kind, take] of Object.entries({
      "a lock": () => hold(ca),
      "an ordered lock": () => hold(ca, { ordered: true }),
      "a semaphore": () => hold(ca, { limit: 5 }),
      "an ordered semaphore": () => hold(ca, { limit: 5, ordered: true }),
      "a leadership": () => ca.elect("job", "me"),
    })) {
      const taking = take();
      assertCost(`acquiring ${kind}`, await timed(() => taking));
      await sleep(200);
      assertCost(`releasing ${kind}`, await timed((await taking).release));
      await sleep(200);
    }
  }));

test("a call joins the queue of a held lock in 1.2 R", (t) =>
  onLockStage({}, async (stage) => {
    const { ca, va, timed, sleep } = stage;
    await hold(va);
    await sleep(200);
    void hold(ca);
    const joined = async () => {
      while ((await ca.list({ prefix: "job/", read: "local" })).entries.length === 0)
        await sleep(5);
    };
    within(t, stage, 1.2)("joining", await timed(joined));
  }));

test("a single attempt is refused in 1.05 R, even while a write to another key is stuck", (t) =>
  onLockStage({}, async (stage) => {
    const { ca, va, eu, timed, sleep, serverAt, nowMs } = stage;
    await hold(va);
    await sleep(300);
    eu.put("other", "stuck").catch(() => {});
    await sleep(50);
    serverAt(3).pausedUntilMs = nowMs() + 60_000;
    await sleep(60);
    const attempt = () => assert.rejects(hold(ca, { waitMs: 0 }), { code: "held" });
    within(t, stage, 1.05)("the refusal", await timed(attempt));
  }));

for (const [kind, ordered, bound] of [
  ["a lock", false, 2.9],
  ["an ordered lock", true, 1.9],
])
  test(`${kind} passes to another region within ${bound} R`, (t) =>
    onLockStage({}, async (stage) => {
      const { ca, va, timed, sleep } = stage;
      // Only a server at which a call has waited hands the lock over.
      const [earlier, waiting] = [await hold(va), hold(ca, { ordered })];
      await sleep(300).then(earlier.release);
      const first = await waiting;
      const next = hold(va, { ordered });
      await sleep(1_000);
      within(t, stage, bound)(kind, await timed(() => Promise.all([first.release(), next])));
    }));
