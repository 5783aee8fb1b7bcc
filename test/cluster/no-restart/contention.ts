/**
 * Many datacenters contend for one key: exactly one gets it, all learn the winner, and none waits
 * for a paused datacenter.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import {
  type Api,
  type ApiResponse,
  bodyOf,
  errorCodeOf,
  longTimeout,
  NoResponse,
  type ProposalBody,
  untilServing,
} from "../../support/api.ts";
import { eventually, hangTimeoutMs, until } from "../../support/wait.ts";
import { cluster, second } from "./cluster.ts";

type Claim = {
  readonly who: string;
  readonly won: boolean;
  readonly told: unknown;
  readonly ms: number;
};

/**
 * Retries 503 notReady, with which a server sheds contended writes. A majority is always up here,
 * so noQuorum is a failure.
 */
async function withRetries(send: () => Promise<ApiResponse>): Promise<ApiResponse> {
  let response!: ApiResponse;
  const isAdmitted = async () => {
    response = await send();
    return response.status !== 503 || errorCodeOf(response, 503) !== "notReady";
  };
  await until("the request is admitted", isAdmitted, hangTimeoutMs, 200);
  return response;
}

async function textAt(api: Api, key: string): Promise<string> {
  const response = await withRetries(() => api.get(key, "linearizable", longTimeout));
  assert.equal(response.status, 200, response.text);
  return response.text;
}

async function claim(api: Api, key: string, who: string): Promise<Claim> {
  const startMs = performance.now();
  const response = await withRetries(() =>
    api.propose([{ kind: "checkAndSet", key, expectOneOf: [null], newValue: who }], longTimeout),
  );
  const [result] = bodyOf<ProposalBody>(response, 200).results;
  assert.ok(result !== undefined);
  if (!result.ok) assert.equal(result.error, "expectedValueDoesNotMatch");
  return {
    who,
    won: result.ok,
    told: result.ok ? who : result.current,
    ms: performance.now() - startMs,
  };
}

/**
 * Races all writers for each key at once; every key must have one winner, known to all losers and
 * read by all readers.
 */
async function race(
  keys: readonly string[],
  writers: ReadonlyMap<string, Api>,
  readers: readonly Api[],
): Promise<readonly Claim[]> {
  const claims = await Promise.all(
    keys.map(async (key) => {
      const made = await Promise.all([...writers].map(([who, api]) => claim(api, key, who)));
      const winners = made.filter(({ won }) => won);
      assert.equal(
        winners.length,
        1,
        `${key} has ${winners.length} winners: ${JSON.stringify(made)}`,
      );
      for (const { who, told: reported } of made)
        assert.equal(reported, winners[0]?.who, `${who} reported another winner of ${key}`);
      const read = await Promise.all(readers.map((api) => textAt(api, key)));
      assert.deepEqual(
        read,
        readers.map(() => winners[0]?.who),
        `${key} is read differently`,
      );
      return made;
    }),
  );
  return claims.flat();
}

function names(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}/${i}`);
}

describe("three datacenters", () => {
  const apis = () => [1, 2, 3].map((i) => cluster.api(i));

  test("each of 100 keys that three datacenters contend for has one winner", async () => {
    await race(names("race", 100), new Map(apis().map((api, i) => [`dc-${i + 1}`, api])), apis());
  });

  test("each key has one winner when writers share a server or a Redis", async () => {
    const writers = new Map([
      ["dc-1a", cluster.api(1, 1)],
      ["dc-1b", cluster.api(1, 2)],
      ["dc-2a", cluster.api(2)],
      ["dc-2b", cluster.api(2)],
    ]);
    await race(names("two", 100), writers, [cluster.api(1, 1), cluster.api(1, 2), cluster.api(3)]);
  });

  test("two server processes of one datacenter are one replica: a counter added to through both is exact", async () => {
    const both = [cluster.api(1, 1), cluster.api(1, 2)];
    await Promise.all(
      Array.from({ length: 100 }, (_, i) =>
        both[i % 2]?.run({ kind: "add", key: "counter", delta: 1 }),
      ),
    );
    for (const api of [...both, cluster.api(2)]) assert.equal(await api.value("counter"), "100");
  });

  test("a linearizable read anywhere, right after an acknowledged write, sees it", async () => {
    for (let i = 0; i < 30; i++) {
      const writer = cluster.api((i % 3) + 1, (i % 2) + 1);
      bodyOf(await writer.put("latest", `value ${i}`), 200);
      const read = await Promise.all(
        [...apis(), cluster.api(2, 2)].map((api) => api.value("latest")),
      );
      assert.deepEqual(
        read,
        [1, 2, 3, 4].map(() => `value ${i}`),
      );
    }
  });

  test("two datacenters commit writes without waiting for a paused third", async (t) => {
    // Some of its proposals stop in the middle.
    const half = names("stopped", 40).map((key) =>
      claim(cluster.api(3), key, "dc-3").catch(() => null),
    );
    await sleep(30);
    cluster.pause(3);
    const startMs = performance.now();
    const writers = new Map([
      ["dc-1", cluster.api(1)],
      ["dc-2", cluster.api(2)],
    ]);
    await Promise.all(
      [...writers].map(async ([who, api]) => bodyOf(await api.put(`going on/${who}`, "yes"), 200)),
    );
    t.diagnostic(`the others went on after ${Math.round(performance.now() - startMs)} ms`);
    const claims = await Promise.all(
      names("stopped", 40).flatMap((key) => [...writers].map(([who, api]) => claim(api, key, who))),
    );
    const fresh = await race(names("beside", 100), writers, [cluster.api(1), cluster.api(2)]);
    const slowest = (some: readonly Claim[]) => Math.round(Math.max(...some.map(({ ms }) => ms)));
    t.diagnostic(
      `slowest claim: ${slowest(claims)} ms of a key that the stopped one wanted, ${slowest(fresh)} ms of a fresh one`,
    );
    // Every claim has its outcome before dc-3 resumes, so none waited for it.
    // test/proposals/recovery-time.test.ts bounds the delay.
    cluster.resume(3);
    await Promise.all(half);
    await untilServing(cluster.api(3), second(3));
    for (const key of names("stopped", 40)) {
      const read = await Promise.all(apis().map((api) => api.value(key)));
      assert.ok(read[0] !== null && new Set(read).size === 1, `${key}: ${JSON.stringify(read)}`);
    }
  });

  test("when one of a replica's two servers is killed, the other serves, and no add is lost or applied twice", async () => {
    const [first] = cluster.pids(1, "server");
    let responded = 0;
    let doubtful = 0;
    const adds = Array.from({ length: 120 }, async (_, i) => {
      await sleep(i * 5);
      const response = await cluster
        .api(1, (i % 2) + 1)
        .propose([{ kind: "add", key: "halved", delta: 1 }])
        .catch((error: unknown) => error as NoResponse);
      if (response instanceof NoResponse ? response.sent : response.status === 504) doubtful++;
      else if (!(response instanceof NoResponse) && response.status === 200) responded++;
    });
    await sleep(200);
    process.kill(first as number, "SIGKILL");
    await Promise.all(adds);
    const sum = Number(await cluster.api(2).value("halved"));
    assert.ok(
      sum >= responded && sum <= responded + doubtful,
      `${sum} with ${responded} acknowledged and ${doubtful} in doubt`,
    );
    assert.ok(responded >= 60, `only ${responded} of 120 were acknowledged`);
    for (const api of [cluster.api(1, 2), cluster.api(3)])
      assert.equal(Number(await api.value("halved")), sum);
  });

  test("the second servers form a quorum after every first server is killed", async () => {
    for (const i of [2, 3]) process.kill(cluster.pids(i, "server")[0] as number, "SIGKILL");
    for (const i of [1, 2, 3]) {
      await eventually(`a write at dc-${i}`, hangTimeoutMs, async () => {
        const response = await second(i)
          .put(`second/${i}`, "alone")
          .catch((error: unknown) => {
            if (!(error instanceof NoResponse)) throw error;
          });
        return response?.status === 200;
      });
    }
    for (const i of [1, 2, 3])
      for (const j of [1, 2, 3]) assert.equal(await second(i).value(`second/${j}`), "alone");
  });
});
