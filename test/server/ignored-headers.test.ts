/**
 * A condition or a lease in a header is either applied or rejected, and never ignored by a write.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fakeApp } from "./fake-replica.ts";

const lease = { "epoxy-lease": "0".repeat(32) };
const conditions = [{ "if-match": '"77"' }, { "if-none-match": "*" }];
const proposal = { commands: [{ kind: "set", key: "k", value: "new" }] };

test("writes other than those of one key reject conditions and leases in headers", async (t) => {
  const { app, replica } = fakeApp();
  t.after(() => app.close());
  await app.inject({ method: "PUT", url: "/v1/kv/k", payload: "old" });
  const inner = { method: "POST", path: "/v1/proposals", body: proposal };
  for (const headers of [...conditions, lease]) {
    const responses = [
      await app.inject({ method: "DELETE", url: "/v1/kv?prefix=k", headers }),
      await app.inject({ method: "POST", url: "/v1/proposals", headers, payload: proposal }),
      await app.inject({
        method: "POST",
        url: "/v1/joined",
        headers,
        payload: { requests: [inner] },
      }),
    ];
    if (headers !== lease)
      responses.push(
        await app.inject({ method: "DELETE", url: "/v1/cluster/replicas/2", headers }),
      );
    for (const { statusCode, body } of responses)
      assert.match(`${statusCode} ${body}`, /^400 .*does not support the header/);
    const multiplexed = await app.inject({
      method: "POST",
      url: "/v1/joined",
      payload: { requests: [{ ...inner, headers }] },
    });
    assert.equal(JSON.parse(multiplexed.body).status, 400);
    assert.equal((await app.inject({ url: "/v1/kv?prefix=k", headers })).statusCode, 200);
  }
  assert.equal(replica.proposed.length, 1);
});

test("the two documented departures from RFC 9110", async (t) => {
  const { app } = fakeApp();
  t.after(() => app.close());
  const put = async (headers: Record<string, string>) =>
    (await app.inject({ method: "PUT", url: "/v1/kv/k", headers, payload: "v" })).statusCode;
  assert.equal(await put({ "if-match": '"0"', "if-none-match": "*" }), 400);
  assert.equal(await put({ "if-match": '"0"' }), 200);
  await app.inject({ method: "DELETE", url: "/v1/kv/k" });
  assert.deepEqual(
    [await put({ "if-match": '"0"' }), await put({ "if-match": '"2"' })],
    [412, 200],
  );
});
