/** The rate limiter of docs/guides/counters.md, as it is written there, in virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { transformSync } from "esbuild";
import { type Client, NothingHappened } from "../../epoxy-client/src/client.ts";
import { virtualClient } from "../support/clients.ts";
import { blocksOf } from "../support/doc-blocks.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { until } from "../support/virtual-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

function limiterOn(
  client: Client,
): (key: string, max: number, windowMs: number) => Promise<boolean> {
  const guide = blocksOf("docs/guides/counters.md").map(({ text }) => text);
  const [source = ""] = /^async function allow\(.*?^}$/ms.exec(guide.join("\n")) ?? [];
  return new Function(
    "client",
    "NothingHappened",
    `${transformSync(source, { loader: "ts" }).code}; return allow`,
  )(client, NothingHappened);
}

test("concurrent callers get as many permits as the limit in each window", async (t) => {
  const { urlOf } = await virtualDatacenters(t);
  const limiters = [1, 2, 3].map((at) => limiterOn(virtualClient(t, { endpoints: [urlOf(at)] })));
  for (let window = 0; window < 2; window++) {
    const allowed = await Promise.all(
      [...limiters, ...limiters].map((allow) => allow("rate", 4, 2_000)),
    );
    assert.equal(allowed.filter(Boolean).length, 4);
    await virtualClock.sleep(7_000);
  }
});

test("a counter that expires between a lost put and the add does not become permanent", async (t) => {
  const { urlOf } = await virtualDatacenters(t);
  const client = virtualClient(t, { endpoints: [urlOf(1)] });
  const expiry = () =>
    until("the counter expires", async () => (await client.get("rate")) === null);
  let puts = 0;
  // Another caller creates the counter just before the first put, whose response is delayed until
  // that counter has expired.
  const put: Client["put"] = async (...args) => {
    if (puts++ > 0) return client.put(...args);
    await limiterOn(client)("rate", 2, 2_000);
    return client.put(...args).finally(expiry);
  };
  assert.equal(await limiterOn({ ...client, put })("rate", 2, 2_000), true);
  const counter = await client.get("rate");
  assert.deepEqual([puts, counter?.value, typeof counter?.lease], [2, "1", "string"]);
  await expiry();
});
