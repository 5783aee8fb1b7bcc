/** The gateway opens the values and records that commit 9f3423a wrote. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { restoredGateway, sleep } from "../consul/virtual-gateways.ts";

test("Consul records 1: flags, a session, its lock and a lock-delay", async (t) => {
  const gateway = await restoredGateway(
    t,
    fileURLToPath(new URL("consul-9f3423a.ndjson", import.meta.url)),
  );
  const [{ ID, Name }] = (await gateway.send("GET", "/v1/session/list")).json;
  assert.equal(Name, "holder");
  assert.deepEqual(
    (await gateway.get("?recurse")).json.map(({ Key, Value, Flags, LockIndex, Session }) => [
      Key,
      atob(Value),
      Flags,
      LockIndex,
      Session,
    ]),
    [
      ["delayed", "c", 0, 1, undefined],
      ["flagged", "a", 42, 0, undefined],
      ["locked", "b", 0, 1, ID],
    ],
  );
  assert.equal(await gateway.put(`delayed?acquire=${ID}`), false);
  await sleep(10_000);
  assert.equal(await gateway.put(`delayed?acquire=${ID}`), true);
  await gateway.destroy(ID);
  assert.deepEqual((await gateway.get("?keys")).json, ["flagged"]);
});
