/** The client's iterators end at once, even while they wait. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { Readable } from "node:stream";
import { test } from "node:test";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const { sleep } = virtualClock;
const DONE = { done: true, value: undefined };

/** Lists get no response, so that `listAll` waits as the watches do. */
async function stage(t) {
  const open = new Set();
  const { servers } = await virtualDatacenters(t, {}, (app) =>
    app.addHook("onRequest", async ({ url }, { raw }) => {
      open.add(raw);
      raw.once("close", () => open.delete(raw));
      if (url.startsWith("/v1/kv?")) await once(raw, "close");
    }),
  );
  return { open, client: virtualClient(t, { endpoints: servers.map(({ url }) => url) }) };
}

const promptly = (promise) => Promise.race([promise, sleep(5).then(() => "still waiting")]);

test("return() and throw() end each iterator while it waits, and close its requests", async (t) => {
  const { client, open } = await stage(t);
  const iterators = {
    watch: () => client.watch({ key: "quiet" }),
    watchBatches: () => client.watchBatches({ key: "quiet" }),
    listAll: () => client.listAll(),
    leader: () => client.leader("quiet"),
  };
  for (const [name, create] of Object.entries(iterators))
    for (const method of ["return", "throw"]) {
      const iterator = create();
      if (name === "leader") assert.equal((await iterator.next()).value, null);
      const pending = iterator.next();
      await sleep(500);
      assert.notEqual(open.size, 0, name);
      const ended = await promptly(iterator[method]("mine").catch((thrown) => ({ thrown })));
      assert.deepEqual(
        ended,
        method === "return" ? { done: true, value: "mine" } : { thrown: "mine" },
        name,
      );
      assert.deepEqual([await pending, await iterator.next()], [DONE, DONE], name);
      await sleep(100);
      assert.equal(open.size, 0, name);
    }
});

test("destroying a Node stream ends the watch that feeds it", async (t) => {
  const { client, open } = await stage(t);
  const stream = Readable.from(client.watch({ key: "quiet", gapFirst: true }));
  await once(stream, "data");
  await sleep(500);
  assert.equal(open.size, 1);
  assert.deepEqual(await promptly(once(stream.destroy(), "close")), []);
  await sleep(100);
  assert.equal(open.size, 0);
});

test("return() ends a watch that is waiting to reconnect", async (t) => {
  const events = virtualClient(t, { endpoints: ["http://down.test"] }).watch();
  const pending = events.next();
  await sleep(3_000);
  assert.deepEqual(await promptly(Promise.all([pending, events.return()])), [DONE, DONE]);
});

test("the caller's signal fails listAll with its reason", async (t) => {
  const { client } = await stage(t);
  const reason = new Error("enough");
  await assert.rejects(client.listAll({ signal: AbortSignal.abort(reason) }).next(), {
    code: "aborted",
    cause: reason,
  });
  const stop = new AbortController();
  const pending = client.listAll({ signal: stop.signal }).next();
  await sleep(500);
  stop.abort(reason);
  await assert.rejects(pending, { code: "aborted" });
});
