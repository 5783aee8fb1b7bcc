/** The client behind one load balancer for all datacenters. */
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { test } from "node:test";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { set, until } from "../support/virtual-cluster.ts";
import { listen, virtualNetwork } from "../support/virtual-network.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

/**
 * Watches go to the first datacenter. `lists` has those of the next pages, which then repeat.
 * `rewrite` may change each chunk of a response.
 */
async function stage(t, lists, rewrite = (chunk) => chunk) {
  const { cluster, urlOf } = await virtualDatacenters(t);
  let pages = 0;
  const balancer = createServer((request, response) => {
    const { method, headers, url } = request;
    const datacenter = url.startsWith("/v1/kv?") ? lists[pages++ % lists.length] : 1;
    const forwarded = virtualNetwork.request(urlOf(datacenter) + url, { method, headers });
    forwarded.on("error", () => response.destroy());
    forwarded.on("response", (reply) => {
      reply.on("error", () => response.destroy());
      response.writeHead(reply.statusCode, reply.headers);
      reply.on("data", (chunk) => response.write(rewrite(`${chunk}`)));
      reply.on("end", () => response.end());
    });
    response.on("close", () => forwarded.destroy());
    request.pipe(forwarded);
  });
  const client = virtualClient(t, { endpoints: [listen(t, balancer).url] });
  for (const key of ["a/1", "a/2", "a/3"]) await cluster.propose(2, set(key, "old"));
  cluster.limits.pageBytesMax = 5;
  /** The second datacenter has a read barrier, but misses the later changes. */
  async function leaveSecondBehind() {
    await virtualClient(t, { endpoints: [urlOf(2)] }).cache("b/");
    cluster.isolate(2);
    await cluster.propose(1, set("a/2", "new"));
    await cluster.propose(1, { kind: "delete", key: "a/3" });
  }
  return { cluster, client, leaveSecondBehind };
}

const linesOf = (entries) => [...entries].map(({ key, value }) => `${key}=${value}`).sort();

for (const lists of [[2], [1, 2]])
  test(`CLIENT 9a: a cache has all earlier writes although its pages go to datacenters ${lists}`, async (t) => {
    const { cluster, client, leaveSecondBehind } = await stage(t, lists);
    await leaveSecondBehind();
    virtualClock.after(5_000, () => cluster.heal());
    const cache = await client.cache("a/", { timeoutMs: 30_000 });
    assert.deepEqual(linesOf(cache.entries()), ["a/1=old", "a/2=new"]);
    await cluster.propose(3, set("a/1", "new"));
    await until("it has the next write", () => cache.get("a/1").value === "new");
  });

test("a cache has the writes between its gap and its first progress event, wherever it lists", async (t) => {
  let hasProgress = false;
  const { cluster, client, leaveSecondBehind } = await stage(t, [2], (chunk) =>
    hasProgress ? chunk : chunk.replace(/event: progress\n.*\n.*\n\n/, ""),
  );
  const loading = client.cache("a/", { timeoutMs: 30_000 });
  await virtualClock.sleep(1_000);
  await leaveSecondBehind();
  await virtualClock.sleep(200);
  hasProgress = true;
  virtualClock.after(5_000, () => cluster.heal());
  assert.deepEqual(linesOf((await loading).entries()), ["a/1=old", "a/2=new"]);
});

test("a linearizable list after a gap has the changes that the watch does not deliver", async (t) => {
  const { client, leaveSecondBehind } = await stage(t, [2, 3]);
  await leaveSecondBehind();
  await client.watch({ prefix: "a/", gapFirst: true }).next();
  const entries = [];
  for await (const entry of client.listAll({ prefix: "a/", read: "linearizable" }))
    entries.push(entry);
  assert.deepEqual(linesOf(entries), ["a/1=old", "a/2=new"]);
});

test("a snapshot whose pages go to several datacenters names the load balancer", async (t) => {
  const { client } = await stage(t, [1, 2]);
  await assert.rejects(client.snapshot({ prefix: "a/", read: "linearizable" }), {
    code: "preconditionFailed",
    status: 412,
    message: /began in another datacenter.*is a load balancer over several datacenters/,
  });
});
