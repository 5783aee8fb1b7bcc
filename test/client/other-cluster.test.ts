/**
 * After a restore, servers of the old cluster may respond at addresses that a client knows. None of
 * its requests may execute there.
 */

import assert from "node:assert/strict";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { NothingHappened, OutcomeUnknown } from "../../epoxy-client/src/client.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { freeUrl, startStub } from "../cli/api-stub.ts";
import { fakeApp, fakeReplica, fakeReport } from "../server/fake-replica.ts";
import { steadyClient } from "../support/clients.ts";

/**
 * A server of the cluster with this id. `is` gives it another id, as after a restore at the same
 * address.
 */
async function serverOf(t: TestContext, clusterId: string | null) {
  const now = { clusterId, problems: [] as string[] };
  const { app, replica } = fakeApp({ replica: fakeReplica({ report: () => fakeReport(now) }) });
  await app.listen({ host: "127.0.0.1", port: 0 });
  t.after(() => app.close());
  return {
    app,
    replica,
    now,
    url: `http://127.0.0.1:${(app.server.address() as AddressInfo).port}`,
  };
}

function clientOf(t: TestContext, endpoints: readonly string[], timeoutMs = 10_000) {
  const client = steadyClient({ endpoints, timeoutMs });
  t.after(() => client.close());
  return client;
}

test("every response names the cluster, also an error, and a request for another cluster does nothing", async (t) => {
  const { app, replica, now } = await serverOf(t, "ours");
  const put = (headers: Record<string, string>, url = "/v1/kv/k") =>
    app.inject({ method: "PUT", url, headers, payload: "v" });
  for (const [response, status] of [
    [await put({}), 200],
    [await put({ "epoxy-cluster": "ours" }), 200],
    [await put({ "if-match": "not a version" }), 400],
    [await put({}, "/nowhere"), 404],
    [await put({ "epoxy-cluster": "theirs" }), 421],
  ] as const)
    assert.deepEqual(
      [response.statusCode, response.headers["epoxy-cluster"]],
      [status, "ours"],
      response.body,
    );
  assert.equal(replica.proposed.length, 2);
  const { error } = (await put({ "epoxy-cluster": "theirs" })).json();
  assert.deepEqual([error.code, /nothing was done/.test(error.message)], ["otherCluster", true]);
  // A datacenter that waits to be added is in none yet.
  now.clusterId = null;
  const joining = await put({ "epoxy-cluster": "theirs" });
  assert.deepEqual([joining.statusCode, joining.headers["epoxy-cluster"]], [200, undefined]);
});

test("an existing client refuses a restored cluster, and a new client accepts it", async (t) => {
  const server = await serverOf(t, "old");
  const client = clientOf(t, [server.url]);
  await client.put("k", "1");
  server.now.clusterId = "restored";
  const refused = (error: Error) =>
    error instanceof NothingHappened &&
    error.code === "otherCluster" &&
    error.message.startsWith(`${server.url} now belongs to another cluster`) &&
    /nothing was done there\. .*create a new client/.test(error.message);
  for (const send of [
    () => client.put("k", "2"),
    () => client.get("k"),
    () => client.add("n", 1),
    () => client.removeReplica(3),
  ])
    await assert.rejects(send, refused);
  assert.equal(server.replica.proposed.length, 1);
  assert.equal(server.replica.asked.length, 0);
  await clientOf(t, [server.url]).put("k", "3");
});

test("a client retries its own cluster during a brief outage, and does not fail over to the old one", async (t) => {
  const ours = await serverOf(t, "restored");
  const old = await serverOf(t, "old");
  const client = clientOf(t, [ours.url, old.url]);
  await client.put("k", "1");
  const { propose } = ours.replica;
  let refusals = 0;
  Object.assign(ours.replica, {
    propose: (input: Parameters<typeof propose>[0]) =>
      refusals++ < 3
        ? Promise.reject(new EpoxyError("notReady", "it has just started"))
        : propose(input),
  });
  await client.put("k", "2");
  assert.equal(refusals, 4);
  assert.equal(old.replica.proposed.length, 0);
});

test("a watch fails with otherCluster on a restored cluster", async (t) => {
  const server = await serverOf(t, "old");
  const client = clientOf(t, [server.url], 300);
  await client.get("k");
  server.now.clusterId = "restored";
  await assert.rejects(client.watch().next(), { code: "otherCluster" });
});

test("a write that another cluster acknowledged has an unknown outcome", async (t) => {
  let id = "ours";
  const stub = await startStub(() => ({
    status: 200,
    body: { instance: "1.7", results: [{ ok: true, version: 1 }] },
    headers: { "epoxy-cluster": id },
  }));
  t.after(() => stub.close());
  const client = clientOf(t, [stub.url, await freeUrl()], 500);
  await client.put("k", "v");
  id = "theirs";
  await assert.rejects(
    client.put("k", "v"),
    (error: Error) =>
      error instanceof OutcomeUnknown && /may have been applied there/.test(error.message),
  );
});
