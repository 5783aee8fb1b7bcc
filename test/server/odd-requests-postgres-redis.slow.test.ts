/** No request makes a real store prove a loss or report a corrupt record (INTEGRITY 1). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { runCli } from "../cli/api-stub.ts";
import { openDatacenters } from "../stored/datacenters.ts";
import * as postgres from "../stored/postgres.ts";
import * as redis from "../stored/redis.ts";
import { fc } from "../support/fast-check.ts";
import { requestTexts } from "../support/request-texts.ts";
import { slowSeed } from "../support/seed.ts";

for (const [name, { startDatabase }] of Object.entries({ Redis: redis, PostgreSQL: postgres }))
  test(`requests at the edges of the API leave ${name} intact`, async (t) => {
    const { cluster, datacenters } = await openDatacenters(
      t,
      [async () => {}],
      Date.now,
      startDatabase,
    );
    await cluster.begin();
    const [{ url, store }] = datacenters;
    const { lease } = await cluster
      .replica(1)
      .grantLease({ ttlMs: 3_600_000, idempotencyKey: null, timeoutMs: 60_000 });
    for (const request of fc.sample(requestTexts(lease), { numRuns: 400, seed: slowSeed })) {
      const response = await fetch(url + request.path, request);
      assert.ok(response.status < 500, `${JSON.stringify(request)}: ${await response.text()}`);
    }
    assert.equal(await store.integrity.countLost(), 0);
    const verified = await runCli(["verify", "--api", url]);
    assert.match(verified.stdout, /\d{3} records checked in dc-1: no differences/);
    assert.deepEqual(cluster.replica(1).report().problems, []);
  });
