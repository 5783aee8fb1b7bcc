/**
 * The peer port of a build with two wire versions: each response has the version of its request.
 */
import assert from "node:assert/strict";
import { register } from "node:module";
import { test } from "node:test";
import type { ReplyEnvelope, RequestEnvelope } from "../../protocol/messages.ts";
import type { Epoch, Key, ReplicaId } from "../../protocol/types.ts";

// From here on protocol/wire/versioned.ts is that of a newer build, so what uses it is loaded after
// this.
register("../support/builds/newer-loader.mjs", import.meta.url);
const { decodeReply, encodeRequest, LATEST_VERSION } = await import(
  "../../protocol/wire/versioned.ts"
);
const { buildPeerApp } = await import("../../server/peers/port.ts");
const { fakePeerDeps } = await import("./fake-replica.ts");

const incarnation = "00000000000000000000000000000002";
const query: RequestEnvelope = {
  header: {
    clusterId: incarnation,
    from: 1 as ReplicaId,
    to: 2 as ReplicaId,
    incarnation,
    epoch: 1 as Epoch,
    counter: 5,
  },
  requests: [{ kind: "kvGet", key: "k" as Key }],
};
const result: ReplyEnvelope = {
  header: { from: 2 as ReplicaId, incarnation, epoch: 1 as Epoch, status: "active", counter: 9 },
  replies: [{ kind: "kvValue", value: null, version: 7 }],
};

test("the newer build is in place", () => assert.equal(LATEST_VERSION, 2));

for (const version of [1, 2]) {
  test(`version ${version} gets a response in version ${version}`, async (t) => {
    const app = buildPeerApp(fakePeerDeps(async () => result));
    t.after(() => app.close());
    const response = await app.inject({
      method: "POST",
      url: `/v${version}/epoxy/message`,
      headers: { "content-type": "application/octet-stream" },
      payload: Buffer.from(encodeRequest(version, query)),
    });
    assert.equal(response.statusCode, 200);
    assert.deepEqual(decodeReply(version, response.rawPayload, []).replies, result.replies);
    // A request in an older version learns that there is a newer one.
    assert.equal(response.headers["epoxy-versions"], version < 2 ? "1,2" : undefined);
  });
}
