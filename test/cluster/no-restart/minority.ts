/**
 * One datacenter that cannot reach the others: it promises nothing, says so, and goes on serving
 * what it has.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { queryRedis } from "../../../store/redis/probe.ts";
import {
  type ApiResponse,
  bodyOf,
  type ErrorResponse,
  errorCodeOf,
  type ProposalBody,
  untilServing,
} from "../../support/api.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";
import { cluster, second } from "./cluster.ts";

type InstanceBody = { readonly status: string; readonly commands?: readonly unknown[] };

describe("a minority alone", () => {
  const alone = () => cluster.api(1);
  const untilAllServe = () =>
    untilServing(...[1, 2, 3].flatMap((i) => [cluster.api(i), second(i)]));
  const put = (key: string, value: string, timeoutMs: number) =>
    alone().put(key, value, { headers: { "epoxy-timeout-ms": `${timeoutMs}` } });

  test("without a quorum, proposed writes get 504 with their instance, new requests get 503, and local reads succeed", async (t) => {
    const { instance } = await alone().run({ kind: "set", key: "before", value: "there" });
    cluster.pause(2);
    cluster.pause(3);
    const pausedMs = performance.now();
    const names = Array.from({ length: 20 }, (_, i) => `doubtful/${i}`);
    const pending = [
      put("doubtful", "perhaps", 1_000),
      ...names.map((key) => put(key, "perhaps", 1_500)),
    ];
    const read = await alone().get("before", "linearizable", {
      headers: { "epoxy-timeout-ms": "1000" },
    });
    assert.equal(errorCodeOf(read, 503), "noQuorum");
    // Every response comes while the others are still paused. test/proposals/outcomes.test.ts
    // checks when it comes, in virtual time.
    const responses = await Promise.all(pending);
    // A write that arrives after the server has noticed the loss of its quorum is refused.
    for (const response of responses.filter(({ status }) => status !== 504))
      assert.equal(errorCodeOf(response, 503), "noQuorum");
    const doubtful = responses.filter(({ status }) => status === 504);
    assert.notEqual(doubtful.length, 0);
    for (const response of doubtful) {
      const { error } = bodyOf<ErrorResponse>(response, 504);
      assert.equal(error.code, "outcomeUnknown");
      assert.match(error.instance ?? "", /^1\.\d+$/);
    }

    const unknown = [...doubtful];
    await eventually("new writes are refused", hangTimeoutMs, async () => {
      const response = await put("doubtful", "perhaps too", 100);
      if (response.status === 504) unknown.push(response);
      // Until then, a write may also be held back by the earlier ones on its key, and get 503
      // notReady.
      return response.status === 503 && errorCodeOf(response, 503) === "noQuorum";
    });
    t.diagnostic(`refused ${Math.round(performance.now() - pausedMs)} ms after the others stopped`);
    for (let i = 0; i < 50; i++) {
      const refused = await alone().put(`refused/${i}`, "never");
      assert.equal(errorCodeOf(refused, 503), "noQuorum");
      assert.ok(refused.headers["retry-after"] !== undefined);
    }
    assert.equal(errorCodeOf(await alone().get("before"), 503), "noQuorum");
    assert.equal(
      errorCodeOf(await alone().propose([{ kind: "get", key: "before" }]), 503),
      "noQuorum",
    );
    assert.equal(await alone().value("before", "local"), "there");
    assert.equal(errorCodeOf(await alone().request("GET", "/readyz"), 503), "notReady");
    assert.equal((await alone().request("GET", "/healthz")).status, 200);

    cluster.resume(2);
    cluster.resume(3);
    await untilAllServe();
    await noneOfIt(unknown, instance);
  });

  /**
   * A refused request was never proposed: its values are nowhere, and its instances do not exist. A
   * proposed one has one outcome.
   */
  async function noneOfIt(unknown: readonly ApiResponse[], before: string): Promise<void> {
    for (const response of unknown) {
      const name = bodyOf<ErrorResponse>(response, 504).error.instance ?? "";
      await eventually(`${name} is decided everywhere`, hangTimeoutMs, async () => {
        const views = await Promise.all(
          [1, 2, 3].map((i) => cluster.api(i).request("GET", `/v1/instances/${name}`)),
        );
        // An instance that every replica has executed may be pruned.
        return views.every(
          (view) =>
            view.status === 404 ||
            ["committed", "executed"].includes(bodyOf<InstanceBody>(view, 200).status),
        );
      });
    }
    for (const i of [1, 2, 3]) {
      const { entries } = bodyOf<{ entries: readonly unknown[] }>(
        await cluster.api(i).request("GET", "/v1/kv?prefix=refused/"),
        200,
      );
      assert.deepEqual(entries, [], "a refused write must never appear");
    }
    const values = await Promise.all([1, 2, 3].map((i) => cluster.api(i).value("doubtful")));
    assert.equal(new Set(values).size, 1, JSON.stringify(values));
    const { instance } = bodyOf<ProposalBody>(
      await alone().propose([{ kind: "set", key: "after", value: "healed" }]),
      200,
    );
    const slot = (name: string) => Number(name.split(".")[1]);
    assert.ok(
      slot(instance) - slot(before) - 1 <= unknown.length,
      `${slot(instance) - slot(before) - 1} instances for ${unknown.length} proposals`,
    );
    assert.equal(await cluster.api(3).value("after"), "healed");
  }

  test("a server whose Redis is not durable reports that, and does not vote until it is fixed", async () => {
    const redis = cluster.view.datacenters[2]?.redis ?? "";
    await queryRedis(redis, [["CONFIG", "SET", "appendfsync", "everysec"]]);
    await eventually("dc-3 says so", hangTimeoutMs, async () =>
      /appendfsync/.test((await cluster.api(3).request("GET", "/readyz")).text),
    );
    // Each server polls the setting on its own schedule, and votes until it has seen it.
    await eventually("both of its servers say so", hangTimeoutMs, () =>
      ["dc-3-server", "dc-3-server-2"].every((name) =>
        /does not vote: appendfsync is 'everysec'/.test(cluster.log(name)),
      ),
    );
    assert.equal(errorCodeOf(await cluster.api(3).put("unfit", "x"), 503), "notReady");
    bodyOf(await cluster.api(2).put("two fit ones", "are enough"), 200);

    cluster.pause(2);
    for (let i = 0; i < 3; i++) {
      const response = await put(`unfit/${i}`, "perhaps", 500);
      assert.ok(
        [503, 504].includes(response.status),
        `one safe and one unsafe datacenter responded ${response.status}`,
      );
    }
    await queryRedis(redis, [["CONFIG", "SET", "appendfsync", "always"]]);
    await eventually(
      "dc-3 votes again",
      hangTimeoutMs,
      async () => (await put("fit again", "yes", 500)).status === 200,
    );
    cluster.resume(2);
    await untilAllServe();
  });
});
