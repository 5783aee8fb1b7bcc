/** The schemas of requests and responses, for the OpenAPI page. Fastify also validates by them where a route has no parser of its own. */
import { type TSchema, Type } from "typebox";
import { defaultLimits, fixedLimits } from "../../protocol/limits.ts";
import { MEMBER_NAME, MEMBER_URL_CHARACTERS_MAX } from "../../protocol/parse-member.ts";
import { MaxAgeMs } from "./max-age.ts";
import { READ_MODES } from "./read-mode.ts";

const closed = { additionalProperties: false } as const;

export const JsonBytes = Type.Union([Type.String(), Type.Object({ base64: Type.String() }, closed)], {
  description: 'A string stands for its UTF-8 bytes; other bytes are {"base64":"…"}.',
});
const JsonValue = Type.Union([Type.String(), Type.Object({ base64: Type.String() }, closed), Type.Null()], {
  description: "null: the key is absent.",
});
export const Version = Type.Integer({ minimum: 0, description: "Counts the executed changes of the key, and never repeats for it." });
export const InstanceName = Type.String({ description: "R.SLOT", pattern: "^[0-9]+\\.[0-9]+$" });

const ExpectedState = Type.Union([JsonValue, Type.Object({ version: Version }, closed)]);
const expectedStates = { minItems: 1, maxItems: fixedLimits.expectValuesMax };
const expectations = {
  expectOneOf: Type.Optional(Type.Array(ExpectedState, expectedStates)),
  expectNoneOf: Type.Optional(Type.Array(ExpectedState, { ...expectedStates, description: "[null]: the key must exist." })),
  expectVersion: Type.Optional(Version),
};
const int64 = [
  Type.Integer({ minimum: Number.MIN_SAFE_INTEGER, maximum: Number.MAX_SAFE_INTEGER }),
  Type.String({ pattern: "^(0|-?[1-9][0-9]{0,18})$" }),
];
const Delta = Type.Union(int64);
const limitsOfAdd = {
  min: Type.Optional(Type.Union(int64, { description: "A negative delta is not added if the sum would be lower." })),
  max: Type.Optional(Type.Union(int64, { description: "A positive delta is not added if the sum would be higher." })),
};
const Lease = Type.String({
  pattern: "^[0-9a-f]{32}$",
  description: "The id of a lease. The key is deleted when the lease expires or is revoked.",
});
const lease = { lease: Type.Optional(Lease) };
const SIMPLE = [
  Type.Object({ kind: Type.Literal("set"), key: JsonBytes, value: JsonValue, ...lease }, closed),
  Type.Object({ kind: Type.Literal("checkAndSet"), key: JsonBytes, ...expectations, newValue: JsonValue, ...lease }, closed),
  Type.Object({ kind: Type.Literal("delete"), key: JsonBytes }, closed),
  Type.Object({ kind: Type.Literal("add"), key: JsonBytes, delta: Delta, ...limitsOfAdd }, closed),
  Type.Object({ kind: Type.Literal("get"), key: JsonBytes }, closed),
] as const;
const Txn = Type.Object(
  {
    kind: Type.Literal("txn"),
    checks: Type.Optional(Type.Array(Type.Object({ key: JsonBytes, ...expectations }, closed))),
    commands: Type.Array(Type.Union([...SIMPLE])),
  },
  closed,
);
export const ProposalBody = Type.Object(
  { commands: Type.Array(Type.Union([...SIMPLE, Txn]), { minItems: 1, maxItems: fixedLimits.commandsMax }) },
  closed,
);

const Result = Type.Object(
  {
    ok: Type.Boolean(),
    version: Type.Optional(Version),
    value: Type.Optional(JsonValue),
    results: Type.Optional(Type.Array(Type.Unknown())),
    error: Type.Optional(Type.String({ description: "expectedValueDoesNotMatch, checkFailed, notACounter or leaseNotFound" })),
    failed: Type.Optional(Type.Integer()),
    current: Type.Optional(JsonValue),
    ...lease,
  },
  { description: "One for each command, in order." },
);
export const ProposalResponse = Type.Object({
  instance: InstanceName,
  path: Type.Union([Type.Literal("fast"), Type.Literal("slow"), Type.Literal("recovered")]),
  results: Type.Array(Result),
});
export const WriteResponse = Type.Object({ version: Version, instance: InstanceName });
export const EntryResponse = Type.Object({ key: JsonBytes, value: JsonValue, version: Version, ...lease });
export const ReadsBody = Type.Object(
  {
    keys: Type.Array(JsonBytes, { minItems: 1, maxItems: fixedLimits.commandsMax }),
    read: Type.Optional(Type.Union(READ_MODES.map((mode) => Type.Literal(mode)))),
    maxAgeMs: Type.Optional(MaxAgeMs),
  },
  closed,
);
const served = {
  read: Type.Optional(
    Type.Union([Type.Literal("local"), Type.Literal("linearizable")], { description: "How a read with `maxAgeMs` was served." }),
  ),
};
export const ReadsResponse = Type.Object({
  ...served,
  entries: Type.Array(EntryResponse, {
    description: "In the order of the requested keys. Each key is read on its own, so two entries may be from different moments.",
  }),
});
const ListedEntry = Type.Object({ ...EntryResponse.properties, value: Type.Optional(JsonValue) });
export const ListResponse = Type.Object({
  ...served,
  entries: Type.Optional(Type.Array(ListedEntry)),
  folders: Type.Optional(Type.Array(JsonBytes, { description: "Each ends with the delimiter. As a prefix, it lists the next level." })),
  count: Type.Optional(Type.Integer()),
  cursor: Type.Union([Type.String(), Type.Null()], { description: "Of the next page; null at the end of the list." }),
});
export const DeletedResponse = Type.Object({ deleted: Type.Integer(), cursor: Type.Union([Type.String(), Type.Null()]) });
const Ttl = Type.Integer({
  minimum: defaultLimits.leaseTtlMsMin,
  maximum: defaultLimits.leaseTtlMsMax,
  description: "How long the lease lasts without a renewal.",
});
export const GrantBody = Type.Object({ ttlMs: Ttl }, closed);
export const GrantResponse = Type.Object({
  id: Lease,
  ttlMs: Ttl,
  tokenBase: Type.Integer({ description: "A key with this lease has the fencing token tokenBase + version." }),
});
export const RenewResponse = Type.Object({ ttlMs: Ttl });
export const RevokeResponse = Type.Object({
  ended: Type.Boolean({ description: "false: the lease had already expired or been revoked." }),
});
const Cursor = Type.Union([Type.String(), Type.Null()]);
const leaseView = { id: Lease, ttlMs: Ttl, leftMs: Type.Integer({ description: "About how long it lasts if nobody renews it." }) };
export const LeaseResponse = Type.Object({ ...leaseView, keys: Type.Array(JsonBytes), cursor: Cursor });
export const LeasesResponse = Type.Object({ leases: Type.Array(Type.Object(leaseView)), cursor: Cursor });
export const PageQuery = Type.Object({
  limit: Type.Optional(Type.Integer({ minimum: 1, default: 100 })),
  cursor: Type.Optional(Type.String()),
});
export const ErrorResponse = Type.Object(
  { error: Type.Object({ code: Type.String(), message: Type.String() }, { additionalProperties: true }) },
  { additionalProperties: true },
);
export const UpgradedResponse = Type.Object({
  format: Type.Integer({ description: "The format that the cluster has now." }),
  epoch: Type.Integer(),
});
export const AcceptedResponse = Type.Object({ generation: Type.Integer(), id: Type.Optional(Type.Integer()) });

const Method = Type.Union(["GET", "PUT", "DELETE", "POST"].map((method) => Type.Literal(method)));
export const MultiplexedBody = Type.Object(
  {
    requests: Type.Array(
      Type.Object(
        {
          method: Method,
          path: Type.String({ description: "`/v1/kv/KEY`, `/v1/proposals` or `/v1/reads`, as for a request that is sent alone." }),
          headers: Type.Optional(Type.Record(Type.String(), Type.String(), { description: "Those of the request itself." })),
          body: Type.Optional(
            Type.Unknown({ description: "The JSON of a `POST`; for a `PUT` the value, in the same form as in other JSON." }),
          ),
        },
        closed,
      ),
      { minItems: 1, maxItems: fixedLimits.multiplexedMax },
    ),
  },
  closed,
);
export const MultiplexedResponse = Type.Object({
  request: Type.Integer({ minimum: 0, description: "The place of the request in the list." }),
  status: Type.Optional(Type.Integer()),
  retryAfter: Type.Optional(Type.Integer({ description: "As the header Retry-After: seconds." })),
  body: Type.Optional(Type.Unknown({ description: "The JSON of the response." })),
  alone: Type.Optional(Type.Literal(true)),
});

/** These schemas document the headers that http/request-headers.ts reads. All are text, since Fastify checks them with some bodies. */
const cluster = {
  "Epoxy-Cluster": Type.Optional(
    Type.String({
      description: "The id of the cluster that the request is for, from an earlier response. Another cluster refuses the request.",
    }),
  ),
};
const timeout = {
  "Epoxy-Timeout-Ms": Type.Optional(
    Type.String({ description: `Milliseconds to wait, 1 to ${fixedLimits.timeoutMaxMs}; ${fixedLimits.timeoutDefaultMs} unless given.` }),
  ),
  ...cluster,
};
const proposal = {
  ...timeout,
  "Idempotency-Key": Type.Optional(
    Type.String({
      maxLength: fixedLimits.idempotencyKeyBytesMax,
      description: `A retry within ${fixedLimits.idempotencyHours} hours, at any datacenter, gets the response of the first request.`,
    }),
  ),
};
export const MultiplexedHeaders = Type.Object(cluster);
export const TimeoutHeaders = Type.Object(timeout);
export const ProposalHeaders = Type.Object(proposal);
export const ReadHeaders = Type.Object({
  ...timeout,
  "If-None-Match": Type.Optional(Type.String({ description: "304 without a body if the key still has one of these versions." })),
});
export const WriteHeaders = Type.Object({
  ...proposal,
  "If-Match": Type.Optional(
    Type.String({ description: 'Only if the key has one of these versions: "VERSION", in quotes, as ETag has it. *: only if it exists.' }),
  ),
  "If-None-Match": Type.Optional(Type.String({ description: "*: only if the key is absent. Versions: only if it has none of them." })),
});
export const PutHeaders = Type.Object({
  ...WriteHeaders.properties,
  "Epoxy-Lease": Type.Optional(Type.String({ description: "The id of a lease. The key is deleted when the lease expires or is revoked." })),
});
/** The routes take any content type. The page at /docs can send these two. */
export const ValueBody = {
  content: { "text/plain": { schema: { type: "string" } }, "application/octet-stream": { schema: { type: "string", format: "binary" } } },
};

const Url = Type.String({ minLength: 1, maxLength: MEMBER_URL_CHARACTERS_MAX, pattern: "^https?://" });
const Name = Type.String({ pattern: MEMBER_NAME.source });
const newMember = { name: Name, peerUrl: Url, apiUrl: Url };
export const AddReplicaBody = Type.Object({ ...newMember, voter: Type.Optional(Type.Boolean()) }, closed);
export const ReplaceReplicaBody = Type.Object(newMember, closed);
export const InitBody = Type.Object(
  {
    datacenters: Type.Array(Type.Object({ name: newMember.name, peerUrl: Url }, closed)),
    single: Type.Optional(Type.Boolean({ description: "Allows a cluster of one datacenter." })),
  },
  closed,
);
export const InitResponse = Type.Object({
  clusterId: Type.String(),
  created: Type.Boolean({ description: "Whether this request formed the cluster. If not, it changed nothing." }),
  restoredFrom: Type.Optional(Type.String({ description: "The datacenter whose restored backup the cluster began with." })),
  forming: Type.Boolean({ description: "Whether the cluster still waits for its founding members to vote, and so serves no client." }),
  outside: Type.Array(Type.String(), { description: "For each listed datacenter that will not join by itself, why." }),
  waitingFor: Type.Array(Type.String(), { description: "For each other listed datacenter that does not serve, why." }),
});
export const RejoinBody = Type.Object({ name: newMember.name }, closed);
export const RejoinResponse = Type.Object({
  status: Type.Union([Type.Literal("started"), Type.Literal("inProgress"), Type.Literal("notNeeded")]),
  generation: Type.Integer({ description: "0 unless this request started the change." }),
  replaces: Type.Optional(Type.Integer({ description: "The id that the datacenter had with its lost data." })),
  tookOver: Type.Boolean({ description: "Whether the coordinator has moved to the datacenter that received the request." }),
});
export const UpdateReplicaBody = Type.Object({ peerUrl: Type.Optional(Url), apiUrl: Type.Optional(Url) }, { ...closed, minProperties: 1 });
export const SetReplicasBody = Type.Object(
  {
    replicas: Type.Array(
      Type.Object(
        {
          id: Type.Optional(Type.Integer({ minimum: 1 })),
          ...newMember,
          voter: Type.Optional(Type.Boolean()),
          status: Type.Optional(
            Type.Union([Type.Literal("active"), Type.Literal("learning"), Type.Literal("joining")], {
              description:
                "As in the response of `/v1/cluster`, so that its list can be sent back. A datacenter that does not vote yet must have its id; it goes on joining.",
            }),
          ),
        },
        closed,
      ),
      { minItems: 1, maxItems: fixedLimits.membersMax },
    ),
    expectedGeneration: Type.Optional(Type.Integer({ minimum: 0 })),
  },
  closed,
);
export const CancelBody = Type.Object({ generation: Type.Optional(Type.Integer({ minimum: 0 })) }, closed);

/** The responses of a route: `ok`, and the errors that any route may return. */
export function responses(ok: Readonly<Record<number, TSchema>>): Record<string, TSchema> {
  return { ...ok, "4xx": ErrorResponse, "5xx": ErrorResponse };
}
