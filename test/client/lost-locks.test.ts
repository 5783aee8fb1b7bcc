/** How a lock, a semaphore and a leadership end after a loss (spec/LEASES.md step 7a). */
import assert from "node:assert/strict";
import { once } from "node:events";
import { describe, test } from "node:test";
import { virtualAgent, virtualClient, virtualRuntime } from "../support/clients.ts";
import { startFaultyProxy } from "../support/faulty-proxy.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { virtualNetwork } from "../support/virtual-network.ts";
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
    urlOf,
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

describe("a revocation that finds the lease ended", () => {
  /** The holder's requests go through `send`, which can delay or repeat a revocation. */
  async function holderWith(t, send, { mayResend = false, ...options } = {}) {
    const { urlOf, operator } = await stage(t);
    const runtime = virtualRuntime(t);
    const real = virtualAgent(runtime);
    const dispatch = (request, progress) => {
      const id = /leases\/(\w+)\/revoke/.exec(request.url)?.[1];
      if (id === undefined) return real.dispatch(request, progress);
      void send(() => operator.revokeLease(id)).then(() => real.dispatch(request, progress));
      return () => {};
    };
    const parts = { runtime, agent: { ...real, dispatch, mayResend } };
    return virtualClient(t, { endpoints: [urlOf(1), urlOf(2)], ...options }, parts);
  }

  for (const options of [{}, { ordered: true }, { limit: 2 }])
    test(`is a loss before any read shows it, with ${JSON.stringify(options)}`, async (t) => {
      const { client, operator } = await stage(t);
      const work = async ({ lease, isValid }) => {
        await operator.revokeLease(lease.id);
        assert.ok(isValid());
      };
      await assert.rejects(client.lock("job", { ttlMs, ...options }, work), {
        name: "AbortError",
        why: "revoked",
      });
    });

  test("is no loss in a retry after a lost response", async (t) => {
    const { urlOf } = await stage(t);
    const proxy = await startFaultyProxy(t, urlOf(1), { network: virtualNetwork });
    const faults = ["loseResponse" as const];
    proxy.fault = (request) => (request.endsWith("/revoke") && faults.pop()) || "none";
    const client = virtualClient(t, { endpoints: [proxy.url] });
    await (await client.elect("primary", "paris", { ttlMs })).release();
    assert.equal(proxy.seen.filter((request) => request.endsWith("/revoke")).length, 2);
  });

  test("is no loss in a hedge", async (t) => {
    let copies = 0;
    const send = async (apply) => ++copies === 1 && apply().then(() => new Promise(() => {}));
    const client = await holderWith(t, send, { hedge: "all" });
    await (await client.elect("primary", "paris", { ttlMs })).release();
    assert.equal(copies, 2);
  });

  test("is no loss if a browser may have resent it", async (t) => {
    const client = await holderWith(t, (apply) => apply(), { mayResend: true });
    assert.equal(await client.lock("job", { ttlMs }, () => "paid"), "paid");
  });

  test("is no loss if the lease has expired while the request was in flight", async (t) => {
    const client = await holderWith(t, () => virtualClock.sleep(10_000), { timeoutMs: 60_000 });
    assert.equal(await client.lock("job", { ttlMs: 2_000 }, () => "paid"), "paid");
  });

  test("is no loss if a second release has overtaken it", async (t) => {
    const delaysMs = [0, 1_000];
    const client = await holderWith(t, () => virtualClock.sleep(delaysMs.pop()));
    const { release } = await client.elect("primary", "paris", { ttlMs });
    await assert.doesNotReject(Promise.all([release(), release()]));
  });

  test("is no loss after the client was closed", async (t) => {
    const client = await holderWith(t, (apply) => apply());
    assert.equal(await client.lock("job", { ttlMs }, () => void client.close()), undefined);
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
