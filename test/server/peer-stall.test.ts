/** Retries to a stalled peer, with the real HTTP client and server on the virtual network. */
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import { decodeRequest, encodeReply, LATEST_VERSION } from "../../protocol/wire/versioned.ts";
import { live } from "../../server/access/live.ts";
import { createHttpPeers } from "../../server/peers/client.ts";
import { virtualClock as clock } from "../support/virtual-clock.ts";
import { connectTo, listen } from "../support/virtual-network.ts";
import { noMeter } from "./fake-replica.ts";
import { header, replyEnvelope, respond, secret, small, two } from "./peer-pair.ts";

const ACCEPT_EVERY_MS = 100;
const zeros = "0".repeat(32);
const frontiers = { executed: [], advertisedFloor: [] };
const heartbeat = {
  kind: "sync",
  ...frontiers,
  wallMs: 1,
  seenCounter: 0,
  seenIncarnation: zeros,
  chainEpoch: 1,
  digest: zeros,
};

test("a paused peer that accepts ten connections a second is reached again under 20 requests a second", async (t) => {
  const accepted = new WeakMap();
  let acceptsAtMs = clock.monotonicMs() + 5_000;
  const server = createServer(async (request, response) => {
    const { requests } = decodeRequest(LATEST_VERSION, await buffer(request));
    await accepted.get(request.socket);
    response.end(encodeReply(LATEST_VERSION, replyEnvelope(requests.map(respond))));
  });
  server.on("upgrade", (_request, socket) => socket.destroy());
  server.on("connection", (socket) => {
    acceptsAtMs = Math.max(acceptsAtMs, clock.monotonicMs()) + ACCEPT_EVERY_MS;
    accepted.set(socket, clock.sleep(acceptsAtMs - clock.monotonicMs()));
  });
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
  peers.setAddresses(new Map([[two, listen(t, server).url]]));

  async function latencyMs(request) {
    const startMs = clock.monotonicMs();
    await peers.request(two, request, { timeoutMs: 2_000 }).catch(() => {});
    return clock.monotonicMs() - startMs;
  }
  const latencies = [];
  for (let ms = 0; ms < 25_000; ms += 50) {
    latencies.push(latencyMs(ms % 2_500 === 0 ? heartbeat : small));
    await clock.sleep(50);
  }
  assert.equal(Math.round(await latencies[0]), 2_000);
  const worstMs = Math.max(...(await Promise.all(latencies.slice(-40))));
  assert.ok(worstMs <= 2 * ACCEPT_EVERY_MS, `a request in the last two seconds took ${worstMs} ms`);
});
