/**
 * The system under test, as the whole-stack campaign sees it. The simulator and real processes both
 * implement it.
 */
import type { Client, ClientOptions } from "../../../epoxy-client/src/client.ts";
import type { Runtime } from "../../../epoxy-client/src/core/runtime.ts";
import type { Agent } from "../../../epoxy-client/src/transport/http.ts";
import type { Link } from "../partial.ts";

/** Consul gateways, by their index in `urls`. */
export type Gateways = {
  readonly urls: readonly string[];
  /** The transport of Consul's clients. */
  readonly agent: Agent;
  pause(gateway: number, ms: number): Promise<void>;
  /** Kills it, and restarts it after this time. */
  crash(gateway: number, ms: number): Promise<void>;
  stop(): Promise<void>;
};

/** What an outage with stores of limited capacity needs (outage.ts). */
export type Storage = {
  /** The size of the values with which the log is filled. */
  readonly fillerBytes: number;
  /**
   * Paces those writes so that a minute of log fits, which a store needs even without an outage.
   */
  readonly fillerPauseMs?: number;
  /** Gives every store a capacity that leaves it this much free space. Null removes the limits. */
  limit(freeBytes: number | null): Promise<void>;
  /**
   * Makes the store full until the next `limit`. False for PostgreSQL, whose capacity refuses no
   * write.
   */
  fill(datacenter: number): Promise<boolean>;
  /** Resolves with the function that ends the outage. */
  takeDown(datacenter: number, kind: "partition" | "crash"): Promise<() => void>;
  /**
   * The epoch is 0 during a snapshot transfer. A learner is ready if it serves reads. Rejects while
   * the server is down.
   */
  stateOf(datacenter: number): Promise<{
    readonly epoch: number;
    readonly isReady: boolean;
    readonly logBoundBytes: number;
  }>;
  hasPruned(datacenter: number, instance: string): Promise<boolean>;
};

/** The datacenter that is a learner in the last round of some runs (learners.ts). */
export type Learner = {
  readonly datacenter: number;
  /** Adds it as a learner, or demotes it. */
  create(): Promise<void>;
  /**
   * Adds another learner, and resolves with its datacenter. A firewall separates the two until the
   * first is promoted. Only the simulator has a datacenter to spare.
   */
  createSecond?(): Promise<number>;
  /** Resolves when the change is complete. */
  setRole(role: "learner" | "voter" | "removed"): Promise<void>;
  /** Restores the three voters, if later runs use the same cluster. */
  reset?(): Promise<void>;
};
export type EdgeOptions = Pick<ClientOptions, "readFromLearners" | "keepAlive">;

export type Stack = {
  readonly learner: Learner;
  readonly storage: Storage;
  readonly runtime: Runtime;
  /**
   * The size of the values that the workload writes in bulk, and how many it writes below one
   * prefix.
   */
  readonly bulk: { readonly valueBytes: number; readonly keys: number };
  /** Whether tombstones are purged. A key that is created again may then skip versions. */
  readonly purgesTombstones?: boolean;
  /**
   * Whether a voter is lost or receives a snapshot. No tombstone is purged meanwhile
   * (spec/TOMBSTONES.md).
   */
  isPurgeHeldUp?(): boolean;
  /** A real client with all endpoints, which prefers the datacenter with this number. */
  connect(first: number, options?: EdgeOptions): Client;
  /**
   * A client of only one server of the datacenter. `isSameProcess` is false once that server has
   * stopped or restarted.
   */
  connectToServer(datacenter: number): { readonly client: Client; isSameProcess(): boolean };
  /**
   * Null if the audit log is off. `take` returns what all processes have logged since its last
   * call. The token is that of the clients.
   */
  readonly audit: { readonly tokenName: string | null; take(): string } | null;
  /**
   * Starts a gateway for each of these datacenters, which prefers it and fails over to the others.
   */
  startGateways(
    datacenters: readonly number[],
    options?: readonly EdgeOptions[],
  ): Promise<Gateways>;
  /** Writes the keys as `epoxy import` does. Resolves with whether all were acknowledged. */
  importKeys(
    client: Client,
    entries: readonly { readonly key: string; readonly value: string }[],
  ): Promise<boolean>;

  /** Stops one server of the datacenter. It reads the requests that queued up when it resumes. */
  pause(datacenter: number, ms: number): Promise<void>;
  /** Partitions the datacenter from its peers. Clients still reach it. */
  partition(datacenter: number, ms: number): Promise<void>;
  /** Drops the messages on these directed links between datacenters. */
  cutLinks(links: readonly Link[], ms: number): Promise<void>;
  /**
   * For this long, an operation of its store takes up to `operationMs`. With infinity, the store
   * hangs.
   */
  slowStore(datacenter: number, ms: number, operationMs: number): Promise<void>;
  /** Kills its servers, and restarts them after this time. */
  crash(datacenter: number, ms: number): Promise<void>;
  /** For this long, its client connections are closed when idle and take `connectMs` to open. */
  slowConnects(datacenter: number, ms: number, connectMs: number): Promise<void>;
  /**
   * Kills the databases, cuts their connections, and may empty one. Only real processes have
   * databases that can fail in these ways.
   */
  failDatabases?(): Promise<void>;
  /**
   * Whether those faults are in progress. Each waits for the recovery from the one before, so their
   * total time has no bound.
   */
  areDatabasesFailing?(): boolean;
  /**
   * Starts membership changes, and any faults that only this implementation has. The returned
   * function ends them, and waits for the cluster.
   */
  startChanges(withinMs: number): () => Promise<void>;
  /**
   * Replaces the cluster with a new one that starts from this backup, at the same client addresses.
   */
  restore(backup: Uint8Array): Promise<void>;

  violation(what: string): void;
  count(what: string, times?: number): void;
};
