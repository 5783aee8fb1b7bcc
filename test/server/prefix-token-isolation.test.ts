/**
 * What a token for some keys learns and can do through state that all tokens share: leases,
 * idempotency keys and the change stream.
 */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { Secret } from "../../server/access/secret.ts";
import { virtualClient } from "../support/clients.ts";
import { until } from "../support/virtual-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const ttlMs = 3_600_000;
const tokens = [
  { scope: "admin" as const, token: new Secret("admin") },
  ...["team/", "team/a/", "z\0"].map((prefix) => ({
    scope: "write" as const,
    token: new Secret("team"),
    prefix,
  })),
  { scope: "write" as const, token: new Secret("other"), prefix: "other/" },
  { scope: "read" as const, token: new Secret("reader"), prefix: "team/" },
];

async function setUp(t: TestContext) {
  const { cluster, servers, urlOf } = await virtualDatacenters(t, { tokens }, undefined, {
    omitPreviousValues: true,
  });
  const connect = (token: string, datacenter = 1) =>
    virtualClient(t, { endpoints: [urlOf(datacenter)], token });
  const send = (
    token: string,
    request: string,
    more: { payload?: object; headers?: object } = {},
  ) => {
    const [method, url] = request.split(" ") as ["GET", string];
    return servers[0].app.inject({
      method,
      url,
      ...more,
      headers: { authorization: `Bearer ${token}`, ...more.headers },
    });
  };
  const admin = connect("admin");
  const leaseWith = async (...keys: (string | Uint8Array)[]) => {
    const { id } = await admin.lease({ ttlMs });
    for (const key of keys) await admin.put(key, "created", { lease: id });
    return id;
  };
  return { cluster, connect, send, admin, team: connect("team"), leaseWith };
}

test("the response about a lease with a forbidden key is the same for every cursor and limit", async (t) => {
  const { send, leaseWith } = await setUp(t);
  const mixed = await leaseWith("team/1", "team/2", "users/7");
  const own = await leaseWith("team/3", "team/4");
  const responses = new Set<string>();
  for (const cursor of ["", "team/1", "users/6", "users/7", "zzz"])
    for (const limit of [1, 100]) {
      const { statusCode, body } = await send(
        "reader",
        `GET /v1/leases/${mixed}?limit=${limit}&cursor=${Buffer.from(cursor).toString("base64url")}`,
      );
      responses.add(`${statusCode} ${body}`);
    }
  assert.equal(responses.size, 1);
  assert.match([...responses].join(), /^403 .*keys that this token may not read/);
  const first = (await send("reader", `GET /v1/leases/${own}?limit=1`)).json();
  assert.deepEqual(
    [
      first.keys,
      (await send("reader", `GET /v1/leases/${own}?cursor=${first.cursor}`)).json().keys,
    ],
    [["team/3"], ["team/4"]],
  );
});

test("keys at the borders of a token's prefixes decide who may attach to a lease and renew it", async (t) => {
  const { send, leaseWith } = await setUp(t);
  const last = (prefix: string) => Buffer.from(prefix.padEnd(1024, "\xff"), "latin1");
  const inside = ["team/", "team/a/", last("team/a/"), "team/b", last("team/"), "z\0", last("z\0")];
  const outside = ["a", "team", last("team."), "team0", last("y"), "z", "z\x01"];
  const statusesWith = async (...keys: (string | Uint8Array)[]) => {
    const id = await leaseWith(...keys);
    const renewal = await send("team", `POST /v1/leases/${id}/renew`);
    const commands = [{ kind: "set", key: `team/${id}`, value: "1", lease: id }];
    return [
      renewal.statusCode,
      (await send("team", "POST /v1/proposals", { payload: { commands } })).statusCode,
    ];
  };
  assert.deepEqual(await statusesWith(...inside), [200, 200]);
  assert.deepEqual(await statusesWith(...outside), [403, 403]);
  for (const key of outside) assert.deepEqual(await statusesWith(...inside, key), [200, 403]);
  for (const key of inside) assert.deepEqual(await statusesWith(...outside, key), [200, 403]);
});

test("the check of a write or a renewal reads one key of the lease, however many it has", async (t) => {
  const { cluster, team, send } = await setUp(t);
  const leaseKeys = t.mock.method(cluster.process(1).replica, "leaseKeys");
  const lease = await team.lease({ ttlMs });
  for (let i = 0; i < 50; i++) await team.put(`team/${i}`, "1", { lease });
  assert.equal((await send("team", `POST /v1/leases/${lease.id}/renew`)).statusCode, 200);
  const pages = await Promise.all(leaseKeys.mock.calls.map(({ result }) => result));
  assert.equal(pages.flatMap((page) => page?.keys ?? []).length, 50);
});

test("a token rewrites its key of a shared lease, and gains nothing else", async (t) => {
  const { admin, team, send, leaseWith } = await setUp(t);
  const lease = await leaseWith("team/worker", "other/worker");
  await leaseWith("team/elsewhere");
  await team.update("team/worker", () => "updated");
  await team.put("team/worker", "put", { lease });
  const rewrite = { kind: "set", key: "team/worker", value: "in a transaction", lease };
  const propose = async (...commands: object[]) =>
    (await send("team", "POST /v1/proposals", { payload: { commands } })).statusCode;
  assert.equal(await propose({ kind: "txn", commands: [rewrite] }), 200);
  const found = await admin.get("team/worker");
  assert.deepEqual([found?.value, found?.lease], ["in a transaction", lease]);

  await admin.put("team/plain", "1");
  for (const key of ["team/new", "team/elsewhere", "team/plain", "other/worker"]) {
    assert.equal(await propose(rewrite, { ...rewrite, key }), 403, key);
    for (const ifVersion of [0, 1, 2])
      await assert.rejects(
        team.put(key, "1", { lease, ifVersion }),
        { status: 403 },
        `${key} ${ifVersion}`,
      );
  }
  for (const method of ["GET", "DELETE"])
    assert.equal((await send("team", `${method} /v1/leases/${lease}`)).statusCode, 403);
  await team.put("team/worker", "detached");
  assert.equal(await propose(rewrite), 403);
});

test("an update of a key of a shared lease retries after a concurrent write has detached the key", async (t) => {
  const { admin, team, leaseWith } = await setUp(t);
  await leaseWith("team/worker", "other/worker");
  const updated = await team.update("team/worker", async (value) => {
    if (value === "created") await admin.put("team/worker", "detached");
    return `${value}, then updated`;
  });
  assert.deepEqual(
    [updated.value, (await admin.get("team/worker"))?.lease],
    ["detached, then updated", undefined],
  );
});

test("a key of a shared lease is rewritten at a datacenter that has not executed its attachment", async (t) => {
  const { cluster, admin, connect, leaseWith } = await setUp(t);
  const lease = await leaseWith("other/worker");
  const replica = cluster.replica(3);
  await until(
    "it knows the other key",
    async () => (await replica.leaseKeys(lease, null, 9)).keys.length === 1,
  );
  cluster.intercept(({ to }) => (to === 3 ? 2_000 : "deliver"));
  await admin.put("team/worker", "created", { lease });
  assert.deepEqual((await replica.leaseKeys(lease, null, 9)).keys, ["other/worker"]);
  assert.equal((await connect("team", 3).put("team/worker", "rewritten", { lease })).version, 2);
});

test("an idempotency key is shared by all tokens, but reveals no value and gives no power over a lease in use", async (t) => {
  const { admin, team, connect, send } = await setUp(t);
  const other = connect("other", 2);
  const once = { idempotencyKey: "job-1" };
  const first = await team.put("team/a", "1", once);
  // As after a rotation, the retry has another token.
  assert.deepEqual(await connect("admin", 3).put("team/a", "1", once), first);
  await assert.rejects(other.put("team/a", "1", once), { status: 403 });
  await assert.rejects(other.put("other/a", "1", once), {
    status: 409,
    code: "idempotencyKeyReused",
    details: {},
  });

  const grant = async (token: string) =>
    (
      await send(token, "POST /v1/leases", {
        payload: { ttlMs },
        headers: { "idempotency-key": "job-2" },
      })
    ).json().id;
  const lease = await grant("team");
  await team.put("team/b", "1", { lease });
  assert.equal(await grant("other"), lease);
  for (const request of [
    `GET /v1/leases/${lease}`,
    `POST /v1/leases/${lease}/renew`,
    `POST /v1/leases/${lease}/release`,
    `DELETE /v1/leases/${lease}`,
  ])
    assert.equal((await send("other", request)).statusCode, 403, request);
  await assert.rejects(connect("other").put("other/b", "1", { lease }), { status: 403 });
  assert.equal((await admin.get("team/b"))?.lease, lease);
});

test("a watch for previous values makes the datacenter keep those of all keys, and shows only its own", async (t) => {
  const { admin, connect } = await setUp(t);
  for (const key of ["other/a", "team/a"]) await admin.put(key, "old");
  const watch = connect("reader").watch({ prefix: "team/", previous: true, gapFirst: true });
  const { value: start } = await watch.next();
  for (const key of ["other/a", "team/a"]) await admin.put(key, "new");
  const nextOf = async (events: typeof watch) => {
    const { data } = (await events.next()).value;
    await events.return(undefined);
    return [data.key, data.previous?.value];
  };
  assert.deepEqual(await nextOf(watch), ["team/a", "old"]);
  assert.deepEqual(await nextOf(admin.watch({ previous: true, after: start.id })), [
    "other/a",
    "old",
  ]);
});
