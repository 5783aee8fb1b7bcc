/** Reads that log nothing: PROPOSAL 58 to 61a. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { formed, set } from "../support/virtual-cluster.ts";

test("a read without its own store says so, and does not blame the peers", async (t) => {
  const cluster = await formed(t);
  await cluster.propose(1, set("k", "v"));
  assert.equal(await cluster.read(1, "k"), "v");
  const datacenter = cluster.datacenter(1);
  datacenter.hooks = { outcome: () => "unreachable" };
  await assert.rejects(cluster.read(1, "k", 300), {
    code: "notReady",
    message: "the store cannot be reached",
  });
  datacenter.hooks = {};
  cluster.intercept(({ request }) => (request.kind === "readIndex" ? "lost" : "deliver"));
  await assert.rejects(cluster.read(1, "k", 300), { code: "noQuorum" });
  cluster.intercept(null);
  let respond = () => {};
  const hanging = new Promise<void>((resolve) => {
    respond = resolve;
  });
  datacenter.hooks = { latency: () => hanging };
  await assert.rejects(cluster.read(1, "k", 300), {
    code: "notReady",
    message: "this datacenter's store did not respond in time",
  });
  respond();
});
