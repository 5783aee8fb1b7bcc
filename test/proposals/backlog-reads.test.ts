/** Linearizable reads at a lagging replica must leave its store the time to catch up. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { singleFlight } from "../../proposals/core/single-flight.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set } from "../support/virtual-cluster.ts";

test("PROPOSAL 61b: no caller joins a scan that has begun, or gets its failure", async () => {
  let begun = 0;
  const scan = singleFlight(async () => {
    const number = ++begun;
    await virtualClock.sleep(10);
    if (number === 1) throw new Error("lost");
    return number;
  });
  assert.deepEqual(await Promise.all([scan().catch(() => "failed"), scan(), scan()]), [
    "failed",
    2,
    2,
  ]);
  assert.equal(await scan(), 3);
});

test("concurrent reads and lists share their scans of a backlog", async (t) => {
  const cluster = await formed(t);
  const scans = t.mock.fn();
  const reads = t.mock.fn();
  const store = (real) => {
    scans.mock.mockImplementation(real.openInstances);
    reads.mock.mockImplementation(real.read);
    return { ...real, openInstances: scans, read: reads };
  };
  await cluster.process(3).stop();
  await cluster.start(3, { store });
  await virtualClock.sleep(2_000);
  cluster.intercept(({ from, to, request }) =>
    [from, to].includes(3) && !["sync", "readIndex", "readIndexAll"].includes(request.kind)
      ? "lost"
      : "deliver",
  );
  for (let i = 0; i < 40; i++) await cluster.propose(1, set("k", `${i}`));
  for (const spy of [scans, reads]) spy.mock.resetCalls();
  const together = (request) => Promise.allSettled(Array.from({ length: 50 }, request));

  await together(() => cluster.read(3, "k", 100));
  const loaded = reads.mock.calls.flatMap(({ arguments: [kind, ids] }) =>
    kind === "instance" ? ids : [],
  ).length;
  assert.ok(loaded >= 40 && loaded < 10 * 40, `${loaded} instances were loaded`);

  await together(() =>
    cluster.replica(3).list({
      prefix: "",
      after: null,
      limit: 1,
      delimiter: "",
      read: "linearizable",
      timeoutMs: 100,
    }),
  );
  assert.ok(
    scans.mock.callCount() >= 2 && scans.mock.callCount() < 10,
    `${scans.mock.callCount()} scans`,
  );
});
