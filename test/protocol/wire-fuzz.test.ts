/**
 * Fuzzed bytes: each input decodes to something that encodes again, or is a MalformedError. SEED=n
 * replays.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { MalformedError } from "../../protocol/errors.ts";
import { defaultFormats } from "../../protocol/format.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { isQuery } from "../../protocol/messages.ts";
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
  SUPPORTED_VERSIONS,
} from "../../protocol/wire/versioned.ts";
import { anyReplyEnvelope, anyRequestEnvelope } from "../support/arbitraries.ts";
import { fc } from "../support/fast-check.ts";
import { mutate, randomOf } from "../support/mutations.ts";
import { seed } from "../support/seed.ts";
import {
  changeExample,
  learnerHeader,
  recordExamples,
  replyExamples,
  replyHeader,
  requestExamples,
  requestHeader,
  v2ReplyExamples,
} from "../support/wire-examples.ts";

/** test/more-cases.slow.test.ts runs more. */
const mutations = Number(process.env.MUTATIONS ?? 10_000);

/** `again` decodes and encodes: the same bytes come out, where the encoding is canonical. */
type Target = {
  readonly bytes: Uint8Array;
  readonly again: (bytes: Uint8Array) => Uint8Array;
  readonly canonical: boolean;
};

function messageTargets(version: number): Target[] {
  // A clone is really encoded again. The decoded payload itself would be copied from the encoding
  // cache.
  const requestAgain = (bytes: Uint8Array) =>
    encodeRequest(version, structuredClone(decodeRequest(version, bytes)));
  const replyAgain = (bytes: Uint8Array) =>
    encodeReply(version, structuredClone(decodeReply(version, bytes, [])));
  const requests = Object.values(requestExamples);
  const replies = Object.values({ ...replyExamples, ...(version > 1 && v2ReplyExamples) });
  return [
    ...[
      ...requests.map((request) => ({ header: requestHeader, requests: [request] })),
      { header: learnerHeader, requests },
      ...fc.sample(anyRequestEnvelope, { seed, numRuns: 200 }),
    ].map(({ header, requests }) => ({
      bytes: encodeRequest(version, {
        header,
        requests: requests.filter((request) => version > 1 || !isQuery(request)),
      }),
      again: requestAgain,
      canonical: true,
    })),
    ...[
      ...replies.map((reply) => ({ header: replyHeader, replies: [reply] })),
      ...fc.sample(anyReplyEnvelope, { seed, numRuns: 200 }),
    ].map((envelope) => ({
      bytes: encodeReply(version, envelope),
      again: replyAgain,
      canonical: true,
    })),
  ];
}

function recordTargets<K extends RecordKind>(kind: K): Target[] {
  const again = (bytes: Uint8Array) =>
    encodeRecord(kind, structuredClone(decodeRecord(kind, bytes, defaultFormats)));
  // A payload or dependencies equal to the owner's may have been written twice.
  return recordExamples[kind].map((record) => ({
    bytes: encodeRecord(kind, record),
    again,
    canonical: kind !== "instance",
  }));
}

const targets: Target[] = [
  ...SUPPORTED_VERSIONS.flatMap(messageTargets),
  ...recordExamples.reports.map(({ members }) => ({
    bytes: encodeReply(1, { header: replyHeader, replies: [{ kind: "reportsOk", members }] }),
    again: (bytes) => encodeReply(1, decodeReply(1, bytes, [requestExamples.reports])),
    // Its decoder skips what is not base64.
    canonical: false,
  })),
  ...(Object.keys(recordExamples) as RecordKind[]).flatMap((kind) => recordTargets(kind)),
  {
    bytes: encodeChange(changeExample),
    again: (bytes) => encodeChange(decodeChange(bytes)),
    canonical: true,
  },
];

test(`${mutations} mutated messages and records decode or throw MalformedError: SEED=${seed}`, () => {
  const random = randomOf(seed);
  let decoded = 0;
  for (let i = 0; i < mutations; i++) {
    const target = targets[random(targets.length)] as Target;
    const bytes = mutate(target.bytes, random);
    let again: Uint8Array;
    try {
      again = target.again(bytes);
    } catch (error) {
      if (error instanceof MalformedError) continue;
      throw new Error(`SEED=${seed}: ${Buffer.from(bytes).toString("hex")}`, { cause: error });
    }
    decoded++;
    if (target.canonical)
      assert.equal(
        Buffer.compare(again, bytes),
        0,
        `SEED=${seed}: ${Buffer.from(bytes).toString("hex")}`,
      );
  }
  assert.ok(
    decoded > mutations / 100 && decoded < mutations,
    `${decoded} of ${mutations} decoded: the mutations are too strong or too weak`,
  );
});

/** The largest body there is: a head, then one element over and over. */
function bombOf(head: string, element: string): Uint8Array {
  const start = Buffer.from(head, "hex");
  return Buffer.concat([
    start,
    Buffer.alloc(fixedLimits.peerMessageBytesMax - start.length, Buffer.from(element, "hex")),
  ]);
}

function uint(value: number): string {
  let text = "";
  let rest = value;
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80))
    text += (0x80 | (rest % 0x80)).toString(16).padStart(2, "0");
  return text + rest.toString(16).padStart(2, "0");
}

describe("messages with huge lengths take little time and memory", () => {
  const header = "000000000000";
  /** Up to the payload's entries. */
  const preAccept = `${header}010001010100`;
  const bombs: { readonly name: string; readonly bytes: Uint8Array }[] = [
    { name: "2^40 requests", bytes: bombOf(header + uint(2 ** 40), "0a") },
    {
      name: "the maximum number of requests",
      bytes: bombOf(header + uint(fixedLimits.peerRequestsMax), "0a"),
    },
    { name: "2^32 entries", bytes: bombOf(preAccept + uint(2 ** 32), "0000") },
    {
      name: "more entries than elements",
      bytes: bombOf(preAccept + uint(fixedLimits.messageElementsMax), "0000"),
    },
    {
      name: "as many entries as elements",
      bytes: bombOf(preAccept + uint(fixedLimits.messageElementsMax - 1), "0000"),
    },
    {
      name: "entries with the maximum number of commands",
      bytes: bombOf(preAccept + uint(2043), `${uint(512)}${"0400".repeat(512)}00`),
    },
    {
      name: "a value of 2^31 bytes",
      bytes: bombOf(`${preAccept}0101000001${uint(2 ** 31)}`, "00"),
    },
    { name: "a key of 8 MiB", bytes: bombOf(`${header}0109${uint(8_000_000)}`, "61") },
    {
      name: "four million explicit dependencies",
      bytes: bombOf(`${header}01020101010000${uint(4_000_000)}`, "0101"),
    },
    { name: "footprints", bytes: bombOf(`${header}010601${uint(1_000_000)}`, "016b") },
    {
      name: "a download of a million ranges",
      bytes: bombOf(`${header}0108${uint(1_000_000)}`, "010101"),
    },
    { name: "a million founders", bytes: bombOf(`${header}011d00${uint(1_000_000)}`, "0000") },
    { name: "varints that do not end", bytes: bombOf(header, "ff") },
  ];
  for (const { name, bytes } of bombs) {
    test(name, () => {
      const before = process.memoryUsage().rss;
      for (const version of SUPPORTED_VERSIONS) {
        assert.throws(() => decodeRequest(version, bytes), MalformedError);
        assert.throws(() => decodeReply(version, bytes, []), MalformedError);
      }
      assert.ok(process.memoryUsage().rss - before < 200 * 1024 * 1024);
    });
  }
});
