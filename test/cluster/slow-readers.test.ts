/** Thousands of clients list the same megabytes from a server with a small heap, and read late. */
import assert from "node:assert/strict";
import { Agent } from "node:http";
import { test } from "node:test";
import { createClient } from "../../epoxy-client/src/client.ts";
import { startCluster } from "../support/cluster.ts";
import { readLate } from "../support/late-reader.ts";

const KEYS = 900;
const VALUE = "v".repeat(4_000);

test("large lists with slow readers", async (t) => {
  const env = { NODE_OPTIONS: "--max-old-space-size=512" };
  const cluster = await startCluster({ datacenters: 1, noRestart: true, env });
  const { url } = cluster.api(1);
  const client = createClient({ endpoints: [url] });
  t.after(() => client.close().finally(() => cluster.end()));
  await Promise.all(Array.from({ length: KEYS }, (_, i) => client.put(`list/${i}`, VALUE)));
  const lease = await client.lease();

  for (const count of [400, 4_000])
    for (const read of ["local", "linearizable"])
      await t.test(
        `${count} ${read} ones get a page or a retryable refusal, and writes go on`,
        async () => {
          const agent = new Agent();
          const lists = [];
          for (let i = 0; i < count; i++) {
            lists.push(readLate(`${url}/v1/kv?prefix=list/&limit=1000&read=${read}`, agent));
            if (i % 100 === 99) await client.put("alive", `${i}`, { lease });
          }
          const responses = await Promise.all(lists).finally(() => agent.destroy());
          const pages = responses.filter(({ status }) => status === 200);
          t.diagnostic(`${pages.length} pages`);
          assert.ok(pages.every(({ bytes }) => bytes > KEYS * VALUE.length));
          assert.deepEqual(
            responses.filter(({ status }) => ![200, 429, 503].includes(status)),
            [],
          );
          assert.ok(lease.isValid());
          assert.equal(
            (await client.list({ prefix: "list/", limit: KEYS, read })).entries.length,
            KEYS,
          );
        },
      );
});
