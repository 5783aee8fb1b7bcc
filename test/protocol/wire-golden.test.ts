/**
 * The bytes of every message and record, as published. UPDATE_VECTORS=1 rewrites the files: for a
 * new kind only.
 */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { describe, test } from "node:test";
import { defaultFormats } from "../../protocol/format.ts";
import { isQuery, type PeerReply, type PeerRequest } from "../../protocol/messages.ts";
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
  v2ReplyExamples,
  withinRequest,
} from "../support/wire-examples.ts";

const { UPDATE_VECTORS } = process.env as { UPDATE_VECTORS?: string };

type Example = {
  readonly name: string;
  readonly value: unknown;
  readonly encode: () => Uint8Array;
  readonly decode: (bytes: Uint8Array) => unknown;
};

const requestOf = (
  version: number,
  name: string,
  header: typeof requestHeader,
  requests: readonly PeerRequest[],
): Example => ({
  name: `request ${name}`,
  value: { header, requests },
  encode: () => encodeRequest(version, { header, requests }),
  decode: (bytes) => decodeRequest(version, bytes),
});
const replyOf = (version: number, name: string, replies: readonly PeerReply[]): Example => ({
  name: `reply ${name}`,
  value: { header: replyHeader, replies },
  encode: () => encodeReply(version, { header: replyHeader, replies }),
  decode: (bytes) => decodeReply(version, bytes, []),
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
const messagesOf = (version: number): Example[] => [
  requestOf(version, "of a newcomer, empty", learnerHeader, []),
  ...requests
    .filter((request) => version > 1 || !isQuery(request))
    .map((request) => requestOf(version, request.kind, requestHeader, [request])),
  ...replies.map((reply) => replyOf(version, reply.kind, [reply])),
  // The kinds of the first release, since a published vector never changes.
  replyOf(
    version,
    "of every kind",
    replies.filter(({ kind }) => kind !== "payloadMissing" && kind !== "inspected"),
  ),
  requestOf(version, "with leases", requestHeader, [leaseRequest]),
  replyOf(version, "with leases", leaseReplies),
  requestOf(version, "with lists of versions", requestHeader, [listedRequest]),
  requestOf(version, "with limits of adds", requestHeader, [withinRequest]),
  requestOf(version, "with what is forgotten", requestHeader, [purgeRequest]),
  replyOf(version, "with what is forgotten", purgeReplies),
  requestOf(version, "with releases of leases", requestHeader, [releaseRequest]),
];
const stored: Example[] = [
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

const files = {
  "wire-v1.json": [...messagesOf(1), ...stored],
  "wire-v2.json": [
    ...messagesOf(2),
    ...Object.entries(v2ReplyExamples).map(([name, reply]) => replyOf(2, name, [reply])),
  ],
};

for (const [fileName, examples] of Object.entries(files)) {
  const file = new URL(`../vectors/${fileName}`, import.meta.url);
  if (UPDATE_VECTORS !== undefined) {
    const made = Object.fromEntries(
      examples.map(({ name, encode }) => [name, Buffer.from(encode()).toString("hex")]),
    );
    writeFileSync(file, `${JSON.stringify(made, null, 2)}\n`);
  }

  describe(`golden bytes of ${fileName}`, () => {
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
}
