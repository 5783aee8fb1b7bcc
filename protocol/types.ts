/** The data types of the protocol, all of them readonly. spec/README.md explains the words. */
import type {
  LossRecord,
  PreviousRecord,
  ProcessesRecord,
  StorageRecord,
} from "./store-records.ts";

export type { LossRecord, ProcessesRecord, ProcessHeartbeat } from "./store-records.ts";

/**
 * A datacenter's number, in [1, 8191]. The coordinator assigns each number once. It is never used
 * again.
 */
export type ReplicaId = number & { readonly __brand: "ReplicaId" };
/**
 * Position in one replica's own column of instances, from 1, below 2^40. Slots keep growing across
 * epochs.
 */
export type Slot = number & { readonly __brand: "Slot" };
/**
 * `replica * 2^40 + slot`. One number sorts by (replica, slot) and can be a Map key. People write
 * it `R.SLOT`.
 */
export type InstanceId = number & { readonly __brand: "InstanceId" };
/** Number of a configuration, from 1. Its voters decide the instances submitted in it. */
export type Epoch = number & { readonly __brand: "Epoch" };
/**
 * A key's bytes, one character (0 to 255) for each byte. Such a string can be a Map key and
 * compares in byte order. The empty key is reserved for the members.
 */
export type Key = string & { readonly __brand: "Key" };
/**
 * 32 lower-case hex digits, of which the first 8 are those of the cluster's id. No id is ever given
 * twice (spec/LEASES.md).
 */
export type LeaseId = string & { readonly __brand: "LeaseId" };
/**
 * What commands can conflict on: a user key, a lease, an idempotency key or an idempotency bucket.
 * The first character says which one.
 */
export type Footprint = string & { readonly __brand: "Footprint" };
export type Bytes = Uint8Array;

/** Counter 0 is the owner's own round. Each higher ballot names the one replica that may use it. */
export type Ballot = {
  readonly epoch: Epoch;
  readonly counter: number;
  readonly replica: ReplicaId;
};

/**
 * The instances that an instance is executed after, or together with. An id is in the set if its
 * slot is at or below the floor of its owner's column, or if `explicit` lists it. Normal form:
 * columns and ids ascend, no floor is 0, and no listed id is at or below its floor.
 */
export type Deps = { readonly floor: Frontier; readonly explicit: readonly InstanceId[] };
/**
 * One slot for each column (replica): every instance up to it is included. Replicas ascend, and
 * columns with slot 0 are left out.
 */
export type Frontier = readonly (readonly [ReplicaId, Slot])[];

export type Expectation =
  | { readonly kind: "oneOf"; readonly values: readonly (Bytes | null)[] }
  | { readonly kind: "version"; readonly version: number }
  /** The key has no lease, which is also true of an absent key. Since format 8. */
  | { readonly kind: "permanent" }
  /**
   * Whether the key has one of these values, or any value with one of these versions, must be
   * `isListed`. Since format 3.
   */
  | {
      readonly kind: "listed";
      readonly isListed: boolean;
      readonly values: readonly (Bytes | null)[];
      readonly versions: readonly number[];
    };

export type SimpleCommand =
  | { readonly kind: "set"; readonly key: Key; readonly value: Bytes | null }
  | {
      readonly kind: "checkAndSet";
      readonly key: Key;
      readonly expect: Expectation;
      readonly newValue: Bytes | null;
    }
  | { readonly kind: "delete"; readonly key: Key }
  /** `delta` is a signed 64-bit integer. */
  | { readonly kind: "add"; readonly key: Key; readonly delta: bigint }
  /**
   * An add that returns the sum, and fails if `delta` would take the sum past a limit. Since format
   * 3.
   */
  | {
      readonly kind: "addWithin";
      readonly key: Key;
      readonly delta: bigint;
      readonly min: bigint;
      readonly max: bigint;
    }
  | { readonly kind: "get"; readonly key: Key }
  /**
   * Like a set, or a checkAndSet if it has an expectation. The key is then deleted when the lease
   * expires or is revoked.
   */
  | {
      readonly kind: "attach";
      readonly key: Key;
      readonly lease: LeaseId;
      readonly expect: Expectation | null;
      readonly value: Bytes;
    };

export type Check = { readonly key: Key; readonly expect: Expectation };

export type Command =
  | SimpleCommand
  | {
      readonly kind: "txn";
      readonly checks: readonly Check[];
      readonly commands: readonly SimpleCommand[];
    }
  /**
   * Internal. After this, no entry is executed whose idempotency timestamp is in `hour` and whose
   * instance has `bucket` (spec/KEYS.md).
   */
  | { readonly kind: "closeBucket"; readonly hour: number; readonly bucket: number }
  | PurgeCommand
  | LeaseCommand;

/**
 * The internal commands that purge tombstones without letting a version repeat
 * (spec/TOMBSTONES.md).
 */
export type PurgeCommand =
  /**
   * The last command of an instance: the floor and the purge day that its owner had executed when
   * it submitted the instance.
   */
  | Above
  /** Purges the key's tombstone, if it still has this version. The wire schema fixes its name. */
  | { readonly kind: "forget"; readonly key: Key; readonly version: number };
export type Above = { readonly kind: "above"; readonly version: number; readonly day: number };

export type LeaseCommand =
  | { readonly kind: "grantLease"; readonly lease: LeaseId; readonly ttlMs: number }
  | { readonly kind: "renewLease"; readonly lease: LeaseId }
  /**
   * Expires the lease, unless its renewal count has changed from `renewals`. Null revokes it
   * unconditionally, for a holder or an operator.
   */
  | { readonly kind: "endLease"; readonly lease: LeaseId; readonly renewals: number | null }
  /**
   * Ends the lease if it still has both counts. Null attachments only make it count them
   * (LEASES 29).
   */
  | {
      readonly kind: "releaseLease";
      readonly lease: LeaseId;
      readonly renewals: number;
      readonly attachments: number | null;
    }
  /** Internal. Deletes the key if it still belongs to this lease. */
  | { readonly kind: "deleteLeased"; readonly key: Key; readonly lease: LeaseId };

/** Identifies one client request, so that a retry gets the results of the first attempt. */
export type Idempotency = {
  readonly key: string;
  /** SHA-256 of the encoded commands, hex. Other commands under the same key are refused. */
  readonly fingerprint: string;
  /**
   * The timestamp, in wall-clock milliseconds. The instance's owner chooses it, and it is decided
   * with the value.
   */
  readonly stampMs: number;
};

/** One client's proposal inside an instance. */
export type Entry = {
  readonly commands: readonly Command[];
  readonly idempotency: Idempotency | null;
};
/**
 * What one instance carries: a batch of entries, ordered at one point. `seq` orders instances that
 * depend on each other, and dates their changes.
 */
export type Payload = { readonly seq: number; readonly entries: readonly Entry[] };
/** What an instance can be decided as. */
export type Value = Payload | "nop";

export type CommandResult =
  | SimpleResult
  /** The results of a transaction that was applied. */
  | { readonly kind: "txn"; readonly results: readonly SimpleResult[] }
  | { readonly kind: "leaseGranted"; readonly lease: LeaseId; readonly ttlMs: number }
  | { readonly kind: "leaseRenewed"; readonly ttlMs: number }
  | { readonly kind: "leaseEnded" };

export type SimpleResult =
  | { readonly kind: "written"; readonly version: number }
  | { readonly kind: "value"; readonly value: Bytes | null; readonly version: number }
  | { readonly kind: "added" }
  | {
      readonly kind: "expectedValueDoesNotMatch";
      readonly current: Bytes | null;
      readonly version: number;
    }
  | {
      readonly kind: "checkFailed";
      readonly failed: number;
      readonly current: Bytes | null;
      readonly version: number;
    }
  | { readonly kind: "notACounter" }
  | { readonly kind: "bucketClosed" }
  /** As `value`, for a key that belongs to a lease. */
  | {
      readonly kind: "leasedValue";
      readonly value: Bytes;
      readonly version: number;
      readonly lease: LeaseId;
    }
  | { readonly kind: "leaseNotFound" };

/** The outcome of one entry when its instance was executed. */
export type EntryOutcome =
  /**
   * One result for each command. An empty list means that the results would have been too large and
   * nothing was done (results.ts).
   */
  | { readonly kind: "results"; readonly results: readonly CommandResult[] }
  | { readonly kind: "idempotencyKeyReused" }
  | { readonly kind: "idempotencyKeyExpired" };

export type Phase = "initial" | "preaccepted" | "accepted" | "committed";

/** How the owner saw its instance decided. */
export type CommitPath = "fast" | "slow" | "recovered";

/** Everything a replica knows of one instance. */
export type InstanceRecord = {
  readonly id: InstanceId;
  /** The epoch in which it is decided. */
  readonly epoch: Epoch;
  readonly phase: Phase;
  /**
   * The highest ballot that this replica joined. It must never share a variable with
   * `acceptedBallot`.
   */
  readonly ballot: Ballot;
  /**
   * The ballot at which `value` and `deps` were last accepted. It has a meaning in phase accepted
   * only.
   */
  readonly acceptedBallot: Ballot;
  /** null: the payload is unknown here. */
  readonly value: Value | null;
  readonly deps: Deps;
  /**
   * The owner's choice. PreAccept and Validate set it, the value of a recovery never does. Both are
   * null, or both are known.
   */
  readonly initPayload: Payload | null;
  readonly initDeps: Deps | null;
  /** It is committed and applied at this replica. This is also true of a Nop. */
  readonly executed: boolean;
  /**
   * The highest count of the Waiting notices received for it, 0 for none: rules i and j3 of a
   * recovery.
   */
  readonly waitingCount: number;
  /**
   * How this replica committed it, as its owner or in a recovery. Null if it is not committed, or
   * the decision came from a peer.
   */
  readonly path: CommitPath | null;
  /** Outcome of each entry, kept at the owner until the instance is dropped. */
  readonly outcomes: readonly EntryOutcome[] | null;
  /** The instance in which the owner proposed the payload again, after this one became a Nop. */
  readonly resubmittedAs: InstanceId | null;
};

export type Access = "read" | "write" | "add";
/** One instance in the conflict index of one footprint. */
export type IndexEntry = { readonly id: InstanceId; readonly access: Access };
export type IndexRecord = {
  readonly entries: readonly IndexEntry[];
  /** Absent: `entries` has all of them. */
  readonly older?: OlderEntries;
};
/**
 * The pages with old entries: the first and the last page number, and a frontier that covers every
 * entry ever put into a page.
 */
export type OlderEntries = {
  readonly first: number;
  readonly last: number;
  readonly upTo: Frontier;
};

/**
 * `version` counts the key's executed changes, and survives a delete in a tombstone. A key that was
 * never written, or whose tombstone was purged, has no record.
 */
export type KeyState = {
  readonly value: Bytes | null;
  readonly version: number;
  /** The lease that the key is attached to, if any. */
  readonly lease?: LeaseId;
  /**
   * For a tombstone, the purge day of its deletion (TOMBSTONES 6). For a counter that began with an
   * add, the base of its version (TOMBSTONES 5). After a restore, the members key's tombstone holds
   * the floor here (TOMBSTONES 10). Always absent for a key with a lease.
   */
  readonly note?: number;
};
/** What a key had before a write. */
export type PreviousState = Pick<KeyState, "value" | "version">;
/** What a key had when it was deleted. A null value was not recorded here. */
export type DeletedState = { readonly value: Bytes | null; readonly lease: LeaseId | null };
/** A live lease. It counts its renewals, and from its first `releaseLease` on its attachments. */
export type LeaseState = {
  readonly ttlMs: number;
  readonly renewals: number;
  readonly attachments?: number;
};
/** What a replica keeps of an executed entry that had an idempotency key. */
export type IdempotencyRecord = {
  readonly fingerprint: string;
  readonly stampMs: number;
  readonly instance: InstanceId;
  readonly outcome: EntryOutcome;
};
export type BucketState = { readonly closed: true };

/**
 * One configuration, and what the configuration before it ended with. Element e-1 of a chain is the
 * link of epoch e.
 */
export type ChainLink = {
  readonly epoch: Epoch;
  /** Ascending. */
  readonly voters: readonly ReplicaId[];
  /**
   * K of all earlier epochs: every instance that they may have committed as something other than
   * Nop.
   */
  readonly settled: Settled;
  /**
   * The members as the proposer of this link knew them. A learner that does not have the members
   * key yet finds its peers here.
   */
  readonly members: Members;
  /** SHA-256, hex; "" for epoch 1. */
  readonly previousHash: string;
  readonly hash: string;
  /**
   * Absent for format 1. Messages do not have it: the receiver finds it by the hash. `formatOf`
   * reads it.
   */
  readonly format?: number;
};
/** Rep of one voter, or K: every instance up to the frontier, and the listed ones. */
export type Settled = { readonly frontier: Frontier; readonly listed: readonly InstanceId[] };

/** One datacenter as the members key (the empty key) describes it. */
export type Member = {
  readonly id: ReplicaId;
  readonly name: string;
  readonly peerUrl: string;
  readonly apiUrl: string;
  /** It is wanted as a voter. The chain alone says whether it votes. */
  readonly voter: boolean;
  /**
   * The random id of this member's storage, null until the first health check. The same replica id
   * with other storage is refused.
   */
  readonly incarnation: string | null;
  /** It is being removed. */
  readonly leaving: boolean;
};
export type Members = {
  /** The datacenter whose Temporal holds the coordinator workflow. */
  readonly coordinator: ReplicaId;
  readonly nextId: ReplicaId;
  readonly members: readonly Member[];
  /** Ids of former members. No datacenter gets one of them again. */
  readonly removed: readonly ReplicaId[];
  /**
   * How often the coordinator has moved to another datacenter. Only the members key has this field,
   * and only after the first move.
   */
  readonly term?: number;
  /**
   * The purge state. Only the members key has this field, and only once the first purge day has
   * begun. The members key and the payloads in Temporal store the name of this field.
   */
  readonly forgetting?: PurgeState;
};
/**
 * The progress of tombstone purging. All three fields only grow, so the floor covers every
 * tombstone that was ever purged (TOMBSTONES 2).
 */
export type PurgeState = {
  /** The current purge day, counted from when purging was enabled. */
  readonly day: number;
  /**
   * The hour in which the day began, or the newest closed hour of idempotency keys if that was
   * later.
   */
  readonly hour: number;
  /** No purged tombstone had a higher version. */
  readonly floor: number;
};

/**
 * The identity and the epoch of this replica. A replica without this record (an empty store) is
 * joining.
 */
export type ReplicaState = {
  readonly clusterId: string;
  readonly clusterName: string;
  readonly self: ReplicaId;
  readonly incarnation: string;
  /**
   * This replica's active epoch, or 0 during a snapshot transfer. It votes there if it is a voter
   * of the epoch and not frozen.
   */
  readonly epoch: Epoch;
  /**
   * Freeze sets it, and so does learning the next link. From then on this replica pre-accepts
   * nothing in `epoch`.
   */
  readonly frozen: boolean;
  /** Rep of `epoch`, fixed after the freeze; null before. */
  readonly reported: Settled | null;
};
export type ChainRecord = { readonly links: readonly ChainLink[] };
/**
 * What this replica promised and accepted as an acceptor of the one Paxos decree that closes
 * `epoch`.
 */
export type CloseRecord = {
  readonly epoch: Epoch;
  readonly promised: Ballot;
  readonly accepted: { readonly ballot: Ballot; readonly link: ChainLink } | null;
};
/**
 * Only background steps write this record, so every submit can read it without losing a race for
 * it.
 */
export type Progress = {
  /** Everything up to here is executed at this replica. */
  readonly executed: Frontier;
  /**
   * Every instance up to here is executed at every member that is not left behind
   * (spec/TRUNCATION.md), so its record may be dropped.
   */
  readonly globalFloor: Frontier;
};
/**
 * The next free slot, and the epoch in which a slot was last taken. During a snapshot transfer,
 * `next` is the transfer's id, and `epoch` counts its stored pages.
 */
export type SlotsRecord = { readonly next: Slot; readonly epoch: Epoch };
/**
 * The highest durable transaction counter seen of each peer. A peer whose storage was rolled back
 * reports a lower one.
 */
export type PeersRecord = {
  readonly seen: readonly { readonly replica: ReplicaId; readonly counter: number }[];
};

/**
 * The digest of the state at the end of an epoch: exactly the instances of its K and of all earlier
 * epochs are executed.
 */
export type EpochEnd = { readonly epoch: Epoch; readonly digest: string };
/** Digests by which members compare their data (RECONFIGURE 3b and 10a). */
export type EndsRecord = {
  /**
   * This state began as a snapshot that may include instances of epochs up to this one. So it never
   * was the end state of an earlier epoch. 0 if it did not begin as a snapshot.
   */
  readonly snapshotEpoch: Epoch | 0;
  /**
   * Why the data was discarded: at the end of this epoch it differed from that of these voters, or
   * it could not be completed. Null again once the resync is complete.
   */
  readonly resyncCause: { readonly epoch: Epoch; readonly from: readonly ReplicaId[] } | null;
  /** The newest ends, ascending. */
  readonly ends: readonly EpochEnd[];
};

/**
 * The progress of the snapshot transfer with id `copy`: all names up to `upTo` have arrived
 * (RECONFIGURE 3).
 */
export type TransferRecord = { readonly copy: number; readonly upTo: string };

/** Both ends are included. */
export type SlotRange = { readonly replica: ReplicaId; readonly from: number; readonly to: number };
/**
 * A transfer that the replica's own servers run. `driver` is the name of a process, or ""
 * (TRUNCATION 6).
 */
export type ResyncTransfer = {
  readonly driver: string;
  readonly source: ReplicaId | 0;
  readonly cursor: string;
};
/**
 * `discarded` is the progress of the data that a transfer replaces. `gaps` are the slots that a
 * snapshot covered and that have no record here, so pruning skips them (TRUNCATION 9).
 */
export type ResyncRecord = {
  readonly transfer: ResyncTransfer | null;
  readonly discarded: Progress;
  readonly gaps: readonly SlotRange[];
};
export type MemberReport = Readonly<{
  replica: ReplicaId;
  epoch: number;
  floor: Frontier;
  capacityBytes: number;
}>;

/**
 * At least `countedMs` have passed since this replica first had the lease with this number of
 * renewals (LEASES 26).
 */
export type LeaseCount = {
  readonly lease: LeaseId;
  readonly renewals: number;
  readonly countedMs: number;
};
/** One shard of the counts. They are void unless `snapshotEpoch` is that of the `EndsRecord`. */
export type CountsRecord = {
  readonly snapshotEpoch: Epoch | 0;
  readonly counts: readonly LeaseCount[];
};

/** Every record of a replica by kind. `Write` says what each kind has as its id. */
export type Records = {
  instance: InstanceRecord;
  index: IndexRecord;
  value: KeyState;
  idempotency: IdempotencyRecord;
  bucket: BucketState;
  lease: LeaseState;
  replica: ReplicaState;
  chain: ChainRecord;
  close: CloseRecord;
  progress: Progress;
  slots: SlotsRecord;
  peers: PeersRecord;
  disk: StorageRecord;
  ends: EndsRecord;
  copied: TransferRecord;
  processes: ProcessesRecord;
  previous: PreviousRecord;
  counts: CountsRecord;
  reports: { readonly members: readonly MemberReport[] };
  resync: ResyncRecord;
  backup: { readonly takenAtMs: number };
  loss: LossRecord;
};
export type RecordKind = keyof Records;

/** What a pure step may read: the newest state, with the step's own earlier writes. */
export type View = {
  /** `id`: see `Write`. */
  get<K extends RecordKind>(kind: K, id: string): Records[K] | null;
};
/**
 * One record that is written, or dropped where it is null. The id of an instance is `R.SLOT`
 * (`instanceName`), of an index the footprint, of a value the key, of an idempotency record
 * its key, of a bucket `HOUR.BUCKET`, of a lease its id, of `counts` its shard. Every other
 * kind has one record, with id "".
 */
export type Write = {
  [K in RecordKind]: { readonly kind: K; readonly id: string; readonly record: Records[K] | null };
}[RecordKind];
/**
 * The result of a pure step: the reply, and the writes that must be durable before the reply is
 * sent.
 */
export type Step<Reply> = { readonly reply: Reply; readonly writes: readonly Write[] };

/**
 * What one executed instance changed. Watchers and learners follow the stream of these changes, in
 * this replica's order of execution.
 */
export type Change = {
  readonly instance: InstanceId;
  /**
   * Only replicated records (the kinds `value`, `idempotency`, `bucket` and `lease`), in the order
   * in which they were written.
   */
  readonly writes: readonly Write[];
  /**
   * The state that each write of a value replaced, in the same order. Absent: no one watched for
   * them. Only this replica has them.
   */
  readonly previous?: readonly PreviousState[];
  /**
   * Since format 7: when it was proposed, and the state that each tombstone replaced. Only this
   * replica has them.
   */
  readonly details?: { readonly atMs: number; readonly deleted: readonly DeletedState[] };
};
