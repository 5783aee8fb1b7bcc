/** Hedging is on by default, so it must keep what a program can rely on without it (spec/CLIENT.md). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { virtualStub } from "../support/virtual-servers.ts";
import { hedgingStage, sleep, timeOf } from "./hedging-stage.ts";

test("CLIENT 1: a late first read does not pin the client to the cluster of another endpoint", async (t) => {
  const { connect, servers, before, other } = await hedgingStage(t);
  const old = virtualStub(t, () => ({ status: 200, headers: { "epoxy-cluster": "old" }, body: { key: "k", value: "old", version: 1 } }));
  const client = connect({ endpoints: [servers[0].url, old.url] });
  before[1] = () => sleep(700);
  const found = await client.get("k");
  await client.put("k", "new");
  assert.deepEqual([found, (await other.get("k"))?.value], [null, "new"]);
});

test("CLIENT 5: a call fails over to an endpoint that has recovered since its hedge failed", async (t) => {
  const { warm, servers } = await hedgingStage(t);
  const client = await warm();
  servers[0].isPaused = true;
  servers[1].isListening = false;
  void sleep(3_990).then(() => (servers[1].isListening = true));
  assert.equal((await client.get("k", { timeoutMs: 6_000 })).value, "v");
});
