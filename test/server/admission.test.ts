/** Overload is refused early, with a true Retry-After; a slow network is no overload. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { EpoxyError } from "../../protocol/errors.ts";
import { type Cost, createAdmission } from "../../server/http/admission.ts";

function busyServer(busyShare: number) {
  let nowMs = 0;
  const clock = { monotonicMs: () => nowMs, busyShare: () => busyShare };
  const admission = createAdmission({
    clock,
    inFlightMax: 1_000,
    inFlightMin: 50,
    waitMaxMs: 1_000,
    busyFromShare: 0.7,
  });
  const done: (() => void)[] = [];
  return {
    advance: (ms: number) => {
      nowMs += ms;
    },
    /** The refusal, or null while the request is in flight. */
    async begin(cost: Cost = "shared", commands = 1): Promise<EpoxyError | null> {
      let refused: EpoxyError | null = null;
      void admission
        .run(() => new Promise<void>((resolve) => done.push(resolve)), { cost, commands })
        .catch((error: EpoxyError) => {
          refused = error;
        });
      await new Promise((resolve) => setImmediate(resolve));
      return refused;
    },
    async respond(count: number): Promise<void> {
      for (const end of done.splice(0, count)) end();
      await new Promise((resolve) => setImmediate(resolve));
    },
  };
}

/** 100 requests have been in flight for 3 s, and fifty completed in the last second. */
async function loaded(busyShare: number) {
  const server = busyServer(busyShare);
  for (let i = 0; i < 150; i++) assert.equal(await server.begin(), null, "a burst is taken in");
  server.advance(2_000);
  for (let i = 0; i < 10; i++) {
    server.advance(100);
    await server.respond(5);
  }
  return server;
}

describe("a server whose next request will wait for 2 s", () => {
  test("refuses more while it is busy, and says when to retry", async () => {
    const refused = await (await loaded(1)).begin();
    assert.ok(refused instanceof EpoxyError);
    assert.equal(refused.code, "overloaded");
    assert.deepEqual(refused.details, { retryAfterSeconds: 2 });
  });

  test("admits them if something other than load makes them wait", async () => {
    assert.equal(await (await loaded(0.5)).begin(), null);
  });

  test("still serves local requests", async () => {
    assert.equal(await (await loaded(1)).begin("cheap"), null);
  });

  test("admits requests again once few are in flight", async () => {
    const server = await loaded(1);
    await server.respond(60);
    assert.equal(await server.begin(), null);
  });

  test("does not count local requests", async () => {
    const server = busyServer(1);
    await server.begin();
    for (let i = 0; i < 200; i++) assert.equal(await server.begin("cheap"), null);
    server.advance(500);
    await server.respond(1);
    server.advance(500);
    assert.equal(await server.begin(), null);
  });

  test("counts the commands of its requests", async () => {
    const server = busyServer(1);
    for (let i = 0; i < 10; i++) assert.equal(await server.begin("shared", 16), null);
    server.advance(500);
    await server.respond(3);
    server.advance(500);
    assert.equal((await server.begin())?.code, "overloaded", "112 wait, and 48 completed");
  });

  test("does not estimate throughput from a second without responses", async () => {
    const server = await loaded(1);
    server.advance(1_000);
    assert.equal(await server.begin(), null);
  });
});

test("the first responses after a pause are not taken for those of a whole second", async () => {
  const server = busyServer(1);
  for (let i = 0; i < 500; i++) await server.begin();
  server.advance(1_200);
  for (let i = 0; i < 5; i++) {
    await server.respond(50);
    assert.equal(await server.begin(), null);
    server.advance(100);
  }
});

test("at twice the throughput, a request waits little more than the longest wait", async () => {
  const server = busyServer(1);
  let refused = 0;
  for (let i = 0; i < 100; i++) {
    for (let n = 0; n < 40; n++) if ((await server.begin()) !== null) refused++;
    server.advance(100);
    await server.respond(20);
  }
  const waiting = 4_000 - refused - 2_000;
  assert.ok(
    waiting >= 200 && waiting <= 360,
    `${waiting} wait for a server that completes 200 a second`,
  );
});

describe("a burst at a server that was nearly idle", () => {
  test("is admitted whole", async () => {
    const server = busyServer(1);
    await server.begin();
    server.advance(500);
    await server.respond(1);
    for (let i = 0; i < 500; i++) assert.equal(await server.begin(), null);
  });

  test("is admitted whole while its first requests complete", async () => {
    const server = busyServer(1);
    for (let i = 0; i < 350; i++) {
      assert.equal(await server.begin(), null);
      if (i % 50 === 0) await server.respond(1);
      server.advance(1);
    }
  });
});

test("the requests in flight are bounded, whatever they cost", async () => {
  const server = busyServer(0);
  for (let i = 0; i < 1_000; i++) await server.begin("cheap");
  assert.equal((await server.begin("cheap"))?.code, "overloaded");
});
