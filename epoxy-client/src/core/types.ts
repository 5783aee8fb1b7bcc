/** The JSON requests and responses of the HTTP API. */
import type { WireBytes } from "./bytes.ts";

/** A value, null for an absent key, or any value with this version. */
export type ExpectedState = WireBytes | null | { readonly version: number };
/** `expectNoneOf: [null]`: the key must exist. `expectPermanent`: it must have no lease. */
export type Expect =
  | { readonly expectOneOf: readonly ExpectedState[] }
  | { readonly expectNoneOf: readonly ExpectedState[] }
  | { readonly expectVersion: number }
  | { readonly expectPermanent: true };

export type SimpleCommandJson =
  | {
      readonly kind: "set";
      readonly key: WireBytes;
      readonly value: WireBytes | null;
      readonly lease?: string;
    }
  | ({
      readonly kind: "checkAndSet";
      readonly key: WireBytes;
      readonly newValue: WireBytes | null;
      readonly lease?: string;
    } & Expect)
  | { readonly kind: "delete"; readonly key: WireBytes }
  | {
      readonly kind: "add";
      readonly key: WireBytes;
      readonly delta: number | string;
      /**
       * With a limit, the result has the sum as its `value`. Past it, the result is that of a
       * checkAndSet whose condition is not met.
       */
      readonly min?: number | string;
      readonly max?: number | string;
    }
  | { readonly kind: "get"; readonly key: WireBytes };

export type TxnJson = {
  readonly kind: "txn";
  readonly checks: readonly ({ readonly key: WireBytes } & Expect)[];
  readonly commands: readonly SimpleCommandJson[];
};
export type CommandJson = SimpleCommandJson | TxnJson;

export type ResultJson =
  | {
      readonly ok: true;
      readonly version?: number;
      readonly value?: WireBytes | null;
      readonly results?: readonly ResultJson[];
      readonly lease?: string;
    }
  | {
      readonly ok: false;
      readonly error: "expectedValueDoesNotMatch";
      readonly current: WireBytes | null;
      readonly version: number;
    }
  | {
      readonly ok: false;
      readonly error: "checkFailed";
      readonly failed: number;
      readonly current: WireBytes | null;
      readonly version: number;
    }
  | { readonly ok: false; readonly error: "notACounter" }
  /**
   * Only for a command with a lease. It has no other fields. They are named so that a program can
   * read `current` and `version` of any failure but `notACounter`.
   */
  | {
      readonly ok: false;
      readonly error: "leaseNotFound";
      readonly current?: undefined;
      readonly version?: undefined;
    };

export type ProposalResponse = {
  readonly instance: string;
  readonly path: "fast" | "slow" | "recovered";
  readonly results: readonly ResultJson[];
};
export type WriteResponse = { readonly version: number; readonly instance: string };
/** A key that has a value. `lease`: the id of the lease that it is attached to, if any. */
export type KeyResponse = {
  readonly key: WireBytes;
  readonly value: WireBytes;
  readonly version: number;
  readonly lease?: string;
};
/** `read`: how a read with `maxAgeMs` was served. Other reads do not have it. */
export type Served = { readonly read?: "local" | "linearizable" };
export type ListResponse = Served & {
  readonly entries: readonly KeyResponse[];
  readonly cursor: string | null;
  /** With `contains`: the number of keys whose values were searched for this page. */
  readonly searched?: number;
};

export type ReadMode = "linearizable" | "local" | "optimistic";
export type MemberStatus = "joining" | "learning" | "active" | "leaving";
export type Member = {
  readonly id: number;
  readonly name: string;
  readonly status: MemberStatus;
  readonly peerUrl: string;
  readonly apiUrl: string;
};
export type Reconfiguration = {
  readonly generation: number;
  readonly phase:
    | "checking"
    | "learning"
    | "freezing"
    | "closing"
    | "draining"
    | "activating"
    | "settled";
  /** When the cluster last became settled, or stopped being settled, in milliseconds since 1970. */
  readonly since: number;
  readonly detail: string;
  /** What `detail` says, for programs. */
  readonly steps: readonly ReconfigurationStep[];
  /** Ranges of generations that are not done, because the coordinator has dropped a request. */
  readonly dropped?: readonly { readonly from: number; readonly to: number }[];
  readonly workflowUrl: string | null;
};
/** What one datacenter does or waits for in a membership change. */
export type ReconfigurationStep = {
  readonly name: string;
  /** The stage, such as `healthCheck` or `learning`. Later releases may add codes. */
  readonly code: string;
  /** The stage in words. */
  readonly stage: string;
  /**
   * How many log entries it is behind the voters. null: it is not learning, or that is not known
   * yet.
   */
  readonly lag: number | null;
  /** The last error of this stage, which is being retried. */
  readonly error: string | null;
};
/** A field is null if the responding datacenter is still joining, and does not know it yet. */
export type ClusterResponse = {
  readonly clusterId: string | null;
  readonly name: string | null;
  readonly epoch: number;
  /** Which records, commands and voting rules the cluster may use. */
  readonly format: number;
  /** Whether tombstones are purged after a day or two. */
  readonly forgetsDeletedKeys: boolean;
  /**
   * The tombstones in the responding datacenter, and about how many bytes of its store they take.
   * null: not counted yet.
   */
  readonly deletedKeys: { readonly count: number; readonly bytes: number } | null;
  /** The database of the responding datacenter's store. Others may use the other one. */
  readonly store: "Redis" | "PostgreSQL";
  readonly coordinator: number | null;
  readonly replica: { readonly id: number | null; readonly status: string };
  readonly replicas: readonly Member[];
  readonly reconfiguration: Reconfiguration | null;
};
export type ChangeResponse = { readonly generation: number; readonly id?: number };
export type UpgradeResponse = { readonly format: number; readonly epoch: number };
export type FoundingMember = { readonly name: string; readonly peerUrl: string };
export type InitResponse = {
  readonly clusterId: string;
  /** Whether this request formed the cluster. If not, it changed nothing. */
  readonly created: boolean;
  /** The datacenter whose restored backup the cluster began with, if this request formed it. */
  readonly restoredFrom?: string;
  /** Whether the cluster still waits for its founding members to vote, and so serves no client. */
  readonly forming: boolean;
  /** Whether a listed member reports that the cluster purges tombstones. */
  readonly purgesTombstones?: boolean;
  /** For each listed datacenter that will not join by itself, why, and what to do. */
  readonly outside: readonly string[];
  /** For each other listed datacenter that does not serve, why. */
  readonly waitingFor: readonly string[];
};
export type RejoinResponse = ChangeResponse & {
  /**
   * `inProgress`: an earlier request began it. `notNeeded`: the datacenter has its data and serves.
   */
  readonly status: "started" | "inProgress" | "notNeeded";
  /** The id that the datacenter had with its lost data. */
  readonly replaces?: number;
  /** Whether the coordinator has moved to the datacenter that received the request. */
  readonly tookOver: boolean;
};
export type NewMember = {
  readonly name: string;
  readonly peerUrl: string;
  readonly apiUrl: string;
  readonly voter?: boolean;
};

/** One instance as one replica knows it. */
export type InstanceResponse = {
  readonly status: string;
  readonly epoch?: number;
  readonly ballot?: { readonly epoch: number; readonly counter: number; readonly replica: number };
  /** null: this replica does not know the commands. */
  readonly commands?: readonly CommandJson[] | null;
  readonly nop?: boolean;
  /**
   * The instances that this one depends on: in each column, all up to the one in `floor`, and those
   * in `explicit`.
   */
  readonly deps?: { readonly floor: readonly string[]; readonly explicit: readonly string[] };
  readonly seq?: number | null;
  readonly resubmittedAs?: string;
};

/**
 * `put` and `delete`: the key was changed. A delete is reported even if the key was absent before.
 * `gap`: changes before this point may be missing, so list the keys again.
 */
export type WatchEvent = {
  /** Opaque. As `after` of a new watch, it continues after this event. */
  readonly id: string;
} & (
  | { readonly event: "put"; readonly data: ChangedKey<WireBytes> }
  | { readonly event: "delete"; readonly data: ChangedKey<null> }
  | { readonly event: "gap"; readonly data: null }
);
/**
 * Every write that was acknowledged, anywhere, more than `ageMs` before this event precedes it in
 * the stream.
 */
export type ProgressEvent = {
  readonly id: string;
  readonly event: "progress";
  readonly data: { readonly ageMs: number };
};
/**
 * The puts and deletes of one or more whole transactions, in order. As `after` of a new watch, `id`
 * continues after all of them.
 */
export type BatchEvent = {
  readonly id: string;
  readonly event: "batch";
  readonly data: readonly Exclude<WatchEvent, { event: "gap" }>[];
};
export type ChangedKey<Value> = {
  readonly key: WireBytes;
  readonly value: Value;
  readonly version: number;
  readonly instance: string;
  readonly lease?: string;
  /**
   * The key's previous state, if the watch requested it. Absent if the datacenter did not keep it:
   * see the option `previous`.
   */
  readonly previous?: { readonly value: WireBytes | null; readonly version: number };
};
