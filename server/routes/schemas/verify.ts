/** The schemas of the comparison of stored records. */
import { type Static, Type } from "typebox";
import { DIFFERENCE_KINDS } from "../../../protocol/comparison.ts";
import { Cursor, JsonBytes, JsonValue, open, orNull, Version } from "./primitives.ts";

const RecordDifference = open("RecordDifference", {
  replica: Type.Integer({ description: "The id of the datacenter that differs from most others." }),
  problem: Type.String({ description: DIFFERENCE_KINDS.join(", ") }),
  record: Type.String({ description: "key, members, lease, idempotency or bucket" }),
  name: JsonBytes,
});
const VerifiedDatacenter = open("VerifiedDatacenter", {
  id: Type.Integer(),
  name: Type.String(),
  hasLostRecords: Type.Boolean({
    description: "Whether it has proof of a loss, and so serves no clients.",
  }),
  unverified: orNull(Type.String(), { description: "Why this page was not compared there." }),
});

export const VerifyResponse = open("VerifiedPage", {
  differences: Type.Array(RecordDifference),
  datacenters: Type.Array(VerifiedDatacenter),
  omittedLearners: Type.Optional(
    Type.Array(Type.String(), {
      description: "With `voters=true`, the names of the learners that were left out.",
    }),
  ),
  records: Type.Integer({ description: "The number of records in this page." }),
  changing: Type.Integer({
    description: "How many of them were written too often to be compared.",
  }),
  total: orNull(Type.Integer(), {
    description: "About how many records all pages have. Only the first page tells.",
  }),
  cursor: Cursor,
});
export type VerifyResponse = Static<typeof VerifyResponse>;

export const AcceptLossResponse = open("LossAcceptance", {
  status: Type.String({ description: "accepted, notNeeded, or inProgress: repeat the request." }),
  unreachableLearners: Type.Optional(
    Type.Array(Type.String(), {
      description:
        "The learners that this server could not reach when it last accepted a loss. Remove them before clients resume or a voter rejoins.",
    }),
  ),
});
export type AcceptLossResponse = Static<typeof AcceptLossResponse>;

const LostVersion = open(
  "LostVersion",
  {
    key: JsonBytes,
    version: Version,
    value: JsonValue,
    lease: orNull(Type.String()),
    atMs: orNull(Type.Integer(), { description: "When the write was proposed." }),
  },
  {
    description:
      "Version 0 says that the key's tombstone was purged, so its older versions are no loss.",
  },
);

export const LostHistoryResponse = open("LostHistoryPage", {
  versions: Type.Array(LostVersion),
  cursor: Cursor,
});
export type LostHistoryResponse = Static<typeof LostHistoryResponse>;
