/**
 * A proposer is killed or paused mid-write: each key that it wrote gets one outcome, and keeps it.
 * test/proposals/recovery-time.test.ts asserts how soon, in virtual time.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import {
  type Api,
  type ApiResponse,
  bodyOf,
  NoResponse,
  type ProposalBody,
  untilServing,
} from "../../support/api.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";
import { cluster } from "./cluster.ts";

const keysEach = 40;
/** The duration of a recovery, with a second to spare. */
const settledMs = 5_000;
/**
 * Its proposals begin one after the other, so that each moment meets them at every step: some of
 * them have begun, or most.
 */
const moments = [60, 250];

type Claim = { readonly key: string; readonly who: string; readonly answer: ApiResponse | null };

describe("a proposer that crashes", () => {
  for (const moment of moments) {
    test(`each key keeps one outcome if the proposer is killed after ${moment} ms`, async (t) => {
      const keys = namesOf(`killed/${moment}`);
      // The others want every second key as well.
      const claims = [
        ...claimAll(1, keys),
        ...[2, 3].flatMap((i) =>
          claimAll(
            i,
            keys.filter((_, n) => n % 2 === 0),
          ),
        ),
      ];
      await sleep(moment);
      cluster.signal("SIGKILL", 1, "server");
      const killedMs = performance.now();
      const touched = keys.slice(0, keysEach / 2);
      const early = await Promise.all(touched.map((key) => cluster.api(2).value(key)));
      t.diagnostic(`reading took ${Math.round(performance.now() - killedMs)} ms`);
      await sleep(settledMs - (performance.now() - killedMs));

      // Nobody has touched the second half: what the others have by now must be what it stays.
      let outcomes: (string | null)[] = [];
      await eventually("every datacenter has the outcomes", hangTimeoutMs, async () => {
        const local = await Promise.all([2, 3].map((i) => readAll(cluster.api(i), keys, "local")));
        outcomes = await readAll(cluster.api(3), keys, "linearizable");
        assert.deepEqual(local[0], local[1]);
        assert.deepEqual(local[0], outcomes);
        return true;
      });
      t.diagnostic(
        `they were there ${Math.round(performance.now() - killedMs)} ms after it was killed`,
      );
      // A proposal on its way when its proposer died may still be found; what is there never
      // changes.
      for (const [n, value] of early.entries())
        if (value !== null) assert.equal(outcomes[n], value, `the outcome of ${keys[n]} changed`);
      agree(await Promise.all(claims), keys, outcomes);
      await untilServing(cluster.api(1));
      assert.deepEqual(
        await readAll(cluster.api(1), keys, "linearizable"),
        outcomes,
        "an outcome changed when the proposer came back",
      );
    });
  }

  for (const moment of moments) {
    test(`each key keeps one outcome if the proposer is paused after ${moment} ms and resumes later`, async (t) => {
      const keys = namesOf(`stopped/${moment}`);
      const claims = claimAll(1, keys);
      await sleep(moment);
      cluster.pause(1, "server");
      const pausedMs = performance.now();
      const others = await Promise.all(keys.map((key) => claim(cluster.api(2), key, "dc-2")));
      t.diagnostic(`another datacenter waited ${Math.round(performance.now() - pausedMs)} ms`);
      const outcomes = await readAll(cluster.api(3), keys, "linearizable");
      assert.ok(!outcomes.includes(null), "a key that was claimed has nobody");
      cluster.resume(1, "server");
      agree([...others, ...(await Promise.all(claims))], keys, outcomes);
      await untilServing(cluster.api(1));
      for (const i of [1, 2, 3])
        assert.deepEqual(
          await readAll(cluster.api(i), keys, "linearizable"),
          outcomes,
          `an outcome changed at dc-${i}`,
        );
    });
  }
});

function namesOf(prefix: string): string[] {
  return Array.from({ length: keysEach }, (_, i) => `${prefix}/${i}`);
}

function claimAll(datacenter: number, keys: readonly string[]): Promise<Claim>[] {
  return keys.map(async (key, i) => {
    await sleep(i * 8);
    return claim(cluster.api(datacenter), key, `dc-${datacenter}`);
  });
}

/** null: the outcome is unknown. */
async function claim(api: Api, key: string, who: string): Promise<Claim> {
  try {
    return {
      key,
      who,
      answer: await api.propose([{ kind: "checkAndSet", key, expectOneOf: [null], newValue: who }]),
    };
  } catch (error) {
    if (!(error instanceof NoResponse)) throw error;
    return { key, who, answer: null };
  }
}

/** A client with a result got the true outcome. A refused request has no part in it. */
function agree(
  claims: readonly Claim[],
  keys: readonly string[],
  outcomes: readonly (string | null)[],
): void {
  for (const { key, who, answer: response } of claims) {
    const outcome = outcomes[keys.indexOf(key)];
    if (response === null || response.status === 504) continue;
    if (response.status === 503) {
      assert.notEqual(outcome, who, `${key} has ${who}, whose proposal was refused`);
      continue;
    }
    const [result] = bodyOf<ProposalBody>(response, 200).results;
    assert.equal(
      result?.ok === true ? who : result?.current,
      outcome,
      `${who} got another outcome for ${key}`,
    );
  }
}

function readAll(
  api: Api,
  keys: readonly string[],
  mode: "local" | "linearizable",
): Promise<(string | null)[]> {
  return Promise.all(keys.map((key) => api.value(key, mode)));
}
