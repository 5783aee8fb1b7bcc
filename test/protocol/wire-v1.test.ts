/** What version 1 has in place of the tags and codes of version 2, as 0.7.0 sends it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MalformedError } from "../../protocol/errors.ts";
import {
  decodeReply,
  decodeRequest,
  encodeReply,
  encodeRequest,
} from "../../protocol/wire/versioned.ts";
import {
  replyHeader,
  requestExamples,
  requestHeader,
  v2ReplyExamples,
} from "../support/wire-examples.ts";

const digest = "0123456789abcdef".repeat(2);
const page = (position) => ({ kind: "snapshotChangesOk", changes: [], position, executed: null });
const changes = { kind: "snapshotChanges", after: "0-11" };
const members = [{ replica: 3, epoch: 2, floor: [[1, 7]], capacityBytes: 1_000_000 }];
const requestBytes = (request) => encodeRequest(1, { header: requestHeader, requests: [request] });
const replyBytes = (reply) => encodeReply(1, { header: replyHeader, replies: [reply] });

for (const [request, after, reply, position] of [
  [{ kind: "reports" }, "member reports", { kind: "reportsOk", members }, "AQEDAgEBB8CEPQ=="],
  [{ kind: "storeFull" }, "is the store full", { kind: "storeFullOk", isFull: true }, "true"],
  [{ kind: "storeFull" }, "is the store full", { kind: "storeFullOk", isFull: false }, "false"],
  [{ kind: "endDigest", epoch: 3 }, "end of epoch 3", { kind: "endDigestOk", digest }, digest],
  [changes, "0-11", { ...page("0-12"), summary: { digest, records: 34 } }, `0-12 ${digest} 34`],
  [changes, "0-11", { ...page("0-12"), summary: { digest, records: null } }, `0-12 ${digest} -`],
])
  test(`${request.kind} travels as "${after}", and its reply as "${position}"`, () => {
    assert.deepEqual(requestBytes(request), requestBytes({ ...changes, after }));
    assert.deepEqual(decodeRequest(1, requestBytes(request)).requests, [request]);
    assert.deepEqual(replyBytes(reply), replyBytes(page(position)));
    assert.deepEqual(decodeReply(1, replyBytes(reply), [request]).replies, [reply]);
  });

test("a position that only resembles one of these texts stays a position", () => {
  for (const after of [
    "",
    "end of epoch 0",
    "end of epoch 1x",
    "end of epoch",
    "member reports ",
  ]) {
    const request = { ...changes, after };
    assert.deepEqual(decodeRequest(1, requestBytes(request)).requests, [request]);
  }
  for (const text of ["", "0-12", "0-12 x 34", `0-12 ${digest} -1`, `0-12 ${digest}`])
    assert.deepEqual(decodeReply(1, replyBytes(page(text)), [changes]).replies, [page(text)]);
});

test("a reply without reports is malformed", () => {
  assert.throws(
    () => decodeReply(1, replyBytes(page("0-12")), [{ kind: "reports" }]),
    MalformedError,
  );
});

test("a ReadIndex without keys is the barrier of a list", () => {
  const bytes = requestBytes({ kind: "readIndex", epoch: 3, footprints: [] });
  assert.deepEqual(decodeRequest(1, bytes).requests, [{ kind: "readIndexAll", epoch: 3 }]);
});

for (const [code, general, message] of [
  ["peerWithoutTemporal", "notReady", "Temporal at 127.0.0.1:7233 does not respond"],
  [
    "storeNotEmpty",
    "badRequest",
    "this Redis holds replica 3 of cluster c: a joining replica needs an empty one",
  ],
])
  test(`${code} travels with the code ${general}`, () => {
    const refusal = { kind: "refused", code, message };
    const bytes = replyBytes(refusal);
    assert.deepEqual(decodeReply(2, bytes, []).replies, [{ ...refusal, code: general }]);
    assert.deepEqual(decodeReply(1, bytes, [requestExamples.beginLearning]).replies, [refusal]);
  });

test("the tags of version 2 are malformed", () => {
  for (const kind of ["readIndexAll", "reports", "inspect", "candidate", "ownView"]) {
    const bytes = encodeRequest(2, { header: requestHeader, requests: [requestExamples[kind]] });
    assert.throws(() => decodeRequest(1, bytes), MalformedError, kind);
  }
  for (const [name, reply] of Object.entries(v2ReplyExamples)) {
    const bytes = encodeReply(2, { header: replyHeader, replies: [reply] });
    assert.throws(() => decodeReply(1, bytes, []), MalformedError, name);
  }
});
