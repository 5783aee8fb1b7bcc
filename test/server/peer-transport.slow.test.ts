/**
 * The metrics and the log show whether messages to a peer use the stream, through nginx as
 * docs/operating/proxies.md configures it and without that.
 */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { createMetrics } from "../../server/telemetry/metrics.ts";
import { blocksOf } from "../support/doc-blocks.ts";
import { freePort } from "../support/ports.ts";
import { noNginx, startNginx } from "../support/proxies.ts";
import { steadyClock } from "../support/steady-clock.ts";
import { until } from "../support/steady-cluster.ts";
import { pair, postsDuring, small, two, untilStreamed } from "./peer-pair.ts";

/** A peer that is reached at `port`, where nothing listens yet. */
async function observed(t: TestContext) {
  const { meter, registry } = createMetrics(() => null);
  const warnings: string[] = [];
  const log = {
    debug() {},
    info() {},
    warn: (_: object, text: string) => void warnings.push(text),
    error() {},
  };
  let aheadMs = 0;
  const both = await pair(t, {
    peers: {
      meter,
      log,
      clock: { ...steadyClock, monotonicMs: () => steadyClock.monotonicMs() + aheadMs },
    },
  });
  const port = await freePort();
  both.peers.setAddresses(new Map([[two, `http://127.0.0.1:${port}`]]));
  return {
    warnings,
    /** Skips the backoff between two attempts to open a stream. */
    send() {
      aheadMs += 31_000;
      return both.peers.request(two, small, { timeoutMs: 30_000 });
    },
    has: async (via: string) =>
      (await registry.metrics()).includes(`epoxy_peer_transport_total{peer="2",via="${via}"}`),
    startProxy: (location: string) =>
      startNginx(
        t,
        port,
        `server { listen 127.0.0.1:${port}; ${location.replaceAll("127.0.0.1:7111", `127.0.0.1:${both.port}`)} }`,
      ),
  };
}

test("a proxy that drops the upgrade: messages are counted as posted, and one warning names the protocol", {
  skip: noNginx,
}, async (t) => {
  const { warnings, send, has, startProxy } = await observed(t);
  await startProxy("location / { proxy_pass http://127.0.0.1:7111; }");
  await until("it warns", () => send().then(() => warnings.length > 0));
  for (let i = 0; i < 10; i++) await send();
  assert.equal(warnings.length, 1);
  assert.match(warnings.join(), /no stream can be opened to replica 2 .* epoxy-frames-1/);
  assert.deepEqual([await has("post"), await has("stream")], [true, false]);
});

test("the documented nginx lines pass the stream, and a peer that was down causes no warning", {
  skip: noNginx,
}, async (t) => {
  const { warnings, send, has, startProxy } = await observed(t);
  for (let i = 0; i < 10; i++) await assert.rejects(send());
  const block = blocksOf("docs/operating/proxies.md").find(
    ({ language, text }) => language === "nginx" && text.includes(":7111"),
  );
  assert.ok(block !== undefined, "the manual has nginx lines for the peer port");
  await startProxy(block.text);
  await until("a message uses the stream", () => send().then(() => has("stream")));
  assert.deepEqual(warnings, []);
});

for (const passesOn of [false, true]) {
  test(`nginx ${passesOn ? "with" : "without"} settings for upgrades`, {
    skip: noNginx,
  }, async (t) => {
    const both = await pair(t);
    const port = await freePort();
    const upgrades =
      "proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $http_connection;";
    await startNginx(
      t,
      port,
      `server { listen 127.0.0.1:${port}; location / { proxy_pass http://127.0.0.1:${both.port}; ${passesOn ? upgrades : ""} } }`,
    );
    both.peers.setAddresses(new Map([[two, `http://127.0.0.1:${port}`]]));
    if (passesOn) return untilStreamed(both);
    for (let i = 0; i < 3; i++)
      assert.ok(
        (await postsDuring(both, () => both.peers.request(two, small, { timeoutMs: 30_000 }))) >= 1,
      );
  });
}
