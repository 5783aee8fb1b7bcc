/** A call that ends with NothingHappened never takes effect. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { assembleClient } from "../../epoxy-client/src/assemble.ts";
import type { Agent } from "../../epoxy-client/src/transport/http.ts";
import { createAgent } from "../../epoxy-client/src/transport/undici-agent.ts";
import { startStub } from "../cli/api-stub.ts";
import { fakeApp } from "../server/fake-replica.ts";
import { steadyClient, steadyRuntime } from "../support/clients.ts";

/** A client whose multiplexed requests get their connection only when the test opens it. */
async function connectSlowly(t: TestContext) {
  const { app } = fakeApp();
  const url = await app.listen({ host: "127.0.0.1", port: 0 });
  const real = createAgent();
  let dispatched = (_open: () => void): void => undefined;
  const agent: Agent = {
    ...real,
    dispatch(request, progress) {
      if (!request.url.endsWith("/v1/joined")) return real.dispatch(request, progress);
      let abort = (_cause: Error): void => undefined;
      dispatched(() => {
        abort = real.dispatch(request, progress);
      });
      return (cause) => abort(cause);
    },
  };
  const client = assembleClient(
    // A hedge would send the waiting write on another connection.
    { endpoints: [url], timeoutMs: 60_000, hedge: "off" },
    { agent, runtime: steadyRuntime },
  );
  t.after(async () => {
    await client.close();
    await app.close();
  });
  await client.get("warm");
  /**
   * Resolves, with the function that opens the connection, when the next multiplexed request waits
   * for one. Later ones do not wait.
   */
  const connecting = () =>
    new Promise<() => void>((resolve) => {
      dispatched = (open) => {
        dispatched = (next) => next();
        resolve(open);
      };
    });
  return { client, connecting };
}

for (const how of ["aborted", "timed out"]) {
  test(`a multiplexed write that is ${how} while its connection opens is not sent, and the others are`, async (t) => {
    const { client, connecting } = await connectSlowly(t);
    const waiting = connecting();
    const stop = new AbortController();
    const first = client.put("first", "v");
    const ended = client.put(
      "ended",
      "v",
      how === "aborted" ? { signal: stop.signal } : { timeoutMs: 1_000 },
    );
    const others = [client.put("a", "v"), client.put("b", "v")];
    const open = await waiting;
    stop.abort();
    await assert.rejects(ended, { name: "NothingHappened" });
    open();
    await Promise.all([first, ...others]);
    const { entries } = await client.list();
    assert.deepEqual(
      entries.map(({ key, version }) => `${key} ${version}`),
      ["a 1", "b 1", "first 1"],
    );
  });
}

test("a write that was sent has an unknown outcome, whatever ends it", async () => {
  for (const why of ["late", "aborted", "closed", "unusable", "lost"] as const) {
    const agent: Agent = {
      ...createAgent(),
      dispatch(_request, progress) {
        progress.onSend();
        progress.onError(why, new Error(why));
        return () => undefined;
      },
    };
    const client = assembleClient(
      { endpoints: ["http://127.0.0.1:1"], maxAttempts: 1 },
      { agent, runtime: steadyRuntime },
    );
    await assert.rejects(client.put("k", "v"), { name: "OutcomeUnknown" }, why);
    await assert.rejects(client.recover("1.7"), { name: "OutcomeUnknown" }, why);
    await assert.rejects(client.removeReplica(2), { name: "OutcomeUnknown" }, why);
    await assert.rejects(client.get("k"), { name: "NothingHappened" }, why);
  }
});

test("a proxy's timeout leaves the outcome unknown, and the server's own 408 does not", async (t) => {
  const replies = {
    proxy408: { status: 408, body: "stream timeout" },
    proxy499: { status: 499, body: "" },
    own: { status: 408, body: { error: { code: "requestTimeout", message: "late" } } },
  };
  const stub = await startStub(({ body }) => replies[JSON.parse(body).commands[0].key]);
  const client = steadyClient({ endpoints: [stub.url], maxAttempts: 1 });
  t.after(() => Promise.all([client.close(), stub.close()]));
  await assert.rejects(client.put("proxy408", "v"), { name: "OutcomeUnknown" });
  await assert.rejects(client.put("proxy499", "v"), { name: "OutcomeUnknown" });
  await assert.rejects(client.put("own", "v"), { name: "NothingHappened" });
});

test("after a 504 the next call goes to another endpoint, unless the timeout was too short for a commit", async (t) => {
  const partitioned = await startStub(() => ({
    status: 504,
    body: { error: { code: "outcomeUnknown", message: "not decided" } },
  }));
  const healthy = await startStub(() => ({
    status: 200,
    body: { instance: "2.1", results: [{ ok: true, version: 1 }] },
  }));
  // The clock stands, so no timer fires: only the responses decide.
  const runtime = { ...steadyRuntime, nowMs: () => 0, after: () => () => undefined };
  const client = assembleClient(
    { endpoints: [partitioned.url, healthy.url], maxAttempts: 1 },
    { agent: createAgent(), runtime },
  );
  t.after(() => Promise.all([client.close(), partitioned.close(), healthy.close()]));
  await assert.rejects(client.put("k", "v", { timeoutMs: 20 }), { status: 504 });
  // A quarter of a lease's TTL, which is what a renewal gets.
  await assert.rejects(client.put("k", "v", { timeoutMs: 1_300 }), { status: 504 });
  assert.equal((await client.put("k", "v", { timeoutMs: 1_300 })).instance, "2.1");
});
