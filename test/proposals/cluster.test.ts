import assert from "node:assert/strict";
import { test } from "node:test";
import { formed, set } from "../support/virtual-cluster.ts";

test("three replicas form a cluster, and each sees what the others wrote", async (t) => {
  const cluster = await formed(t);
  for (const datacenter of [1, 2, 3]) {
    await cluster.propose(datacenter, set(`k${datacenter}`, `v${datacenter}`));
    for (const other of [1, 2, 3])
      assert.equal(await cluster.read(other, `k${datacenter}`), `v${datacenter}`);
  }
});
