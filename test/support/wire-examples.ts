/**
 * One message and record of every kind, with every kind of command and result in them. Their bytes
 * are in test/vectors.
 */

import { instanceId } from "../../protocol/ids.ts";
import type {
  PeerReply,
  PeerRequest,
  ReplyHeader,
  RequestHeader,
  SyncState,
} from "../../protocol/messages.ts";
import type {
  Ballot,
  ChainLink,
  Change,
  Command,
  Deps,
  EntryOutcome,
  Epoch,
  Footprint,
  Frontier,
  Idempotency,
  InstanceRecord,
  Key,
  LeaseId,
  Payload,
  Records,
  ReplicaId,
  Slot,
  Write,
} from "../../protocol/types.ts";
import { inspect, inspected } from "./inspect-examples.ts";

const r = (id: number) => id as ReplicaId;
const id = (replica: number, slot: number) => instanceId(r(replica), slot as Slot);
const epoch = 3 as Epoch;
const key = "caf\u00e9\u0000\u00ff" as Key;
const bytes = (...values: number[]) => new Uint8Array(values);
const frontier: Frontier = [
  [r(1), 1000 as Slot],
  [r(2), 1 as Slot],
  [r(8191), (2 ** 40 - 1) as Slot],
];
const deps: Deps = {
  floor: frontier,
  explicit: [id(1, 1001), id(1, 1009), id(2, 300), id(3, 2 ** 40 - 1)],
};
const noDeps: Deps = { floor: [], explicit: [] };
const ballot: Ballot = { epoch, counter: 2 ** 53 - 1, replica: r(2) };
const ownBallot: Ballot = { epoch, counter: 0, replica: r(1) };
const digits16 = "00112233445566778899aabbccddeeff";
const digits32 = digits16.repeat(2);
const idempotency: Idempotency = {
  key: "order-\u00e9-17",
  fingerprint: digits32,
  stampMs: 1_790_000_000_123,
};

const commands: Command[] = [
  { kind: "set", key, value: bytes(0, 1, 255) },
  { kind: "set", key: "" as Key, value: null },
  {
    kind: "checkAndSet",
    key,
    expect: { kind: "oneOf", values: [null, bytes(), bytes(7)] },
    newValue: bytes(9),
  },
  { kind: "checkAndSet", key, expect: { kind: "version", version: 2 ** 53 - 1 }, newValue: null },
  { kind: "delete", key },
  { kind: "add", key, delta: -(2n ** 63n) },
  { kind: "add", key, delta: 2n ** 63n - 1n },
  { kind: "get", key },
  {
    kind: "txn",
    checks: [
      { key, expect: { kind: "version", version: 0 } },
      { key, expect: { kind: "oneOf", values: [bytes(1)] } },
    ],
    commands: [
      { kind: "get", key },
      { kind: "add", key, delta: 0n },
    ],
  },
  { kind: "closeBucket", hour: 497_222, bucket: 255 },
];
const lease = digits16 as LeaseId;
/** Of format 2 of the cluster. */
const leasePayload: Payload = {
  seq: 1,
  entries: [
    {
      commands: [
        { kind: "attach", key, lease, expect: null, value: bytes(1) },
        {
          kind: "txn",
          checks: [],
          commands: [
            { kind: "attach", key, lease, expect: { kind: "version", version: 0 }, value: bytes() },
          ],
        },
        { kind: "grantLease", lease, ttlMs: 15_000 },
        { kind: "renewLease", lease },
        { kind: "endLease", lease, renewals: 7 },
        { kind: "endLease", lease, renewals: null },
        { kind: "deleteLeased", key, lease },
      ],
      idempotency: null,
    },
  ],
};
/** Of format 3 of the cluster. */
const listedPayload: Payload = {
  seq: 1,
  entries: [
    {
      commands: [
        {
          kind: "checkAndSet",
          key,
          expect: { kind: "listed", isListed: false, values: [null], versions: [] },
          newValue: bytes(1),
        },
        {
          kind: "checkAndSet",
          key,
          expect: { kind: "listed", isListed: true, values: [bytes(7)], versions: [3, 300] },
          newValue: null,
        },
      ],
      idempotency: null,
    },
  ],
};
const withinPayload: Payload = {
  seq: 1,
  entries: [
    {
      commands: [
        { kind: "addWithin", key, delta: -3n, min: -(2n ** 63n), max: 2n ** 63n - 1n },
        {
          kind: "txn",
          checks: [],
          commands: [{ kind: "addWithin", key, delta: 1n, min: 0n, max: 512n }],
        },
      ],
      idempotency: null,
    },
  ],
};
/** Of format 5 of the cluster. */
const purgePayload: Payload = {
  seq: 2 ** 53 - 1,
  entries: [
    { commands: [{ kind: "forget", key, version: 300 }], idempotency: null },
    { commands: [{ kind: "above", version: 1_000, day: 20 }], idempotency: null },
  ],
};
const leaseResults: EntryOutcome = {
  kind: "results",
  results: [
    { kind: "leasedValue", value: bytes(1), version: 2, lease },
    { kind: "leaseNotFound" },
    { kind: "txn", results: [{ kind: "leasedValue", value: bytes(), version: 2, lease }] },
    { kind: "leaseGranted", lease, ttlMs: 15_000 },
    { kind: "leaseRenewed", ttlMs: 15_000 },
    { kind: "leaseEnded" },
  ],
};
const payload: Payload = {
  seq: 1_790_000_000_000,
  entries: [
    { commands, idempotency: null },
    { commands: [{ kind: "get", key }], idempotency },
  ],
};
const small: Payload = {
  seq: 0,
  entries: [{ commands: [{ kind: "delete", key }], idempotency: null }],
};

const results: EntryOutcome = {
  kind: "results",
  results: [
    { kind: "written", version: 128 },
    { kind: "value", value: null, version: 0 },
    { kind: "value", value: bytes(1, 2), version: 2 },
    { kind: "added" },
    {
      kind: "txn",
      results: [
        { kind: "written", version: 1 },
        { kind: "added" },
        { kind: "expectedValueDoesNotMatch", current: null, version: 5 },
      ],
    },
    { kind: "expectedValueDoesNotMatch", current: bytes(3), version: 9 },
    { kind: "checkFailed", failed: 1, current: null, version: 0 },
    { kind: "notACounter" },
    { kind: "bucketClosed" },
  ],
};
const outcomes: EntryOutcome[] = [
  results,
  { kind: "idempotencyKeyReused" },
  { kind: "idempotencyKeyExpired" },
];
const idempotencyRecord: Records["idempotency"] = {
  fingerprint: digits32,
  stampMs: 1_790_000_000_123,
  instance: id(2, 5),
  outcome: results,
};
const writes: Write[] = [
  { kind: "value", id: key, record: { value: bytes(1), version: 4 } },
  { kind: "value", id: key, record: { value: null, version: 5 } },
  { kind: "value", id: key, record: null },
  { kind: "idempotency", id: "order-17", record: idempotencyRecord },
  { kind: "idempotency", id: "order-17", record: null },
  { kind: "bucket", id: "497222.17", record: { closed: true } },
  { kind: "bucket", id: "497222.0", record: null },
];
const change: Change = { instance: id(1, 9), writes };

export const link: ChainLink = {
  epoch,
  voters: [r(1), r(2), r(300)],
  settled: { frontier, listed: [id(3, 9), id(1, 2)] },
  members: {
    coordinator: r(1),
    nextId: r(301),
    members: [
      {
        id: r(1),
        name: "dc-1",
        peerUrl: "http://a:1",
        apiUrl: "http://a:2",
        voter: true,
        incarnation: digits16,
        leaving: false,
      },
      {
        id: r(300),
        name: "Z\u00fcrich",
        peerUrl: "",
        apiUrl: "",
        voter: false,
        incarnation: null,
        leaving: true,
      },
    ],
    removed: [r(2), r(7)],
  },
  previousHash: digits32,
  hash: digits32,
};
const firstLink: ChainLink = {
  ...link,
  epoch: 1 as Epoch,
  voters: [r(1)],
  settled: { frontier: [], listed: [] },
  previousHash: "",
};
const sync: SyncState = {
  executed: frontier,
  advertisedFloor: [],
  wallMs: 1_790_000_000_123,
  seenCounter: 77,
  seenIncarnation: "",
  chainEpoch: 0,
  digest: digits16,
};

export const requestHeader: RequestHeader = {
  clusterId: digits16,
  from: r(1),
  to: r(2),
  incarnation: digits16,
  epoch,
  counter: 1234,
};
/** The header of a replica that has no identity yet. */
export const learnerHeader: RequestHeader = {
  clusterId: "",
  from: r(0),
  to: 0,
  incarnation: "",
  epoch: 0 as Epoch,
  counter: 0,
};
export const replyHeader: ReplyHeader = {
  from: r(2),
  incarnation: digits16,
  epoch,
  status: "learning",
  counter: 5,
};

export const requestExamples: {
  readonly [K in PeerRequest["kind"]]: PeerRequest & { readonly kind: K };
} = {
  preAccept: { kind: "preAccept", epoch, id: id(1, 1010), payload, deps },
  accept: { kind: "accept", epoch, id: id(1, 1010), ballot, value: "nop", deps: noDeps },
  commit: { kind: "commit", epoch, id: id(1, 1010), value: small, deps },
  shortCommit: { kind: "shortCommit", epoch, id: id(1, 1010), payloadHash: digits32, deps },
  recover: { kind: "recover", epoch, id: id(1, 1010), ballot },
  validate: { kind: "validate", epoch, id: id(1, 1010), ballot, payload: small, deps },
  waiting: { kind: "waiting", epoch, id: id(1, 1010), count: 2 },
  readIndex: {
    kind: "readIndex",
    epoch,
    footprints: ["k", `k${key}`, "iorder-17", "b497222.17"] as Footprint[],
  },
  sync: { kind: "sync", ...sync },
  downloadInstances: {
    kind: "downloadInstances",
    ranges: [{ replica: r(3), from: 1, to: 2 ** 40 - 1 }],
  },
  kvGet: { kind: "kvGet", key },
  healthCheck: { kind: "healthCheck" },
  beginLearning: {
    kind: "beginLearning",
    learnId: "learn-1",
    clusterName: "default",
    links: [firstLink, link],
    sources: [r(1), r(2)],
  },
  abortLearning: { kind: "abortLearning", learnId: "learn-1" },
  updateReplicaStatus: {
    kind: "updateReplicaStatus",
    replica: r(4),
    status: "active",
    learnId: "learn-1",
  },
  coordinatorRequest: {
    kind: "coordinatorRequest",
    name: "addReplica",
    argument: '{"name":"dc-4"}',
  },
  updateConfig: { kind: "updateConfig", links: [link] },
  fetchConfig: { kind: "fetchConfig", afterEpoch: 0 },
  freeze: { kind: "freeze", epoch },
  closePrepare: { kind: "closePrepare", epoch, ballot },
  closeAccept: { kind: "closeAccept", epoch, ballot, link },
  snapshotPage: { kind: "snapshotPage", cursor: `v${key}` },
  snapshotChanges: { kind: "snapshotChanges", after: "1790000000000-3" },
  inspect,
  reports: { kind: "reports" },
  storeFull: { kind: "storeFull" },
  endDigest: { kind: "endDigest", epoch },
  readIndexAll: { kind: "readIndexAll", epoch },
  candidate: { kind: "candidate" },
  init: {
    kind: "init",
    step: "form",
    datacenters: [{ name: "Z\u00fcrich", peerUrl: "http://127.0.0.1:1" }],
    single: false,
    purgeTombstones: true,
  },
  keyCopy: { kind: "keyCopy", key },
  instanceView: { kind: "instanceView", id: id(1, 1010) },
  ownView: { kind: "ownView", forOverview: true },
};

/** The replies that have the same tag in both versions. */
export const replyExamples = {
  preAcceptOk: { kind: "preAcceptOk", id: id(1, 1010), deps },
  acceptOk: { kind: "acceptOk", id: id(1, 1010), ballot: ownBallot },
  recoverOk: {
    kind: "recoverOk",
    id: id(1, 1010),
    ballot,
    phase: "preaccepted",
    acceptedBallot: ownBallot,
    value: payload,
    deps,
    initPayload: payload,
    initDeps: deps,
  },
  validateOk: {
    kind: "validateOk",
    id: id(1, 1010),
    ballot,
    conflicts: [{ id: id(2, 301), committed: true }],
  },
  committed: { kind: "committed", id: id(1, 1010), value: "nop", deps: noDeps },
  settled: { kind: "settled", id: id(1, 1) },
  nack: { kind: "nack", id: id(1, 1010), ballot },
  ok: { kind: "ok" },
  payloadMissing: { kind: "payloadMissing" },
  staleEpoch: { kind: "staleEpoch", links: [link] },
  frozen: { kind: "frozen", epoch },
  notVoting: { kind: "notVoting", epoch: 0, status: "joining" },
  readIndexOk: {
    kind: "readIndexOk",
    ids: [id(2, 300), id(1, 1010)],
    hasAdders: true,
    globalFloor: frontier,
  },
  syncOk: { kind: "syncOk", ...sync, seenIncarnation: digits16, chainEpoch: epoch },
  instances: { kind: "instances", instances: [{ id: id(1, 1010), epoch, value: small, deps }] },
  kvValue: { kind: "kvValue", value: bytes(0), version: 200 },
  healthOk: {
    kind: "healthOk",
    clusterId: "",
    replica: 0,
    incarnation: digits16,
    status: "joining",
    build: "0.1.0",
  },
  coordinatorReply: { kind: "coordinatorReply", generation: 4, id: 0 },
  config: { kind: "config", links: [firstLink] },
  freezeOk: { kind: "freezeOk", reported: link.settled },
  closePromise: { kind: "closePromise", accepted: { ballot, link } },
  closeAccepted: { kind: "closeAccepted" },
  closeNack: { kind: "closeNack", ballot },
  snapshotRecords: { kind: "snapshotRecords", writes, cursor: null },
  inspected,
  snapshotChangesOk: {
    kind: "snapshotChangesOk",
    changes: [change],
    position: "1790000000000-4",
    executed: { prefix: frontier, listed: [id(1, 1010)] },
  },
  refused: { kind: "refused", code: "notReady", message: "joining" },
};

/** The replies that have a tag only in version 2. */
export const v2ReplyExamples = {
  reportsOk: {
    kind: "reportsOk",
    members: [{ replica: r(3), epoch, floor: frontier, capacityBytes: 1_000_000 }],
  },
  storeFullOk: { kind: "storeFullOk", isFull: true },
  endDigestOk: { kind: "endDigestOk", digest: digits16 },
  snapshotEnd: { ...replyExamples.snapshotChangesOk, summary: { digest: digits16, records: 34 } },
  candidateOk: {
    kind: "candidateOk",
    name: "Z\u00fcrich",
    cluster: "default",
    apiUrl: "http://a:2",
    state: "restored",
    clusterId: digits16,
    id: r(300),
    incarnation: digits16,
    format: 9,
    hasWorker: true,
    forming: false,
    purgesTombstones: true,
    members: [{ name: "dc-1", votes: true }],
    addressed: { clusterId: digits16, id: 2, senders: [1, 300], agoMs: 250 },
    problems: ["its store is full"],
  },
  initOk: {
    kind: "initOk",
    clusterId: digits16,
    created: true,
    restoredFrom: "dc-1",
    forming: true,
    purgesTombstones: null,
    outside: ["dc-3 was removed"],
    waitingFor: ["dc-2"],
  },
  keyCopyOk: {
    kind: "keyCopyOk",
    version: 200,
    preview: bytes(0, 255),
    valueBytes: 600,
    sha256: digits32,
  },
  document: { kind: "document", json: '{"id":1}' },
};

export const leaseRequest: PeerRequest = {
  kind: "commit",
  epoch,
  id: id(1, 1010),
  value: leasePayload,
  deps,
};
export const listedRequest: PeerRequest = {
  kind: "commit",
  epoch,
  id: id(1, 1010),
  value: listedPayload,
  deps,
};
export const withinRequest: PeerRequest = {
  kind: "commit",
  epoch,
  id: id(1, 1010),
  value: withinPayload,
  deps,
};
export const purgeRequest: PeerRequest = {
  kind: "commit",
  epoch,
  id: id(1, 1010),
  value: purgePayload,
  deps,
};
export const purgeReplies: readonly PeerReply[] = [
  { kind: "kvValue", value: null, version: 200, note: 20 },
  {
    kind: "snapshotRecords",
    writes: [
      { kind: "value", id: key, record: { value: bytes(49), version: 1_001, note: 1_000 } },
      { kind: "value", id: key, record: { value: null, version: 1_002, note: 20 } },
    ],
    cursor: null,
  },
];
/** Of format 8 of the cluster. */
const releases = [null, 2].map(
  (attachments) => ({ kind: "releaseLease", lease, renewals: 1, attachments }) as const,
);
const countingLease = { ttlMs: 15_000, renewals: 1, attachments: 2 };
export const releaseRequest: PeerRequest = {
  ...leaseRequest,
  value: { seq: 1, entries: [{ commands: releases, idempotency: null }] },
};
export const releaseChange: Change = {
  instance: id(1, 1010),
  writes: [{ kind: "lease", id: lease, record: countingLease }],
};
export const leaseReplies: readonly PeerReply[] = [
  { kind: "kvValue", value: bytes(0), version: 200, lease },
  {
    kind: "snapshotRecords",
    writes: [
      { kind: "value", id: key, record: { value: bytes(1), version: 4, lease } },
      { kind: "lease", id: lease, record: { ttlMs: 15_000, renewals: 3 } },
      { kind: "lease", id: lease, record: null },
      {
        kind: "idempotency",
        id: "order-18",
        record: { ...idempotencyRecord, outcome: leaseResults },
      },
    ],
    cursor: null,
  },
];

const instance: InstanceRecord = {
  id: id(1, 1010),
  epoch,
  phase: "committed",
  ballot: ownBallot,
  acceptedBallot: ownBallot,
  value: payload,
  deps,
  initPayload: payload,
  initDeps: deps,
  executed: true,
  waitingCount: 0,
  path: "fast",
  outcomes,
  resubmittedAs: null,
};

export const recordExamples: { readonly [K in keyof Records]: readonly Records[K][] } = {
  instance: [
    instance,
    {
      ...instance,
      phase: "initial",
      ballot,
      value: null,
      deps: noDeps,
      initPayload: null,
      initDeps: null,
      executed: false,
      path: null,
      outcomes: null,
    },
    {
      ...instance,
      value: "nop",
      deps: noDeps,
      waitingCount: 3,
      path: "recovered",
      resubmittedAs: id(1, 1011),
    },
    { ...instance, phase: "accepted", value: small, path: "slow" },
    { ...instance, value: leasePayload, initPayload: leasePayload, outcomes: [leaseResults] },
    { ...instance, value: listedPayload, initPayload: listedPayload },
    { ...instance, value: withinPayload, initPayload: withinPayload },
    { ...instance, value: purgePayload, initPayload: purgePayload },
  ],
  index: [
    { entries: [] },
    {
      entries: [
        { id: id(1, 5), access: "read" },
        { id: id(1, 6), access: "write" },
        { id: id(2, 1), access: "add" },
      ],
    },
    { entries: [{ id: id(1, 9), access: "write" }], older: { first: 3, last: 4, upTo: frontier } },
  ],
  value: [
    { value: bytes(1, 2, 3), version: 7 },
    { value: null, version: 8 },
    { value: bytes(4), version: 9, lease },
    { value: bytes(49), version: 1_001, note: 1_000 },
    { value: null, version: 1_002, note: 20 },
  ],
  lease: [{ ttlMs: 15_000, renewals: 300 }, countingLease],
  idempotency: [idempotencyRecord],
  bucket: [{ closed: true }],
  replica: [
    {
      clusterId: digits16,
      clusterName: "default",
      self: r(1),
      incarnation: digits16,
      epoch,
      frozen: false,
      reported: null,
    },
    {
      clusterId: digits16,
      clusterName: "default",
      self: r(1),
      incarnation: digits16,
      epoch,
      frozen: true,
      reported: link.settled,
    },
  ],
  chain: [{ links: [firstLink, link] }],
  close: [
    { epoch, promised: { epoch, counter: 0, replica: r(0) }, accepted: null },
    { epoch, promised: ballot, accepted: { ballot, link } },
  ],
  progress: [{ executed: frontier, globalFloor: [] }],
  slots: [{ next: 257 as Slot, epoch }],
  peers: [{ seen: [{ replica: r(2), counter: 99 }] }],
  disk: [{ incarnation: digits16 }],
  ends: [
    { snapshotEpoch: 0, resyncCause: null, ends: [] },
    {
      snapshotEpoch: 3 as Epoch,
      resyncCause: { epoch: 3 as Epoch, from: [r(1), r(2)] },
      ends: [{ epoch: 3 as Epoch, digest: digits16 }],
    },
  ],
  copied: [{ copy: 7, upTo: "kname\u00ff" }],
  reports: [
    { members: [{ replica: 3 as ReplicaId, epoch: 4, floor: [], capacityBytes: 2 ** 30 }] },
  ],
  resync: [
    {
      transfer: null,
      discarded: { executed: [], globalFloor: [] },
      gaps: [{ replica: 1 as ReplicaId, from: 7, to: 900 }],
    },
  ],
  previous: [{ untilMs: 1_790_000_000_000 }],
  loss: [{ suspendsVoting: false, names: ["kcolor"] }],
  backup: [{ takenAtMs: 1_790_000_000_000 }],
  counts: [{ snapshotEpoch: 3 as Epoch, counts: [{ lease, renewals: 2, countedMs: 604_800_000 }] }],
  processes: [
    { processes: [{ name: "server 4711 on paris-1", build: "0.1.0", format: 1, beat: 12 }] },
  ],
};

export const changeExample = change;
