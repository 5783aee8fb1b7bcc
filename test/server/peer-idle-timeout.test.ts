/** The timeouts of a page, with the real HTTP client and server on the virtual network. */
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { type TestContext, test } from "node:test";
import { PeerUnreachable } from "../../proposals/ports.ts";
import { encodeReply, LATEST_VERSION } from "../../protocol/wire/versioned.ts";
import { live } from "../../server/access/live.ts";
import { createHttpPeers } from "../../server/peers/client.ts";
import { virtualClock as clock } from "../support/virtual-clock.ts";
import { connectTo, listen } from "../support/virtual-network.ts";
import { noMeter } from "./fake-replica.ts";
import { header, replyEnvelope, secret, two } from "./peer-pair.ts";

const body = encodeReply(
  LATEST_VERSION,
  replyEnvelope([{ kind: "snapshotRecords", writes: [], cursor: "c".repeat(20) }]),
);

/**
 * The source sends one byte a second, and stalls after `bytes`.
 * @returns the outcome and its time in seconds
 */
async function requestPage(t: TestContext, bytes: number, timeoutMs: number) {
  const source = createServer(async (_request, response) => {
    for (let at = 0; at < bytes && !response.destroyed; at++) {
      await clock.sleep(1_000);
      response.write(body.subarray(at, at + 1));
    }
    if (bytes === body.length) response.end();
  });
  const { url } = listen(t, source);
  const connect = ({ host }, done) => queueMicrotask(() => done(null, connectTo(host)));
  const peers = createHttpPeers({
    header,
    clock,
    meter: noMeter,
    secrets: live([secret]),
    wan: null,
    connect,
  });
  t.after(() => peers.close());
  const startMs = clock.monotonicMs();
  const outcome = await peers
    .requestUrl(
      url,
      two,
      { kind: "snapshotPage", cursor: "" },
      { timeoutMs, idleTimeoutMs: 10_000 },
    )
    .then(
      ({ reply }) => reply.kind,
      (error) => (error instanceof PeerUnreachable ? "unreachable" : error),
    );
  return [outcome, Math.round((clock.monotonicMs() - startMs) / 1_000)];
}

test("a page outlasts the idle timeout while its bytes arrive", async (t) => {
  assert.deepEqual(await requestPage(t, body.length, 180_000), ["snapshotRecords", body.length]);
});

test("a page that stalls or never begins fails after the idle timeout", async (t) => {
  assert.deepEqual(await requestPage(t, 15, 180_000), ["unreachable", 25]);
  assert.deepEqual(await requestPage(t, 0, 180_000), ["unreachable", 10]);
});

test("the total timeout ends a page whose bytes still arrive", async (t) => {
  assert.deepEqual(await requestPage(t, body.length, 20_000), ["unreachable", 20]);
});
