/** Mistakes of a program get an error that names them, instead of a hang or a wrong cause. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { virtualDatacenters, virtualStub } from "../support/virtual-servers.ts";

const BAD_TIMEOUT = { code: "badRequest", message: /timeoutMs must be a number/ };

test("a cache or watch with an invalid timeout fails while the server responds with 503", async (t) => {
  const { url } = virtualStub(t, () => ({
    status: 503,
    body: { error: { code: "notReady", message: "starting" } },
  }));
  const clientWith = (timeoutMs) => virtualClient(t, { endpoints: [url], timeoutMs });
  for (const timeoutMs of [Number.NaN, Number.POSITIVE_INFINITY, "5s"])
    for (const options of [{}, { timeoutMs: 1_000 }])
      await assert.rejects(clientWith(timeoutMs).cache("k", options), BAD_TIMEOUT);
  for (const timeoutMs of [Number.NaN, "5s"]) {
    await assert.rejects(clientWith(timeoutMs).watch({}).next(), BAD_TIMEOUT);
    await assert.rejects(clientWith(1_000).watch({ timeoutMs }).next(), BAD_TIMEOUT);
    await assert.rejects(clientWith(1_000).cache("k", { timeoutMs }), BAD_TIMEOUT);
  }
});

test("a watch or cache whose timeout is Infinity waits for its server", async (t) => {
  const { servers, urlOf } = await virtualDatacenters(t);
  const timeoutMs = Number.POSITIVE_INFINITY;
  const client = virtualClient(t, { endpoints: [urlOf(1)] });
  const patient = virtualClient(t, { endpoints: [urlOf(1)], timeoutMs });
  servers[0].isListening = false;
  const opening = Promise.all([
    client.watch({ gapFirst: true, timeoutMs }).next(),
    patient.watch({ gapFirst: true }).next(),
    client.cache("k", { timeoutMs }),
  ]);
  await virtualClock.sleep(15_000);
  servers[0].isListening = true;
  const [first, second, cache] = await opening;
  assert.deepEqual([first.value.event, second.value.event, cache.get("k")], ["gap", "gap", null]);
});

test("a nested lock says that its own client holds the name", async (t) => {
  const { urlOf } = await virtualDatacenters(t);
  const [client, other] = [1, 2].map((at) => virtualClient(t, { endpoints: [urlOf(at)] }));
  const refuses = (by, options, message) =>
    assert.rejects(by.lock("job", { waitMs: 100, ...options }, assert.fail), {
      code: "held",
      message,
    });
  const own = /this client already holds "job", and locks are not reentrant/;
  await client.lock("job", {}, async () => {
    for (const ordered of [false, true]) await refuses(client, { ordered }, own);
    await refuses(other, {}, /another client holds "job"/);
  });
  const two = { limit: 2 };
  await client.lock("job", two, () => client.lock("job", two, () => refuses(client, two, own)));
});
