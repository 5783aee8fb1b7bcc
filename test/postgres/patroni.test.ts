/** What deploy/postgres/README.md says about Patroni, on a real one. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { increment } from "../proposals/store-harness.ts";
import { noPatroni, startPatroni } from "../support/patroni.ts";
import { startLoad } from "./load.ts";
import { acceptTimeline, formReplicas, retryNoQuorum } from "./replicas.ts";
import {
  assertRefusedAtStart,
  newReplica,
  openStore,
  refusals,
  retried,
  stopAfter,
} from "./stores.ts";

// Both mostly wait for Patroni.
describe("under Patroni", { skip: noPatroni, concurrency: true }, () => {
  test("with failover=synchronous, a reboot, a switchover and a failover under writes lose no acknowledged write", async (t) => {
    const patroni = await stopAfter(t, startPatroni(2));
    const { url } = newReplica(patroni.url, { failover: "synchronous" });
    const load = startLoad(t, [await openStore(t, url), await openStore(t, url)], { pauseMs: 20 });
    await load.progress();
    for (const step of ["reboot", "switchOver", "failOver"] as const) {
      const before = await patroni.timeline();
      await patroni[step]();
      await load.progress();
      assert.ok((await patroni.timeline()) > before, `${step} has kept the timeline`);
    }
    await load.stop();
    await load.verify(await openStore(t, url));
  });

  test("with failover unset, a majority that has rebooted is refused, and votes again after accept-timeline", async (t) => {
    const patroni = await stopAfter(t, startPatroni(1));
    const urls = { 2: newReplica(patroni.url).url, 3: newReplica(patroni.url).url };
    const { cluster, stop, start, write, read } = await formReplicas(t, urls);
    const trusting = await openStore(t, newReplica(patroni.url, { failover: "storage" }).url);
    await write(2, "before");
    for (const number of [2, 3]) await stop(number);
    await patroni.reboot();

    // The two must do without the third, which has not rebooted.
    cluster.isolate(1);
    for (const number of [2, 3]) {
      await assertRefusedAtStart(t, urls[number], refusals.promoted);
      assert.match(
        (await acceptTimeline(urls[number])).stdout,
        /^Accepted timeline \d+ in place of 1\./,
      );
      await start(number);
    }
    assert.equal(await retryNoQuorum(() => read(3)), "before");
    await write(3, "after");
    assert.equal(await retryNoQuorum(() => read(2)), "after");
    assert.equal(
      await retried(() => trusting.transact(increment("n"))),
      0,
      "failover=storage needs no command",
    );
  });
});
