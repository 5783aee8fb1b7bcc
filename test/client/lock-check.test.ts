/** A transaction with a lock's check applies only while its caller holds the lock. */
import assert from "node:assert/strict";
import { describe, type TestContext, test } from "node:test";
import { virtualClient } from "../support/clients.ts";
import { startFaultyProxy } from "../support/faulty-proxy.ts";
import { formed } from "../support/virtual-cluster.ts";
import { virtualNetwork } from "../support/virtual-network.ts";
import { purging, restored, serve } from "./falling-versions.ts";
import { hold } from "./holding.ts";

const start = async (t: TestContext) => serve(t, await formed(t, { datacenters: 1 }));

const fill = (client, limit: number) =>
  Promise.all(Array.from({ length: limit }, () => hold(client, "job", { limit })));

async function applies(client, { check }): Promise<boolean> {
  const commands = [{ kind: "set", key: "result", value: "done" }];
  const [{ ok, error }] = (await client.txn({ checks: [check], commands })).results;
  assert.ok(ok || error === "checkFailed", error);
  return ok;
}

for (const limit of [1, 2])
  describe(`with the limit ${limit}, the check`, () => {
    test("passes for the holder, and not after the release", async (t) => {
      const { client } = await start(t);
      const held = await hold(client, "job", { limit });
      assert.equal(await applies(client, held), true);
      await held.release();
      assert.equal(await applies(client, held), false);
    });

    test("fails for a holder that does not know yet of its successor with the same owner", async (t) => {
      const { client } = await start(t);
      const [former] = await fill(client, limit);
      await client.revokeLease(former.lease.id);
      const next = await hold(client, "job", { limit });
      assert.deepEqual([former.isValid(), former.slot], [true, next.slot]);
      assert.deepEqual([await applies(client, former), await applies(client, next)], [false, true]);
    });

    test("after a restore passes for a new holder, and never for an earlier one", async (t) => {
      const old = await purging(t);
      // The backup lacks the lock, so only the floor of new keys keeps its versions from repeating.
      const backup = (await old.app.inject("/v1/backup")).rawPayload;
      const former = await hold(old.client, "job", { limit });
      // The default of `epoxy restore`.
      const { client } = await restored(t, backup, { bumpVersions: 1_000_000 });
      const holders = await fill(client, limit);
      assert.ok(holders[0].lease.tokenBase > 0);
      for (const held of holders) assert.equal(await applies(client, held), true);
      assert.equal(await applies(client, former), false);
    });
  });

test("the holder's own client refuses a restored cluster in which the version has come round again", async (t) => {
  const old = await start(t);
  const backup = (await old.app.inject("/v1/backup")).rawPayload;
  const { client, url } = await restored(t, backup);
  const proxy = await startFaultyProxy(t, old.url, { network: virtualNetwork });
  const own = virtualClient(t, { endpoints: [proxy.url, url] });
  const former = await hold(own, "job");
  assert.deepEqual((await hold(client, "job")).check, former.check);
  proxy.fault = () => 429;
  await assert.rejects(applies(own, former), { name: "NothingHappened" });
  assert.equal(await client.get("result"), null);
});

test("the check of a slot passes while other holders come and go", async (t) => {
  const { client } = await start(t);
  const held = await hold(client, "job", { limit: 2 });
  await client.lock("job", { limit: 2 }, () => {});
  assert.equal(await applies(client, held), true);
});

test("the check of a slot passes after a late copy of its holder's request", async (t) => {
  const { client, app } = await start(t);
  const held = await hold(client, "job", { limit: 2 });
  const url = `/v1/leases/${held.lease.id}/acquire`;
  const payload = { key: "job", value: "locked", limit: 2 };
  assert.equal((await app.inject({ method: "POST", url, payload })).json().ok, true);
  assert.equal(await applies(client, held), true);
});

test("a leadership has no check", async (t) => {
  const { client } = await start(t);
  assert.equal("check" in (await client.elect("job", "me")), false);
});
