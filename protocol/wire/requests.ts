/**
 * Maps requests of the schema to the types of messages.ts, and back. Where both have the same
 * fields, the compiler checks it.
 */
import { unreachable } from "../assert.ts";
import { MalformedError } from "../errors.ts";
import { SLOT_MAX } from "../ids.ts";
import type { PeerRequest, SlotRange } from "../messages.ts";
import type * as wire from "./generated/v2.ts";
import { payloadFromWire, payloadToWire, valueFromWire, valueToWire } from "./v1-values.ts";

export function requestFromWire(request: wire.Request): PeerRequest {
  switch (request.tag) {
    case "PreAccept": {
      const { epoch, id, payload, deps } = request.val;
      return { kind: "preAccept", epoch, id, payload: payloadFromWire(payload), deps };
    }
    case "Accept": {
      const { epoch, id, ballot, value, deps } = request.val;
      return { kind: "accept", epoch, id, ballot, value: valueFromWire(value), deps };
    }
    case "Commit": {
      const { epoch, id, value, deps } = request.val;
      return { kind: "commit", epoch, id, value: valueFromWire(value), deps };
    }
    case "ShortCommit": {
      const { epoch, id, payloadHash, deps } = request.val;
      return { kind: "shortCommit", epoch, id, payloadHash, deps };
    }
    case "Recover":
      return { kind: "recover", ...request.val };
    case "Validate": {
      const { epoch, id, ballot, payload, deps } = request.val;
      return { kind: "validate", epoch, id, ballot, payload: payloadFromWire(payload), deps };
    }
    case "Waiting":
      return { kind: "waiting", ...request.val };
    case "ReadIndex":
      return { kind: "readIndex", ...request.val };
    case "ReadIndexAll":
      return { kind: "readIndexAll", ...request.val };
    case "Sync":
      return { kind: "sync", ...request.val.state };
    case "DownloadInstances":
      return { kind: "downloadInstances", ranges: request.val.ranges.map(rangeFromWire) };
    case "KvGet":
      return { kind: "kvGet", ...request.val };
    case "HealthCheck":
      return { kind: "healthCheck" };
    default:
      return controlFromWire(request);
  }
}

type DataTag =
  | "PreAccept"
  | "Accept"
  | "Commit"
  | "ShortCommit"
  | "Recover"
  | "Validate"
  | "Waiting"
  | "ReadIndex"
  | "ReadIndexAll"
  | "Sync"
  | "DownloadInstances"
  | "KvGet"
  | "HealthCheck";

/** The requests about configurations and snapshots, and the queries. */
function controlFromWire(request: Exclude<wire.Request, { tag: DataTag }>): PeerRequest {
  switch (request.tag) {
    case "BeginLearning":
      return { kind: "beginLearning", ...request.val };
    case "AbortLearning":
      return { kind: "abortLearning", ...request.val };
    case "UpdateReplicaStatus":
      return { kind: "updateReplicaStatus", ...request.val };
    case "CoordinatorRequest":
      return { kind: "coordinatorRequest", ...request.val };
    case "UpdateConfig":
      return { kind: "updateConfig", ...request.val };
    case "FetchConfig":
      return { kind: "fetchConfig", ...request.val };
    case "Freeze":
      return { kind: "freeze", ...request.val };
    case "ClosePrepare":
      return { kind: "closePrepare", ...request.val };
    case "CloseAccept":
      return { kind: "closeAccept", ...request.val };
    case "SnapshotPage":
      return { kind: "snapshotPage", ...request.val };
    case "SnapshotChanges":
      return { kind: "snapshotChanges", ...request.val };
    case "Reports":
      return { kind: "reports" };
    case "StoreFull":
      return { kind: "storeFull" };
    case "EndDigest":
      return { kind: "endDigest", ...request.val };
    case "Inspect":
      return { kind: "inspect", ...request.val };
    case "Candidate":
      return { kind: "candidate" };
    case "Init":
      return { kind: "init", ...request.val };
    case "KeyCopy":
      return { kind: "keyCopy", ...request.val };
    case "InstanceView":
      return { kind: "instanceView", ...request.val };
    case "OwnView":
      return { kind: "ownView", ...request.val };
    default:
      return unreachable(request);
  }
}

function rangeFromWire(range: wire.SlotRange): SlotRange {
  if (range.from > SLOT_MAX || range.to > SLOT_MAX) throw new MalformedError("slot out of range");
  return range;
}

export function requestToWire(request: PeerRequest): wire.Request {
  switch (request.kind) {
    case "preAccept": {
      const { epoch, id, payload, deps } = request;
      return { tag: "PreAccept", val: { epoch, id, payload: payloadToWire(payload), deps } };
    }
    case "accept": {
      const { epoch, id, ballot, value, deps } = request;
      return { tag: "Accept", val: { epoch, id, ballot, value: valueToWire(value), deps } };
    }
    case "commit": {
      const { epoch, id, value, deps } = request;
      return { tag: "Commit", val: { epoch, id, value: valueToWire(value), deps } };
    }
    case "shortCommit":
      return { tag: "ShortCommit", val: request };
    case "recover":
      return { tag: "Recover", val: request };
    case "validate": {
      const { epoch, id, ballot, payload, deps } = request;
      return { tag: "Validate", val: { epoch, id, ballot, payload: payloadToWire(payload), deps } };
    }
    case "waiting":
      return { tag: "Waiting", val: request };
    case "readIndex":
      return { tag: "ReadIndex", val: request };
    case "readIndexAll":
      return { tag: "ReadIndexAll", val: request };
    case "sync":
      return { tag: "Sync", val: { state: request } };
    case "downloadInstances":
      return { tag: "DownloadInstances", val: request };
    case "kvGet":
      return { tag: "KvGet", val: request };
    case "healthCheck":
      return { tag: "HealthCheck", val: null };
    default:
      return controlToWire(request);
  }
}

type DataKind =
  | "preAccept"
  | "accept"
  | "commit"
  | "shortCommit"
  | "recover"
  | "validate"
  | "waiting"
  | "readIndex"
  | "readIndexAll"
  | "sync"
  | "downloadInstances"
  | "kvGet"
  | "healthCheck";

function controlToWire(request: Exclude<PeerRequest, { kind: DataKind }>): wire.Request {
  switch (request.kind) {
    case "beginLearning":
      return { tag: "BeginLearning", val: request };
    case "abortLearning":
      return { tag: "AbortLearning", val: request };
    case "updateReplicaStatus":
      return { tag: "UpdateReplicaStatus", val: request };
    case "coordinatorRequest":
      return { tag: "CoordinatorRequest", val: request };
    case "updateConfig":
      return { tag: "UpdateConfig", val: request };
    case "fetchConfig":
      return { tag: "FetchConfig", val: request };
    case "freeze":
      return { tag: "Freeze", val: request };
    case "closePrepare":
      return { tag: "ClosePrepare", val: request };
    case "closeAccept":
      return { tag: "CloseAccept", val: request };
    case "snapshotPage":
      return { tag: "SnapshotPage", val: request };
    case "snapshotChanges":
      return { tag: "SnapshotChanges", val: request };
    case "reports":
      return { tag: "Reports", val: null };
    case "storeFull":
      return { tag: "StoreFull", val: null };
    case "endDigest":
      return { tag: "EndDigest", val: request };
    case "inspect":
      return { tag: "Inspect", val: request };
    case "candidate":
      return { tag: "Candidate", val: null };
    case "init":
      return { tag: "Init", val: request };
    case "keyCopy":
      return { tag: "KeyCopy", val: request };
    case "instanceView":
      return { tag: "InstanceView", val: request };
    case "ownView":
      return { tag: "OwnView", val: request };
    default:
      return unreachable(request);
  }
}
