import assert from "node:assert/strict";
import { test } from "node:test";
import { encodeRequest, LATEST_VERSION } from "../../protocol/wire/versioned.ts";
import { peerPath } from "../../server/peers/paths.ts";
import { buildPeerApp } from "../../server/peers/port.ts";
import { checkLargeReplies } from "../../server/peers/weights.ts";
import { replyHeader, requestExamples, requestHeader } from "../support/wire-examples.ts";
import { fakePeerDeps } from "./fake-replica.ts";
import { pair, two } from "./peer-pair.ts";

for (const kind of [
  "snapshotPage",
  "snapshotChanges",
  "downloadInstances",
  "recover",
  "kvGet",
] as const) {
  test(`the port takes as many ${kind} requests in a message as a peer sends, and refuses more unhandled`, async (t) => {
    const { peers, envelopes } = await pair(t);
    await Promise.all(
      Array.from({ length: 40 }, () =>
        peers.request(two, requestExamples[kind], { timeoutMs: 30_000 }),
      ),
    );
    const most = Math.max(...envelopes.map(({ requests }) => requests.length));
    let handled = 0;
    const app = buildPeerApp(
      fakePeerDeps(async () => {
        handled++;
        return { header: replyHeader, replies: [] };
      }),
    );
    t.after(() => app.close());
    const requests = Array(most + 1).fill(requestExamples[kind]);
    const payload = Buffer.from(encodeRequest(LATEST_VERSION, { header: requestHeader, requests }));
    const { statusCode, body } = await app.inject({
      method: "POST",
      url: peerPath(LATEST_VERSION),
      payload,
    });
    assert.deepEqual([statusCode, handled], [400, 0]);
    assert.match(body, new RegExp(`at most ${most} ${kind} requests`));
  });
}

test("the other slow requests may be in a message only once", () => {
  for (const kind of ["reports", "storeFull", "endDigest", "inspect"]) {
    const requests = [requestExamples[kind], requestExamples[kind]];
    assert.throws(() => checkLargeReplies(requests), { code: "badRequest" }, kind);
  }
});

test("a Recover shares the message of its relayed PreAccept, within the port's limit", async (t) => {
  const { peers, envelopes } = await pair(t);
  const { preAccept, recover } = requestExamples;
  const requests = Array.from({ length: 12 }, () => [
    { ...preAccept, id: recover.id },
    recover,
  ]).flat();
  await Promise.all(requests.map((request) => peers.request(two, request, { timeoutMs: 30_000 })));
  assert.ok(envelopes.length > 1);
  for (const envelope of envelopes) assert.equal(envelope.requests[0]?.kind, "preAccept");
});
