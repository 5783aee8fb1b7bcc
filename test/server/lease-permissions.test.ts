/**
 * While a Redis may not store leases, lease requests are refused visibly, and other requests are
 * served.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { asEpoxyUser } from "../../cli/dev/redis-files.ts";
import type { RequestError } from "../../epoxy-client/src/client.ts";
import type { ReplicaReport } from "../../proposals/api.ts";
import { PeerRefused } from "../../proposals/ports.ts";
import { KEY_PREFIXES, LEASE_PREFIX } from "../../proposals/store/keys.ts";
import { queryRedis } from "../../proposals/store/redis/probe.ts";
import { openRedisStore } from "../../proposals/store/redis/store.ts";
import type { Key } from "../../protocol/types.ts";
import { createPermissions } from "../../server/store/permissions.ts";
import { virtualClient } from "../support/clients.ts";
import { noLog as log } from "../support/log.ts";
import { startShippedRedis } from "../support/redis.ts";
import { formed, until } from "../support/virtual-cluster.ts";
import { virtualServer } from "../support/virtual-servers.ts";
import { hangTimeoutMs } from "../support/wait.ts";

const lacksLeases = "The Redis user epoxy lacks ~l:*.";

test("a new lock call throws the refusal, and a waiter that already has a lease waits for the operator", async (t) => {
  let problem: string | null = lacksLeases;
  const permissions = {
    warnings: () => [],
    ownLeaseProblem: () => null,
    peerLeaseProblem: async () => problem,
  };
  const cluster = await formed(t, { datacenters: 1 });
  await cluster.process(1).stop();
  const { replica, store } = await cluster.start(1, { permissions });
  await until("it serves", () => replica.report().problems.length === 0);
  const { url } = await virtualServer(t, { replica, store });
  const client = virtualClient(t, { endpoints: [url], maxAttempts: 1 });

  const never = { onRetry: (error: RequestError) => assert.fail(`retried: ${error.code}`) };
  await assert.rejects(client.lock("job", never, assert.fail as () => never), {
    name: "NothingHappened",
    message: /lacks ~l:\*/,
  });

  problem = null;
  await client.put("job", "taken");
  const retries: string[] = [];
  const elected = client.elect("job", "paris", {
    ttlMs: 3_600_000,
    onRetry: ({ code }) => retries.push(code),
  });
  await until("it waits", () => retries.includes("held"));
  problem = lacksLeases;
  await client.delete("job");
  await until("its write is refused", () => retries.includes("notReady"));
  problem = null;
  assert.ok((await elected).isSure());
});

test("a peer's problem is remembered over a failed request, and cleared when the peer no longer reports one", async () => {
  const report = {
    members: { members: [{ id: 2, name: "dc-2" }] },
    peers: [{ id: 2, reachable: true }],
  } as unknown as ReplicaReport;
  let response: string | null | Error = null;
  const leaseProblemAt = () =>
    response instanceof Error ? Promise.reject(response) : Promise.resolve(response);
  const permissions = createPermissions({
    log,
    database: "Redis",
    check: async () => [],
    report: () => report,
    leaseProblemAt,
  });
  const isRefusedAfter = async (...responses: (typeof response)[]): Promise<boolean> => {
    for (response of responses) await permissions.checkPeers();
    return (await permissions.peerLeaseProblem(hangTimeoutMs)) !== null;
  };
  assert.equal(await isRefusedAfter(new Error("timeout")), false);
  assert.equal(await isRefusedAfter(lacksLeases, new Error("timeout")), true);
  assert.equal(
    await isRefusedAfter(lacksLeases, new PeerRefused(502, "http502", "a proxy has no backend")),
    true,
  );
  assert.equal(
    await isRefusedAfter(
      lacksLeases,
      new PeerRefused(404, "unknownPath", "it was rolled back to an older build"),
    ),
    false,
  );
  assert.equal(await isRefusedAfter(lacksLeases, null), false);
});

test("a refused read of a lease does not fail concurrent reads of keys", async (t) => {
  const redis = await startShippedRedis();
  t.after(() => redis.stop());
  const open = async () => {
    const store = await openRedisStore({ url: asEpoxyUser(redis.url), processId: "test", log });
    t.after(() => store.close());
    return store;
  };
  const rules = KEY_PREFIXES.flatMap((prefix) => (prefix === LEASE_PREFIX ? [] : [`~${prefix}*`]));
  await queryRedis(redis.url, [["ACL", "SETUSER", "epoxy", "resetkeys", ...rules]], hangTimeoutMs);
  const record = { value: new Uint8Array([1]), version: 1 };
  await (await open()).transact((tx) => tx.put({ kind: "value", id: "a" as Key, record }));
  const store = await open();
  const [, [found]] = await Promise.all([
    assert.rejects(store.read("lease", ["0".repeat(32)]), { code: "notReady", message: /NOPERM/ }),
    store.read("value", ["a" as Key]),
  ]);
  assert.equal(found?.version, 1);
});
