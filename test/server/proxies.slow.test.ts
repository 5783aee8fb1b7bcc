/**
 * The API behind nginx and Apache in their usual configurations: every key is the requested one,
 * and a retried write has the true result.
 */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Key } from "../../protocol/types.ts";
import { recordAudit } from "../support/audit.ts";
import { steadyClient } from "../support/clients.ts";
import { textOf } from "../support/doc-blocks.ts";
import { freePorts } from "../support/ports.ts";
import { noApache, noNginx, startApache, startNginx } from "../support/proxies.ts";
import { createMemoryCluster, formed } from "../support/steady-cluster.ts";
import { until } from "../support/wait.ts";
import { fakeApp } from "./fake-replica.ts";

/** What proxies decode, merge, resolve or refuse where it stands in a path. */
const KEYS = [
  "room/42",
  "a//b",
  "x/../plain",
  "/../..",
  "..",
  ".",
  "%2F",
  "100%",
  "/first",
  "last/",
  "é",
  "a b",
  "?#;",
  "back\\slash",
  "\0",
];

async function readAll(base: string, keys: readonly string[]): Promise<(string | null)[]> {
  const response = await fetch(`${base}/v1/reads`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ keys }),
  });
  const { entries } = (await response.json()) as { entries: { value: string | null }[] };
  return entries.map(({ value }) => value);
}

/** Each key gets a value of its own by the client through the proxy, and no other key changes. */
async function checkClient(t: TestContext, base: string, api: number): Promise<void> {
  const client = steadyClient({ endpoints: [base], timeoutMs: 60_000 });
  t.after(() => client.close());
  await Promise.all(KEYS.map((key) => client.put(key, `of ${key}`)));
  for (const key of KEYS) assert.deepEqual((await client.get(key))?.value, `of ${key}`, base);
  const beside = ["plain", "a/b", "v1", "%252F"];
  assert.deepEqual(await readAll(`http://127.0.0.1:${api}`, [...KEYS, ...beside]), [
    ...KEYS.map((key) => `of ${key}`),
    ...beside.map(() => null),
  ]);
  await Promise.all([...KEYS, "plain"].map((key) => client.delete(key)));
  await client.put("plain", "them");
  assert.equal((await client.reserve("x/../plain", "us")).isMine, true);
  await Promise.all(["x/../plain", "plain"].map((key) => client.delete(key)));
  assert.deepEqual(
    await readAll(`http://127.0.0.1:${api}`, KEYS),
    KEYS.map(() => null),
  );
}

/**
 * One datacenter with two servers. The first one dies after it has executed a write, and before it
 * responds.
 */
async function serve(t: TestContext, ports: readonly number[]) {
  const cluster = await createMemoryCluster({ datacenters: 1 });
  t.after(() => cluster.stop());
  await cluster.form(1);
  const { replica, store } = cluster.process(1);
  for (const [i, port] of ports.entries()) {
    const { app } = fakeApp({ replica, store });
    if (i === 1) {
      app.addHook("onSend", async ({ method, raw }) => {
        if (method === "PUT") raw.socket.destroy();
      });
    }
    await app.listen({ host: "127.0.0.1", port });
    t.after(() => app.close());
  }
  return replica;
}

/** The lines for a proxy in the manual, about the server at `port`. */
function documented(language: string, port: number): string {
  const text = textOf("docs/operating/proxies.md");
  const block = new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, "ms").exec(text)?.[1];
  assert.ok(block !== undefined, language);
  return block.replaceAll("127.0.0.1:7110", `127.0.0.1:${port}`);
}

/**
 * The tab in a key that names its hour must arrive unchanged, or the request would get another
 * idempotency record.
 */
async function checkHours(base: string, api: number): Promise<void> {
  const add = (url: string, key: string, delta: number) =>
    fetch(`${url}/v1/proposals`, {
      method: "POST",
      headers: { "content-type": "application/json", "idempotency-key": key },
      body: JSON.stringify({ commands: [{ kind: "add", key: "n", delta }] }),
    });
  await add(base, "plain", 1);
  const time = async () => Number((await fetch(`${base}/healthz`)).headers.get("epoxy-time"));
  // A new server caches that it does not know the time yet.
  await until("responses have the time", async () => (await time()) > 0);
  const reported = await time();
  assert.ok(Math.abs(reported - Date.now() / 1_000) < 60, `${reported}`);
  const key = `${Math.floor(reported / 3_600)}\tof ${base}`;
  assert.equal((await add(base, key, 1)).status, 200);
  assert.match(
    await (await add(`http://127.0.0.1:${api}`, key, 2)).text(),
    /"idempotencyKeyReused"/,
  );
}

/** As curl sends it: the key percent-encoded in the path. */
async function checkPaths(base: string): Promise<void> {
  for (const [i, key] of ["room/42", "a//b", "x/../plain", "100%", "é", "?#;"].entries()) {
    const url = `${base}/v1/kv/${encodeURIComponent(key)}`;
    assert.equal((await fetch(url, { method: "PUT", body: `path ${i}` })).status, 200, key);
    assert.equal(await (await fetch(url)).text(), `path ${i}`);
    assert.deepEqual(await readAll(base, [key, "plain"]), [`path ${i}`, null], key);
  }
}

/** The largest binary value, and the largest body. */
async function checkSizes(t: TestContext, base: string): Promise<void> {
  const client = steadyClient({ endpoints: [base], timeoutMs: 60_000 });
  t.after(() => client.close());
  await client.put("files/logo", new Uint8Array(fixedLimits.valueBytesMax).fill(0xff));
  const response = await fetch(`${base}/v1/reads`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: '{"keys":["absent"]}'.padEnd(fixedLimits.requestBytesMax),
  });
  assert.equal(response.status, 200);
}

test("the documented timeouts exceed the longest wait of a request", () => {
  for (const language of ["nginx", "apache"]) {
    const [, seconds] = /timeout[ =](\d+)/.exec(documented(language, 1)) ?? [];
    assert.ok(Number(seconds) * 1_000 > fixedLimits.timeoutMaxMs + 1_000, language);
  }
});

test("nginx resends no write of the client, with its defaults or the documented settings", {
  skip: noNginx,
}, async (t) => {
  const [dying, refusing, api, usual, configured] = await freePorts(5);
  const { replica, store } = (await formed(t, { datacenters: 1 })).process(1);
  let isDead = false;
  const changes = [];
  // There is no Temporal here.
  const coordinatorRequest = async (name) => ({ generation: changes.push(name), id: 0 });
  for (const port of [dying, refusing, api]) {
    const { app } = fakeApp({ replica: { ...replica, coordinatorRequest }, store });
    // The first server dies after it has applied a write, and the second has lost its quorum.
    app.addHook("onRequest", async (_request, reply) => {
      if (port === refusing || (port === dying && isDead))
        return reply.code(503).send({ error: { code: "noQuorum", message: "too few voters" } });
    });
    app.addHook("onSend", async ({ method, raw }) => {
      if (port !== dying || isDead || method === "GET") return;
      isDead = true;
      raw.socket.destroy();
    });
    await app.listen({ host: "127.0.0.1", port });
    t.after(() => app.close());
  }
  await startNginx(
    t,
    usual,
    `upstream servers { server 127.0.0.1:${dying} max_fails=0; server 127.0.0.1:${refusing} backup; }
    server { listen 127.0.0.1:${usual}; location / { proxy_pass http://servers; } }
    server { listen 127.0.0.1:${configured}; ${documented("nginx", 1).replace("127.0.0.1:1", "servers")} }`,
  );
  const connect = (port: number) => {
    const endpoints = [`http://127.0.0.1:${port}`];
    const client = steadyClient({ endpoints, maxAttempts: 1, timeoutMs: 60_000 });
    t.after(() => client.close());
    return client;
  };
  const direct = connect(api);
  const replicas = [{ id: 1, name: "dc-1", peerUrl: "http://a", apiUrl: "http://a" }];
  for (const write of [
    (client) => client.put("k", "new"),
    (client) => client.delete("k"),
    (client) => client.deletePrefix("k"),
    (client, lease) => client.revokeLease(lease),
    (client) => client.removeReplica(2),
    (client) => client.setReplicas({ replicas }),
  ]) {
    const names = [];
    for (const client of [connect(usual), connect(configured)]) {
      const lease = await direct.lease({ ttlMs: 600_000 });
      await direct.put("k", "old", { lease });
      isDead = false;
      names.push((await write(client, lease.id).catch((error) => error)).name);
      assert.ok(changes.pop() ?? (await direct.get("k"))?.value !== "old", `${write} was applied`);
    }
    assert.deepEqual(names, ["OutcomeUnknown", "OutcomeUnknown"], `${write}`);
  }
});

test("nginx", { skip: noNginx }, async (t) => {
  const ports = await freePorts(7);
  const [api, dying, whole, prefixed, repeating, settled, keeping] = ports as [
    number,
    number,
    number,
    number,
    number,
    number,
    number,
  ];
  const replica = await serve(t, [api, dying]);
  await startNginx(
    t,
    whole,
    `server { listen 127.0.0.1:${whole}; ${documented("nginx", api)} }
    server { listen 127.0.0.1:${prefixed}; location /epoxy/ { proxy_pass http://127.0.0.1:${api}/; } }
    upstream servers { server 127.0.0.1:${dying} max_fails=0; server 127.0.0.1:${api} backup; }
    server { listen 127.0.0.1:${repeating}; location / { proxy_pass http://servers; } }
    server { listen 127.0.0.1:${settled}; location / { proxy_pass http://servers; proxy_next_upstream off; } }
    proxy_cache_path kept keys_zone=kept:1m;
    server {
      listen 127.0.0.1:${keeping}; proxy_cache kept; proxy_cache_valid any 1h; gzip on; gzip_proxied any; gzip_types *; gzip_min_length 1;
      location / { proxy_pass http://127.0.0.1:${api}; }
    }`,
  );

  for (const base of [`http://127.0.0.1:${whole}`, `http://127.0.0.1:${prefixed}/epoxy`])
    await t.test(`the client's keys, at ${new URL(base).pathname}`, (t) =>
      checkClient(t, base, api),
    );

  await t.test("keys in paths, with the documented setting", () =>
    checkPaths(`http://127.0.0.1:${whole}`),
  );
  await t.test("idempotency keys that name their hour", () =>
    checkHours(`http://127.0.0.1:${whole}`, api),
  );

  await t.test("the largest bodies", (t) => checkSizes(t, `http://127.0.0.1:${whole}`));

  await t.test("a cache gives back what is there now", async () => {
    const url = `http://127.0.0.1:${keeping}/v1/kv/cached`;
    const get = async () => (await fetch(url)).text();
    assert.match(await get(), /there is no such key/);
    for (const body of ["one", "two"]) {
      await fetch(url, { method: "PUT", body });
      assert.equal(await get(), body);
    }
  });

  await t.test("an ETag that compression made weak: what to send instead", async () => {
    const url = `http://127.0.0.1:${keeping}/v1/kv/compressed`;
    const put = (headers: Record<string, string>) =>
      fetch(url, { method: "PUT", headers, body: "some text" });
    await put({});
    const etag =
      (await fetch(url, { headers: { "accept-encoding": "gzip" } })).headers.get("etag") ?? "";
    assert.equal(etag, 'W/"1"');
    const refused = await put({ "if-match": etag });
    assert.equal(refused.status, 412);
    const [, reported] =
      /send (".*") without the W/.exec(
        ((await refused.json()) as { error: { message: string } }).error.message,
      ) ?? [];
    assert.equal((await put({ "if-match": reported ?? "" })).status, 200);
  });

  const create = async (port: number, key: string, headers: Record<string, string> = {}) => {
    const response = await fetch(`http://127.0.0.1:${port}/v1/kv/${key}`, {
      method: "PUT",
      headers: { "if-none-match": "*", ...headers },
      body: "worker-1",
    });
    const text = await response.text();
    const { value } = await replica.read(key as Key, "linearizable", 5_000);
    assert.equal(
      Buffer.from(value ?? "").toString(),
      "worker-1",
      "it was written, whatever the response was",
    );
    return `${response.status} ${text}`;
  };

  await t.test(
    "a condition whose request is repeated: the first attempt's response with a key, no false one without",
    async () => {
      assert.match(
        await create(repeating, "lock-1"),
        /^412 .*the first attempt may have written: with an Idempotency-Key/,
      );
      assert.match(
        await create(repeating, "lock-2", { "idempotency-key": "one-of-a-kind" }),
        /^200 .*"version":1/,
      );
      assert.match(await create(settled, "lock-3"), /^502 /);
    },
  );
});

test("Apache", { skip: noApache }, async (t) => {
  const [api, usual, whole] = (await freePorts(3)) as [number, number, number];
  await serve(t, [api]);
  await startApache(t, usual, `ProxyPass / http://127.0.0.1:${api}/`);
  await startApache(t, whole, documented("apache", api));
  await t.test("the client's keys", (t) => checkClient(t, `http://127.0.0.1:${usual}`, api));
  await t.test("the largest bodies", (t) => checkSizes(t, `http://127.0.0.1:${whole}`));
  await t.test("keys in paths, with the documented settings", () =>
    checkPaths(`http://127.0.0.1:${whole}`),
  );
  await t.test("idempotency keys that name their hour", () =>
    checkHours(`http://127.0.0.1:${usual}`, api),
  );
});

for (const [name, skip] of [
  ["nginx", noNginx],
  ["apache", noApache],
]) {
  test(`${name} gives the audit log the client's address, after any that it claims`, {
    skip,
  }, async (t) => {
    const [api, port] = await freePorts(2);
    const { auditLog, one } = recordAudit();
    const { app } = fakeApp({ auditLog });
    await app.listen({ host: "127.0.0.1", port: api });
    t.after(() => app.close());
    const lines = documented(name, api);
    if (name === "apache") await startApache(t, port, lines);
    else await startNginx(t, port, `server { listen 127.0.0.1:${port}; ${lines} }`);
    const headers = { "x-forwarded-for": "192.0.2.9" };
    await fetch(`http://127.0.0.1:${port}/v1/kv/key`, { method: "PUT", headers, body: "value" });
    assert.deepEqual(one().forwardedFor, ["192.0.2.9", "127.0.0.1"]);
  });
}

test("Traefik refuses paths with %2F, %25 and the like, and joins slashes: the client sends none of that", async (t) => {
  const { app } = fakeApp();
  const paths = new Set<string>();
  app.addHook("onRequest", async ({ originalUrl }) => void paths.add(originalUrl));
  await app.listen({ host: "127.0.0.1", port: 0 });
  t.after(() => app.close());
  const { port } = app.server.address() as { port: number };
  await checkClient(t, `http://127.0.0.1:${port}`, port);
  assert.deepEqual(
    [...paths].filter((path) => /%|\/[/.]/.test(path)),
    [],
  );
  assert.ok(paths.has("/v1/reads") && paths.has("/v1/proposals"));
});
