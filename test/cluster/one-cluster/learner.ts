/**
 * The responses of a learner. It is removed afterwards, to save its CPU time for the other tests.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { bodyOf, type ErrorResponse } from "../../support/api.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";
import { cluster } from "./cluster.ts";

type ClusterBody = {
  readonly replica: { readonly id: number; readonly status: string };
  readonly replicas: readonly { readonly id: number }[];
};

describe("a learner", () => {
  const view = async (datacenter: number) =>
    bodyOf<ClusterBody>(await cluster.api(datacenter).request("GET", "/v1/cluster"), 200);

  test("serves reads, lists and /v1/cluster, and refuses proposals and backups with notReady", async () => {
    const learner = cluster.api(4);
    bodyOf(await cluster.api(1).put("learned", "yes"), 200);
    await eventually(
      "it is ready for reads",
      hangTimeoutMs,
      async () => (await learner.request("GET", "/readyz?for=reads")).status === 200,
    );
    for (const mode of ["linearizable", "optimistic", "local"] as const)
      assert.equal(await learner.value("learned", mode), "yes");
    bodyOf(await learner.request("GET", "/v1/kv?prefix=learned&read=linearizable"), 200);
    assert.equal((await view(4)).replica.id, 4);
    for (const response of [
      await learner.put("learned", "no"),
      await learner.propose([{ kind: "get", key: "learned" }]),
      await learner.request("GET", "/v1/backup"),
      await learner.request("GET", "/readyz"),
    ]) {
      const { error } = bodyOf<ErrorResponse>(response, 503);
      assert.equal(error.code, "notReady");
      assert.match(error.message, /learn/);
      assert.equal(response.headers["epoxy-role"], "learner");
      assert.ok(Number(response.headers["retry-after"]) >= 1);
    }
    bodyOf(await cluster.api(1).request("DELETE", "/v1/kv/learned"), 200);
  });

  test("can be removed like a voter", async () => {
    bodyOf(await cluster.api(2).request("DELETE", "/v1/cluster/replicas/4"), 202);
    await eventually(
      "three are left",
      hangTimeoutMs,
      async () => (await view(1)).replicas.map(({ id }) => id).join() === "1,2,3",
    );
    await eventually(
      "it knows",
      hangTimeoutMs,
      async () => (await view(4)).replica.status === "removed",
    );
    cluster.pause(4);
  });
});
