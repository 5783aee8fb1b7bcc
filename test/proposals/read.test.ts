/** Reads that log nothing: PROPOSAL 58 to 61a. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Context } from "../../proposals/core/context.ts";
import { createVotingGuard } from "../../proposals/core/voting-guard.ts";
import { createLocalReader } from "../../proposals/read/local.ts";
import { createOptimisticCache } from "../../proposals/read/optimistic-cache.ts";
import { createReader } from "../../proposals/read/read.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import type { Key, KeyState } from "../../protocol/types.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { bytes, formed, set } from "../support/virtual-cluster.ts";

test("61a: values from other datacenters are cached up to a size limit", async (t) => {
  const cluster = await formed(t);
  cluster.limits.optimisticBytesMax = 10_000;
  const requests: string[] = [];
  cluster.intercept(({ to, request }) => {
    if (request.kind === "kvGet") requests.push(request.key);
    return to === 3 || request.kind === "downloadInstances" ? "lost" : "deliver";
  });
  for (const name of ["a", "b", "c"]) await cluster.propose(1, set(name, "v".repeat(4_000)));
  for (const name of ["a", "b", "a", "c", "c", "a"]) {
    const { value } = await cluster.replica(3).read(name as Key, "optimistic", 5_000);
    assert.equal(value?.length, 4_000);
  }
  // Of two voters, but for each key at once.
  assert.deepEqual(
    requests.filter((key, i) => key !== requests[i - 1]),
    ["a", "b", "c", "a"],
  );
});

test("61a: a value from another datacenter is evicted once the key is here", async () => {
  const own: KeyState = { value: bytes("v"), version: 1 };
  const known = { replica: { self: 1, epoch: 1 }, chain: [{ epoch: 1, voters: [1] }] };
  const store = {
    read: async (kind: string) => [
      kind === "value" ? own : kind === "replica" ? known.replica : null,
    ],
  };
  const ctx = {
    identity: known,
    store,
    votingGuard: createVotingGuard("Redis"),
    clock: virtualClock,
    limits: defaultLimits,
  } as unknown as Context;
  const optimisticCache = createOptimisticCache({ limits: defaultLimits }, () => 0);
  const reader = createReader(ctx, {
    optimisticCache,
    readInTurn: createLocalReader(ctx),
  } as never);
  optimisticCache.add("a" as Key, own);
  assert.equal(optimisticCache.states.size, 1);
  assert.equal(await reader.read("a" as Key, "optimistic", 1_000), own);
  assert.equal(optimisticCache.states.size, 0);
});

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
