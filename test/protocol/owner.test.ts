/** Steps 16 to 18 of spec/PROPOSAL.md: bad counts first. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { unionDeps } from "../../protocol/deps.ts";
import { replicaId } from "../../protocol/ids.ts";
import { concludePreAccepts } from "../../protocol/owner.ts";
import { thresholds } from "../../protocol/quorum.ts";
import type { Deps, ReplicaId } from "../../protocol/types.ts";
import { fc } from "../support/fast-check.ts";
import { id } from "./arbitrary.ts";
import { deps } from "./voters.ts";

const y = deps(id(2, 1));
const z = deps(id(3, 1));
const d0 = deps();

/** Element i is the reply of replica i+1: its dependencies, a refusal, or nothing yet. */
function conclude(n: number, replies: readonly (Deps | "refused" | null)[], fastTimedOut = false) {
  const oks = new Map<ReplicaId, Deps>();
  const refused = new Set<ReplicaId>();
  for (const [i, reply] of replies.entries()) {
    if (reply === "refused") refused.add(replicaId(i + 1));
    else if (reply !== null) oks.set(replicaId(i + 1), reply);
  }
  return concludePreAccepts({
    thresholds: thresholds(n),
    initDeps: d0,
    oks,
    fastTimedOut,
    refused,
  });
}

describe("the owner's choice of path", () => {
  const wait = { kind: "wait" } as const;
  const fast = { kind: "fast" } as const;
  const slow = (union: Deps) => ({ kind: "slow", deps: union }) as const;
  const cases: readonly {
    name: string;
    n: number;
    answers: readonly (Deps | "refused" | null)[];
    timedOut?: boolean;
    expected: object;
  }[] = [
    {
      name: "step 16: the owner alone is no quorum of three",
      n: 3,
      answers: [d0, null, null],
      expected: wait,
    },
    {
      name: "step 16: waits if all other voters refused",
      n: 3,
      answers: [d0, "refused", "refused"],
      timedOut: true,
      expected: wait,
    },
    {
      name: "step 16: the owner alone is no quorum of two",
      n: 2,
      answers: [d0],
      timedOut: true,
      expected: wait,
    },
    {
      name: "step 16: waits with two of five, even if they agree and the timer has expired",
      n: 5,
      answers: [d0, d0],
      timedOut: true,
      expected: wait,
    },
    { name: "step 17: a cluster of one takes the fast path", n: 1, answers: [d0], expected: fast },
    {
      name: "step 17: takes the fast path when two of three agree",
      n: 3,
      answers: [d0, d0],
      expected: fast,
    },
    {
      name: "step 17: n-e of four is three",
      n: 4,
      answers: [d0, d0],
      timedOut: true,
      expected: wait,
    },
    {
      name: "step 17: takes the fast path when three of five agree, although others differ",
      n: 5,
      answers: [d0, y, d0, y, d0],
      expected: fast,
    },
    { name: "step 17: n-e of seven is five", n: 7, answers: [d0, d0, d0, d0], expected: wait },
    {
      name: "step 17: takes the fast path when five of seven agree",
      n: 7,
      answers: [d0, d0, d0, d0, d0],
      expected: fast,
    },
    {
      name: "step 17: takes the slow path if the followers agree only with each other",
      n: 3,
      answers: [d0, y, y],
      expected: slow(y),
    },
    {
      name: "step 18: waits while the fast path is possible",
      n: 5,
      answers: [d0, y, y],
      expected: wait,
    },
    {
      name: "step 18: takes the slow path when the timer expires",
      n: 5,
      answers: [d0, y, y],
      timedOut: true,
      expected: slow(y),
    },
    {
      name: "step 18: takes the slow path once the fast path is impossible",
      n: 5,
      answers: [d0, y, z, y],
      expected: slow(unionDeps(y, z)),
    },
    {
      name: "step 18: the slow path ignores the OKs after the first slow quorum",
      n: 3,
      answers: [d0, y, z],
      expected: slow(y),
    },
    {
      name: "step 18: takes the slow path once a refusal rules out the fast path",
      n: 5,
      answers: [d0, y, z, "refused"],
      expected: slow(unionDeps(y, z)),
    },
    {
      name: "step 18: takes the slow path when all have replied without a fast quorum",
      n: 3,
      answers: [d0, y, "refused"],
      expected: slow(y),
    },
    {
      name: "step 18: takes the slow path if only four of seven agree when the timer expires",
      n: 7,
      answers: [d0, d0, d0, d0],
      timedOut: true,
      expected: slow(d0),
    },
  ];
  for (const { name, n, answers: replies, timedOut = false, expected } of cases) {
    test(name, () => assert.deepEqual(conclude(n, replies, timedOut), expected));
  }

  test("never fast with fewer than n-e that agree, never slow with fewer than n-f replies, and slow keeps the first n-f", () => {
    const reply = fc.constantFrom<Deps | "refused" | null>(d0, d0, y, z, "refused", null);
    fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 9 }),
        fc.array(reply, { maxLength: 8 }),
        fc.boolean(),
        (n, others, timedOut) => {
          const replies = [d0, ...others.slice(0, n - 1)];
          const need = thresholds(n);
          const given = replies.filter((each): each is Deps => each !== null && each !== "refused");
          const result = conclude(n, replies, timedOut);
          const agreed = given.filter((each) => each === d0).length;
          assert.equal(result.kind === "fast", agreed >= need.fast);
          if (result.kind !== "slow") return;
          assert(given.length >= need.slow);
          assert.deepEqual(result.deps, given.slice(0, need.slow).reduce(unionDeps));
        },
      ),
    );
  });
});
