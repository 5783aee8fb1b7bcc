/** CONSUL 5: when a gateway takes its cluster for replaced. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { consulCluster, sleep } from "./virtual-gateways.ts";

test("CONSUL 5: a cluster is replaced only once most endpoints are in another, and none in its own", async (t) => {
  const { cluster, servers, gatewayAt } = await consulCluster(t);
  const other = await consulCluster(t);
  const gateway = await gatewayAt([1, 2, 3]);
  const moved = new Set<number>();
  gateway.beforeEach((_text, request) => {
    for (const i of moved) request.url = request.url.replace(servers[i].url, other.urlOf(i + 1));
    return false;
  });
  const disconnect = (i: number) => {
    servers[i].isListening = false;
    servers[i].resetConnections();
  };
  const isReplaced = () => sleep(10_000).then(() => gateway.replaced.aborted);

  cluster.isolate(3);
  moved.add(0);
  for (const i of [0, 1, 2]) disconnect(i);
  assert.equal(await isReplaced(), false, "a minority may be left over from before a restore");
  servers[2].isListening = true;
  await sleep(3_000);
  moved.add(1);
  assert.equal(await isReplaced(), false, "its own cluster still responds");
  disconnect(2);
  assert.equal(await isReplaced(), true);
});
