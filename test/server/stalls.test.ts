/**
 * A stalled replica reports the cause. The case with Redis and the command line is in
 * stalls.slow.test.ts.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Epoch } from "../../protocol/types.ts";
import { formed, until } from "../support/virtual-cluster.ts";

test("an epoch that is frozen without a quorum names that as its cause, and ends when the quorum is back", async (t) => {
  const cluster = await formed(t);
  const replica = cluster.replica(1);
  cluster.isolate(1);
  const { epoch, self } = replica.report();
  await replica.handle({
    header: replica.header(self ?? 0),
    requests: [{ kind: "freeze", epoch: epoch as Epoch }],
  });
  await until("the cause is known", () =>
    /too few voters/.test(replica.report().frozenEpoch?.cause ?? ""),
  );
  cluster.heal();
  await until("the epoch ends", () => replica.report().frozenEpoch === null);
  assert.ok(replica.report().epoch > epoch);
});
