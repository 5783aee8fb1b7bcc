/** A key's index across restores that raise versions as `epoxy restore` does. */
import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { test } from "node:test";
import { consulCluster, restoredGateway } from "./virtual-gateways.ts";

test("a key's index grows with each restore of one backup", async (t) => {
  const { gatewayAt, native } = await consulCluster(t);
  let gateway = await gatewayAt(2);
  await gateway.put("theme", "dark");
  const { bytes } = await native.raw("/v1/backup");
  for (const restore of [1, 2]) {
    await gateway.put("theme", "light");
    const before = Number((await gateway.get("theme")).index);
    gateway = await restoredGateway(t, { name: "backup", read: () => Readable.from([bytes]) });
    const after = Number((await gateway.get("theme")).index);
    assert.ok(after > before, `restore ${restore}: ${before}, then ${after}`);
  }
});
