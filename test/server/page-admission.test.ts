import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set } from "../support/virtual-cluster.ts";
import { virtualServer } from "../support/virtual-servers.ts";

describe("admission control bounds the pages that are read from the local store", () => {
  const urls = [
    "/v1/kv?prefix=a",
    "/v1/kv?prefix=a&maxAgeMs=60000",
    "/console/keys",
    "/console/key?key=a",
    "/console/key/history?key=a",
    "/console/key/value?key=a&position=1&version=1",
    "/console/leases",
  ];
  for (const url of urls) {
    test(url, async (t) => {
      const cluster = await formed(t, { datacenters: 1 });
      const { replica, store } = cluster.process(1);
      await cluster.propose(1, set("a", "1"));
      // The first read with a bounded age starts the barriers, and later ones are local.
      await replica.readIfFresh("a", 60_000, 1_000);
      await virtualClock.sleep(2_000);
      cluster.datacenter(1).hooks.latency = () => virtualClock.sleep(100);
      const { app } = await virtualServer(t, { replica, store, inFlightMax: 40 });
      const startMs = virtualClock.monotonicMs();
      const send = async () => ({ status: (await app.inject(url)).statusCode, ms: virtualClock.monotonicMs() - startMs });
      const responses = await Promise.all(Array.from({ length: 50 }, send));
      assert.equal(responses.filter(({ status }) => status === 429).length, 10);
      // 32 are read at once, and the others after them.
      const [first, last] = [responses[31], responses[32]];
      assert.ok(last.ms - first.ms >= 100, `${first.ms} and ${last.ms} ms`);
    });
  }
});
