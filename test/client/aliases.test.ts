/** Options and methods that have a current and a deprecated name. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { type ClientOptions, createClient } from "../../epoxy-client/src/client.ts";
import { startStub } from "../cli/api-stub.ts";
import { steadyClient, virtualClient } from "../support/clients.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

async function connect(t: TestContext, options: Partial<ClientOptions> = {}) {
  const { urlOf } = await virtualDatacenters(t);
  return virtualClient(t, { endpoints: [urlOf(1)], ...options });
}

for (const limit of [{ maxAttempts: 2 }, { triesMax: 2 }, { maxAttempts: 2, triesMax: 2 }]) {
  test(`${Object.keys(limit).join(" with ")} limits the attempts of a request`, async (t) => {
    const stub = await startStub(() => ({
      status: 503,
      body: { error: "noQuorum", message: "no quorum" },
    }));
    const client = steadyClient({ endpoints: [stub.url], ...limit });
    t.after(() => client.close().then(() => stub.close()));
    await assert.rejects(client.get("k"), { status: 503 });
    assert.equal(stub.seen.length, 2);
  });

  test(`${Object.keys(limit).join(" with ")} limits the attempts of an update`, async (t) => {
    const client = await connect(t);
    let runs = 0;
    const contend = () => client.put("k", `theirs ${++runs}`).then(() => "mine");
    await assert.rejects(client.update("k", contend, limit), { code: "preconditionFailed" });
    assert.equal(runs, 2);
  });
}

test("maxAttempts and triesMax must not differ", async (t) => {
  const both = { maxAttempts: 2, triesMax: 3 };
  const refusal = { name: "TypeError", message: /maxAttempts: 2 and its alias triesMax: 3/ };
  assert.throws(() => createClient({ endpoints: ["http://127.0.0.1:1"], ...both }), refusal);
  const client = await connect(t);
  await assert.rejects(
    client.update("k", () => "v", both),
    refusal,
  );
  assert.equal(await client.get("k"), null);
});

for (const [isValid, revoke, release, revokeLease] of [
  ["isValid", "revoke", "release", "revokeLease"],
  ["isSure", "end", "end", "endLease"],
] as const) {
  test(`a lease has ${isValid} and ${revoke}, which survive a spread`, async (t) => {
    const client = await connect(t);
    const lease = { ...(await client.lease()) };
    await client.put("k", "v", { lease });
    assert.equal(lease[isValid](), true);
    await lease[revoke]();
    assert.deepEqual([lease[isValid](), await client.get("k")], [false, null]);
    assert.deepEqual(
      [lease.signal.reason.why, lease.signal.reason.message],
      ["ended", `the holder called ${revoke}()`],
    );
  });

  test(`a lock and a leadership have ${isValid} and ${release}, which survive a spread`, async (t) => {
    const client = await connect(t);
    const check = async ({ ...held }) => {
      assert.equal(held[isValid](), true);
      await held[release]();
      assert.deepEqual(
        [held[isValid](), held.signal.reason.why, await client.get("k")],
        [false, "ended", null],
      );
    };
    await client.lock("k", check);
    await check(await client.elect("k", "paris"));
  });

  test(`${revokeLease} revokes a lease by its id`, async (t) => {
    const client = await connect(t);
    const { id } = await client.lease();
    assert.deepEqual([await client[revokeLease](id), await client[revokeLease](id)], [true, false]);
  });
}

for (const method of ["purgeTombstones", "forgetDeletedKeys"] as const) {
  test(`${method} uses the route that every server has, and its error has the response under both names`, async (t) => {
    const body = { error: { code: "forbidden", message: "the token lacks the scope admin" } };
    const stub = await startStub(() => ({ status: 403, body }));
    const client = steadyClient({ endpoints: [stub.url] });
    t.after(() => client.close().then(() => stub.close()));
    await assert.rejects(client[method](), { code: "forbidden", response: body, answer: body });
    assert.equal(stub.seen.length, 1);
    assert.match(JSON.stringify(stub.seen[0]), /\/v1\/cluster\/forget-deleted/);
  });
}
