/** The parameters and results of one lab run. */
import type { Matrix } from "./matrix.ts";

export type Workload = {
  /** Of all operations, in [0, 1]. */
  readonly readShare: number;
  /**
   * Either that share of operations goes to one key and the rest to keys of their own, or keys are
   * drawn by Zipf's law.
   */
  readonly keys:
    | { readonly kind: "conflicts"; readonly share: number }
    | { readonly kind: "zipf"; readonly exponent: number; readonly count: number };
  readonly clientsPerRegion: number;
  /** The open-loop rate per region, with random arrivals. null means closed-loop clients. */
  readonly openPerSecond: number | null;
  readonly valueBytes: number;
};

export type Setting = {
  readonly matrix: Matrix;
  /** The datacenters, a region each. */
  readonly placement: readonly string[];
  readonly protocol: ProtocolName;
  /** Index in `placement`; of use to multi-paxos alone. */
  readonly leader: number;
  /**
   * Index of the datacenter to which all clients send their writes of the hot key. With null, each
   * uses its own.
   */
  readonly hotKeyAt: number | null;
  readonly workload: Workload;
  /** The measured virtual time, and the warm-up before it. */
  readonly seconds: number;
  readonly warmupSeconds: number;
  /**
   * The cost of a request and its response beyond network latency: fixed milliseconds, or
   * measurements that are sampled uniformly.
   */
  readonly overheadMs: number | readonly number[];
  /** The maximum extra delay of a message, as a share of its latency. */
  readonly jitter: number;
  /**
   * Index of a datacenter that is down all the while, or null. Only the shipped protocol is run
   * with one.
   */
  readonly down: number | null;
  readonly seed: number;
};

export const protocolNames = [
  "epaxos-star",
  "epaxos-star-toq",
  "epaxos-star-bounded",
  "epaxos-optimized",
  "epaxos-basic",
  "epaxos-toq",
  "atlas-f1",
  "atlas-f2",
  "tempo-f1",
  "tempo-f2",
  "accord",
  "multi-paxos",
] as const;
export type ProtocolName = (typeof protocolNames)[number];
/** The code that ships, as it is or with something in front of it; the others are models. */
export type ShippedName = Extract<ProtocolName, `epaxos-star${string}`>;
export const isShipped = (name: ProtocolName): name is ShippedName =>
  name.startsWith("epaxos-star");

/** Times are virtual milliseconds. */
export type Operation = {
  readonly number: number;
  readonly datacenter: number;
  readonly key: string;
  readonly isRead: boolean;
  readonly startMs: number;
  commitMs: number | null;
  endMs: number | null;
  /** The key's version that it wrote or read. */
  version: number;
  path: "fast" | "slow" | null;
  /**
   * The length of the dependency chain that had to be executed after it was committed, including
   * itself.
   */
  chain: number;
};

/** A protocol on its replicas. */
export type Cluster = {
  /** Resolves once the cluster accepts requests. */
  form(): Promise<void>;
  /** Resolves when the response arrives, and fills in the operation's fields. */
  run(operation: Operation): Promise<void>;
  /** Of each replica that is up: writes by key in the order in which it executed them. */
  orders(): readonly ReadonlyMap<string, readonly number[]>[];
  /** Since the beginning. */
  traffic(): { readonly messages: number; readonly bytes: number };
  /** Safety violations found so far. */
  readonly problems: string[];
};

export const defaults = {
  workload: {
    readShare: 0,
    keys: { kind: "conflicts", share: 0.02 },
    clientsPerRegion: 16,
    openPerSecond: null,
    valueBytes: 16,
  },
  leader: 0,
  hotKeyAt: null,
  seconds: 10,
  warmupSeconds: 2,
  overheadMs: 0,
  jitter: 0,
  down: null,
  seed: 1,
} as const satisfies Partial<Setting>;
