/** The gateway on a client that hedges: spec/CLIENT.md step 11. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { consulCluster, nowMs, op, sleep } from "./virtual-gateways.ts";

for (const mode of ["consistent", "stale"])
  test(`a ${mode} prefix read with late pages stays a snapshot of one datacenter`, async (t) => {
    const { cluster, gatewayAt, native, urlOf } = await consulCluster(t);
    const gateway = await gatewayAt([1, 2]);
    await gateway.txn(op("set", "jobs/m"), op("set", "jobs/z", "token"));
    cluster.limits.pageBytesMax = 1;
    const commands = [
      { kind: "delete", key: "jobs/z" },
      { kind: "set", key: "jobs/a", value: "token" },
    ];
    gateway.before(/jobs.*&cursor[^&]*&entries=values/, () =>
      native.txn({ checks: [], commands }).then(() => sleep(1_000)),
    );
    const { json } = await gateway.get(`jobs/?recurse&${mode}`);
    assert.deepEqual(
      json.map(({ Key }) => Key),
      ["jobs/a", "jobs/m"],
    );
    assert.deepEqual(
      gateway.sent.filter((text) => text.startsWith(`${urlOf(2)}/gateway/collect`)),
      [],
    );
  });

test("the late renewal of a session is hedged", async (t) => {
  const gateway = await (await consulCluster(t)).gatewayAt([1, 2]);
  const session = await gateway.session();
  gateway.before(/\/renew/, () => sleep(2_000));
  const startMs = nowMs();
  assert.equal((await gateway.send("PUT", `/v1/session/renew/${session}`)).status, 200);
  assert.ok(nowMs() - startMs < 800);
});

test("the late linearizable read of a key is hedged", async (t) => {
  const gateway = await (await consulCluster(t)).gatewayAt([1, 2]);
  await gateway.put("k", "v");
  gateway.before(/reads.*linearizable/, () => sleep(2_000));
  assert.equal((await Promise.race([gateway.get("k?raw"), sleep(800)]))?.text, "v");
});
