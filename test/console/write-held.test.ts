/** The console's edit of a key that a Consul session has locked. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { withHeader } from "../../epoxy-client/src/history/consul-header.ts";
import { writeHeld } from "../../epoxy-client/src/history/write-held.ts";
import { consulCluster, sleep } from "../consul/virtual-gateways.ts";

test("CONSUL 12a: an edit keeps a live holder, and outlasts the reaper of one that has ended", async (t) => {
  const { native, gatewayAt } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  const session = await gateway.session({ TTL: "1h", Behavior: "delete" });
  await gateway.put(`k?acquire=${session}`, "first");
  const edit = ({ value, version }, text) =>
    writeHeld(native, {
      key: "k",
      value: withHeader(text, 0n, value),
      version,
      idempotencyKey: text,
    });
  const first = await native.get("k");
  const second = await edit(first, "second");
  assert.equal((await gateway.pair("k")).Session, session);
  await assert.rejects(edit(first, "outdated"), { code: "preconditionFailed" });
  await native.delete(`.consul/sessions/${session}`);
  await edit(second, "third");
  await sleep(5_000);
  assert.equal((await gateway.get("k?raw")).text, "third");
});
