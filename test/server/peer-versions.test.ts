/** How two datacenters agree on a version of the peer messages. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { decodeReply, encodeRequest } from "../../protocol/wire/versioned.ts";
import { peerPath } from "../../server/peers/paths.ts";
import { pathProxy } from "../support/path-proxy.ts";
import { steadyClock } from "../support/steady-clock.ts";
import { header, health, pair, replyEnvelope, two } from "./peer-pair.ts";

const options = { timeoutMs: 30_000 };
const [V1, V2] = [peerPath(1), peerPath(2)];

for (const version of [1, 2])
  test(`version ${version} gets a response in version ${version}`, async (t) => {
    // The two versions have other bytes for this reply.
    const replies = [{ kind: "storeFullOk", isFull: true }] as const;
    const requests = [{ kind: "storeFull" }] as const;
    const { app } = await pair(t, { handle: async () => replyEnvelope(replies) });
    const payload = Buffer.from(encodeRequest(version, { header: header(two), requests }));
    const response = await app.inject({ method: "POST", url: peerPath(version), payload });
    assert.deepEqual(decodeReply(version, response.rawPayload, requests).replies, replies);
    // A request in an older version learns that there is a newer one.
    assert.equal(response.headers["epoxy-versions"], version < 2 ? "1,2" : undefined);
  });

describe("behind a proxy that passes on only the path of version 1", () => {
  async function proxied(t, status = 404) {
    const time = { aheadMs: 0 };
    const clock = { ...steadyClock, monotonicMs: () => steadyClock.monotonicMs() + time.aheadMs };
    const warnings = [];
    const log = { warn: ({ path }) => path && warnings.push(path), child: () => log };
    const { peers, url } = await pair(t, { peers: { clock, log } });
    const allowed = [V1];
    const proxy = await pathProxy(t, url, allowed, status);
    peers.setAddresses(new Map([[two, proxy.url]]));
    const send = async () => (await peers.request(two, health, options)).reply.kind;
    return { send, paths: proxy.paths, allowed, time, warnings };
  }

  for (const status of [401, 403, 404, 405])
    test(`a message that gets ${status} is sent again in version 1`, async (t) => {
      assert.equal(await (await proxied(t, status)).send(), "healthOk");
    });

  test("a message that gets 502 is not sent again, since it may have arrived", async (t) => {
    const { send, paths } = await proxied(t, 502);
    await assert.rejects(send(), /HTTP 502/);
    assert.deepEqual(paths, [V2]);
  });

  test("later messages are sent only once", async (t) => {
    const { send, paths } = await proxied(t);
    for (let i = 0; i < 3; i++) await send();
    assert.deepEqual(paths, [V2, V1, V1, V1]);
  });

  test("while it refuses every path, version 2 is kept and nothing is advised", async (t) => {
    const { send, paths, allowed, warnings } = await proxied(t);
    allowed.pop();
    await assert.rejects(send());
    allowed.push(V1, V2);
    await send();
    assert.deepEqual([paths, warnings], [[V2, V1, V2], []]);
  });

  test("the log names the path to pass on", async (t) => {
    const { send, warnings } = await proxied(t);
    await Promise.all([send(), send()]);
    assert.deepEqual(warnings, [V2]);
  });

  test("version 2 is used a minute after the proxy was corrected", async (t) => {
    const { send, paths, allowed, time } = await proxied(t);
    await send();
    allowed.push(V2);
    time.aheadMs = 60_000;
    for (let i = 0; i < 3; i++) await send();
    assert.deepEqual(paths, [V2, V1, V1, V2, V2]);
  });
});
