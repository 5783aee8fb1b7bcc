/**
 * Each truncation of the log adds a link to the config chain, so a long outage leaves hundreds of
 * them.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { sha256 } from "../../proposals/core/hash.ts";
import { makeLink } from "../../protocol/chain.ts";
import { createCluster } from "../../sim/cluster.ts";
import { running } from "../../sim/datacenter.ts";
import { createWorld, pause, runUntil } from "../../sim/world.ts";

/** Ends `count` empty epochs at datacenters 1 and 2 while 3 is down. */
async function afterEpochs(count: number, story): Promise<void> {
  const world = createWorld("long chain", { limits: { epochEndTimeoutMs: 10 } });
  const watch = { onRequest() {}, onReply() {}, datacenterOpened() {} };
  const cluster = createCluster(world, {
    replicas: 3,
    servers: 1,
    worker: false,
    encodes: false,
    speedup: 1,
    bandwidths: [null],
    watch,
  });
  const play = async () => {
    assert.ok(await cluster.form());
    for (const driver of cluster.drivers) driver.stopped = true;
    await pause(world, 2_000);
    const [first, second, third] = cluster.datacenters.map((datacenter) => running(datacenter)[0]);
    third.kill("an outage");
    const [{ executed }] = await first.store.read("progress", [""]);
    const links = [...(await first.replica.chain())];
    for (let i = 0; i < count; i++)
      links.push(
        makeLink(
          { ...links.at(-1), previous: links.at(-1), settled: { frontier: executed, listed: [] } },
          sha256,
        ),
      );
    await first.replica.handle({
      header: second.replica.header(1),
      requests: [{ kind: "updateConfig", links }],
    });
    await pause(world, 10_000);
    assert.equal(second.replica.report().epoch, links.length);
    await story({ world, cluster, epoch: links.length });
  };
  await runUntil(world, play());
  assert.equal(world.violation, null);
}

test("a returning member learns more links than its bandwidth carries within a request's timeout", () =>
  afterEpochs(250, async ({ world, cluster, epoch }) => {
    const third = cluster.datacenters[2];
    cluster.network.limitBandwidth(third, 25);
    cluster.boot(third);
    await pause(world, 40_000);
    assert.equal(running(third)[0].replica.report().epoch, epoch);
  }));

test("neither heartbeats nor reads with a bounded age load a long chain", (t) =>
  afterEpochs(20, async ({ world, cluster }) => {
    const [first] = cluster.datacenters;
    const read = () => running(first)[0].replica.readIfFresh("key", 60_000, 1_000);
    await read();
    await pause(world, 1_000);
    const decode = t.mock.method(first.codec, "decode");
    await pause(world, 2_000);
    assert.notEqual(await read(), null);
    const kinds = new Set(decode.mock.calls.map((call) => call.arguments[0].kind));
    assert.deepEqual([kinds.has("replica"), kinds.has("chain")], [true, false]);
  }));
