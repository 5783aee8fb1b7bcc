/** How a lock, a semaphore and a leadership end after a loss (spec/LEASES.md step 7a). */
import assert from "node:assert/strict";
import { once } from "node:events";
import { describe, test } from "node:test";
import { virtualAgent, virtualClient, virtualRuntime } from "../support/clients.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const ttlMs = 3_600_000;

/** `block` advances only the holder's clock, as a blocked event loop does: no timer fires. */
async function stage(t) {
  const { urlOf } = await virtualDatacenters(t);
  const awake = virtualRuntime(t);
  let blockedMs = 0;
  const stopwatch = () => {
    const [passedMs, beforeMs] = [awake.stopwatch(), blockedMs];
    return () => passedMs() + blockedMs - beforeMs;
  };
  const parts = { runtime: { ...awake, stopwatch }, agent: virtualAgent(awake) };
  const operator = virtualClient(t, { endpoints: [urlOf(2)] });
  return {
    client: virtualClient(t, { endpoints: [urlOf(1)] }, parts),
    operator,
    block: (ms) => {
      blockedMs += ms;
    },
    revoke: ({ lease, signal }) =>
      Promise.all([once(signal, "abort"), operator.revokeLease(lease.id)]),
  };
}

describe("lock", () => {
  for (const options of [{}, { ordered: true }, { limit: 2 }])
    test(`throws the signal's reason after a loss, with ${JSON.stringify(options)}`, async (t) => {
      const { client, revoke } = await stage(t);
      let signal: AbortSignal;
      const work = (held) => {
        signal = held.signal;
        return revoke(held);
      };
      await assert.rejects(
        client.lock("job", { ttlMs, ...options }, work),
        (error) => error === signal.reason,
      );
    });

  test("throws if the function has blocked the event loop beyond the TTL", async (t) => {
    const { client, block } = await stage(t);
    await assert.rejects(
      client.lock("job", { ttlMs }, () => block(ttlMs)),
      { name: "AbortError", why: "expiring" },
    );
  });

  test("returns if the function ends between the early warning and the expiry", async (t) => {
    const { client, block } = await stage(t);
    const work = async ({ signal }) => {
      block(0.9 * 10_000);
      await once(signal, "abort");
      return signal.reason.why;
    };
    assert.equal(await client.lock("job", { ttlMs: 10_000 }, work), "expiring");
  });

  test("throws the function's own error in place of the loss", async (t) => {
    const { client, revoke } = await stage(t);
    const work = (held) => revoke(held).then(() => Promise.reject(new Error("declined")));
    await assert.rejects(client.lock("job", { ttlMs }, work), { message: "declined" });
  });

  test("returns after the holder's own release, however long the function goes on", async (t) => {
    const { client, block } = await stage(t);
    const work = async ({ release }) => {
      await release();
      block(ttlMs);
      return "paid";
    };
    assert.equal(await client.lock("job", { ttlMs }, work), "paid");
  });

  test("returns after the client was closed", async (t) => {
    const { client } = await stage(t);
    assert.equal(await client.lock("job", { ttlMs }, () => client.close().then(() => 1)), 1);
  });
});

describe("the release of a lost leadership", () => {
  test("throws the signal's reason", async (t) => {
    const { client, revoke } = await stage(t);
    const leadership = await client.elect("primary", "paris", { ttlMs });
    await revoke(leadership);
    await assert.rejects(leadership.release(), (error) => error === leadership.signal.reason);
  });

  test("still frees the key", async (t) => {
    const { client, operator, block } = await stage(t);
    const leadership = await client.elect("primary", "paris", { ttlMs });
    block(ttlMs);
    await assert.rejects(leadership.release(), { why: "expiring" });
    assert.equal(await operator.get("primary"), null);
  });

  test("is no error through its lease", async (t) => {
    const { client, revoke } = await stage(t);
    const leadership = await client.elect("primary", "paris", { ttlMs });
    await revoke(leadership);
    await assert.doesNotReject(leadership.lease.revoke());
  });
});
