/** The gateway's audit log: docs/operating/audit.md. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Secret } from "../../server/access/secret.ts";
import { assertFields, recordAudit, recordRoutes } from "../support/audit.ts";
import { consulCluster, op } from "./virtual-gateways.ts";

const tokens = [
  { token: new Secret("secret-gateway"), scope: "write", name: "gateway" },
  { token: new Secret("secret-app"), scope: "write", prefix: "app/", name: "app" },
];

async function audited(t) {
  const { gatewayAt, cluster } = await consulCluster(t, { tokens }, "secret-gateway");
  const routes = recordRoutes(t);
  const audit = recordAudit();
  const gateway = await gatewayAt(1, { auditLog: audit.auditLog });
  return {
    ...audit,
    cluster,
    routes,
    gateway,
    caller: gateway.withHeaders({ "x-consul-token": "secret-app" }),
  };
}

test("every route of the gateway logs its denials, and every route that may write logs its caller", async (t) => {
  const { routes, gateway, one } = await audited(t);
  assert.ok(routes.length > 10);
  for (const { method, url, name, scope } of routes) {
    const isRead = ["GET", "HEAD"].includes(method);
    if (isRead && scope === undefined) continue;
    await gateway.send(method, `${url}?token=secret-unknown`);
    assertFields(one(), { operation: name, outcome: "denied", tokenName: null });
    if (isRead) continue;
    const { status } = await gateway.send(
      method,
      `${url.replace("/kv/", "/kv/app/")}?token=secret-app`,
    );
    assertFields(one(), { operation: name, status, tokenName: "app" });
  }
});

test("the gateway logs keys and outcomes, also where Consul's status hides them", async (t) => {
  const { cluster, caller, one, take } = await audited(t);
  const target = await caller.session();
  assert.equal(one().target, target);
  const keyed = (outcome, action, key) => ({ outcome, keys: [{ key, action }] });
  for (const [expected, ...request] of [
    [keyed("ok", "lock", "app/é"), "PUT", `/v1/kv/app/é?acquire=${target}`, "secret"],
    [keyed("failed", "cas", "app/é"), "PUT", "/v1/kv/app/é?cas=0", "secret"],
    [keyed("failed", "cas", "app/é"), "PUT", "/v1/txn", [op("cas", "app/é")]],
    [keyed("denied", "get", "other"), "PUT", "/v1/txn", [op("get", "other")]],
    [{ outcome: "ok", target }, "PUT", `/v1/session/destroy/${target}`],
    [{ outcome: "ok", prefix: "app/" }, "DELETE", "/v1/kv/app/?recurse"],
  ]) {
    await caller.send(...request);
    assertFields(one(), expected);
  }
  await caller.get("app/a");
  await caller.txn(op("check-not-exists", "app/a"));
  assert.deepEqual(take(), []);
  cluster.isolate(1);
  await caller.send("PUT", "/v1/kv/app/a", "secret");
  assertFields(one(), keyed("unknown", "set", "app/a"));
});

test("a gateway with a stalled audit log refuses writes with a status that clients retry, and serves reads", async (t) => {
  const { caller, auditLog, one } = await audited(t);
  auditLog.isStalled = () => true;
  const txn = (verb) => ["/v1/txn", JSON.stringify([{ KV: { Verb: verb, Key: "app/a" } }])];
  for (const request of [["/v1/kv/app/a", "secret"], txn("set")]) {
    await caller.send("PUT", ...request);
    assertFields(one(), { status: 500, outcome: "refused" });
  }
  assert.equal((await caller.send("PUT", ...txn("check-not-exists"))).status, 200);
  assert.equal((await caller.send("GET", "/readyz")).status, 503);
});
