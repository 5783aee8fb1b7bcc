/**
 * The bytes of every message and record, as published. UPDATE_VECTORS=1 rewrites the file: for a
 * new kind only.
 */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { describe, test } from "node:test";
import { defaultFormats } from "../../protocol/format.ts";
import type { PeerReply, PeerRequest } from "../../protocol/messages.ts";
import { kindLabel } from "../../protocol/state-names.ts";
import type { RecordKind } from "../../protocol/types.ts";
import {
  decodeChange,
  decodeRecord,
  encodeChange,
  encodeRecord,
} from "../../protocol/wire/records.ts";
import {
  decodeReply,
  decodeRequest,
  encodeReply,
  encodeRequest,
} from "../../protocol/wire/versioned.ts";
import {
  changeExample,
  learnerHeader,
  leaseReplies,
  leaseRequest,
  listedRequest,
  purgeReplies,
  purgeRequest,
  recordExamples,
  releaseChange,
  releaseRequest,
  replyExamples,
  replyHeader,
  requestExamples,
  requestHeader,
  withinRequest,
} from "../support/wire-examples.ts";

const file = new URL("../vectors/wire-v1.json", import.meta.url);
const { UPDATE_VECTORS } = process.env as { UPDATE_VECTORS?: string };

type Example = {
  readonly name: string;
  readonly value: unknown;
  readonly encode: () => Uint8Array;
  readonly decode: (bytes: Uint8Array) => unknown;
};

const requestOf = (
  name: string,
  header: typeof requestHeader,
  requests: readonly PeerRequest[],
): Example => ({
  name: `request ${name}`,
  value: { header, requests },
  encode: () => encodeRequest(1, { header, requests }),
  decode: (bytes) => decodeRequest(1, bytes),
});
const replyOf = (name: string, replies: readonly PeerReply[]): Example => ({
  name: `reply ${name}`,
  value: { header: replyHeader, replies },
  encode: () => encodeReply(1, { header: replyHeader, replies }),
  decode: (bytes) => decodeReply(1, bytes, []),
});
const recordsOf = <K extends RecordKind>(kind: K): Example[] =>
  recordExamples[kind].map((value, i) => ({
    name: `record ${kindLabel(kind)} ${i}`,
    value,
    encode: () => encodeRecord(kind, value),
    decode: (bytes) => decodeRecord(kind, bytes, defaultFormats),
  }));

/** Since format 3 of the cluster. */
const previousExample = {
  ...changeExample,
  previous: [
    { value: null, version: 4 },
    { value: Uint8Array.of(0, 255), version: 200 },
  ],
};
const requests: PeerRequest[] = Object.values(requestExamples);
const replies: PeerReply[] = Object.values(replyExamples);
const examples: Example[] = [
  requestOf("of a newcomer, empty", learnerHeader, []),
  ...requests.map((request) => requestOf(request.kind, requestHeader, [request])),
  ...replies.map((reply) => replyOf(reply.kind, [reply])),
  // The kinds of the first release, since a published vector never changes.
  replyOf(
    "of every kind",
    replies.filter(({ kind }) => kind !== "payloadMissing" && kind !== "inspected"),
  ),
  requestOf("with leases", requestHeader, [leaseRequest]),
  replyOf("with leases", leaseReplies),
  requestOf("with lists of versions", requestHeader, [listedRequest]),
  requestOf("with limits of adds", requestHeader, [withinRequest]),
  requestOf("with what is forgotten", requestHeader, [purgeRequest]),
  replyOf("with what is forgotten", purgeReplies),
  requestOf("with releases of leases", requestHeader, [releaseRequest]),
  {
    name: "change with attachments",
    value: releaseChange,
    encode: () => encodeChange(releaseChange),
    decode: decodeChange,
  },
  ...(Object.keys(recordExamples) as RecordKind[]).flatMap((kind) => recordsOf(kind)),
  {
    name: "change",
    value: changeExample,
    encode: () => encodeChange(changeExample),
    decode: decodeChange,
  },
  {
    name: "change with what it replaced",
    value: previousExample,
    encode: () => encodeChange(previousExample),
    decode: decodeChange,
  },
];

if (UPDATE_VECTORS !== undefined) {
  const made = Object.fromEntries(
    examples.map(({ name, encode }) => [name, Buffer.from(encode()).toString("hex")]),
  );
  writeFileSync(file, `${JSON.stringify(made, null, 2)}\n`);
}

describe("golden bytes", () => {
  const vectors = JSON.parse(readFileSync(file, "utf8")) as Record<string, string>;
  for (const { name, value, encode, decode } of examples) {
    test(name, () => {
      assert.equal(Buffer.from(encode()).toString("hex"), vectors[name]);
      assert.deepEqual(decode(Buffer.from(vectors[name] ?? "", "hex")), value);
    });
  }

  test("every vector has its example", () => {
    assert.deepEqual(Object.keys(vectors).sort(), examples.map(({ name }) => name).sort());
  });
});
