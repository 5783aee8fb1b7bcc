/**
 * What is measured. A workload that is added to a list here is warmed up, measured and reported.
 */
import type { Load } from "./load.ts";

export const parts = [
  "machine",
  "three",
  "locks",
  "contention",
  "loss",
  "disks",
  "five",
  "width",
] as const;
export type Part = (typeof parts)[number];
export type WarmUpCounts = { readonly writes: number; readonly single: number };

type Requests = Pick<
  Load,
  | "operation"
  | "keysPerRequest"
  | "randomKeys"
  | "conflictShare"
  | "readMode"
  | "readKeys"
  | "intervalMs"
  | "writersEach"
  | "holdMs"
  | "ordered"
>;
export type Workload = Requests & {
  /** Identifies its runs in the JSON file. */
  readonly id: string;
  readonly title: string;
  readonly generator: "go" | "node";
  /** If etcd lacks this workload, the one whose runs stand for etcd. */
  readonly etcdCounterpart?: Workload;
  clients(members: number): number;
  /** The requests of its warm-up. 0 if another workload warms up the same code. */
  warmUp(counts: WarmUpCounts): number;
};

export const batchKeys = 500;
const writes = {
  generator: "go",
  operation: "write",
  keysPerRequest: 1,
  conflictShare: 0,
  warmUp: () => 0,
} as const;
const reads = { ...writes, operation: "read" } as const;
const service = { ...writes, generator: "node" } as const;

function shareOfWrites(share: number): Workload["warmUp"] {
  return (counts) => Math.ceil(share * counts.writes);
}

function readsOf(kind: string, clients: 1 | 64): Workload {
  return {
    ...reads,
    id: `read-${kind}-${clients}`,
    title: `${kind} reads of 10,000 keys, ${clients === 1 ? "one client" : `${clients} clients`}`,
    readKeys: 10_000,
    clients: () => clients,
    warmUp: clients === 1 ? (counts) => Math.ceil(counts.single / 4) : shareOfWrites(0.3),
  };
}
const local64: Workload = { ...readsOf("local", 64), readMode: "local" };
const batches: Workload = {
  ...writes,
  id: "batch",
  title: `batches of ${batchKeys} ascending keys, 6 clients`,
  operation: "batch",
  keysPerRequest: batchKeys,
  clients: () => 6,
  warmUp: shareOfWrites(0.3 / batchKeys),
};

/** In the order of their rounds. Those that add the most keys are last. */
export const onMachine = {
  single: {
    ...writes,
    id: "write-1",
    title: "writes, one client",
    clients: () => 1,
    warmUp: (counts) => counts.single,
  },
  local1: { ...readsOf("local", 1), readMode: "local" },
  linearizable1: readsOf("linearizable", 1),
  local64,
  optimistic64: { ...readsOf("optimistic", 64), readMode: "optimistic", etcdCounterpart: local64 },
  linearizable64: readsOf("linearizable", 64),
  reads: {
    ...reads,
    id: "read-64",
    title: "linearizable reads of one key, 64 clients",
    clients: () => 64,
    warmUp: shareOfWrites(0.2),
  },
  // After the other reads of its turn, because its barriers go on for a while.
  bounded64: { ...readsOf("bounded", 64), readMode: "bounded", etcdCounterpart: local64 },
  writes64: {
    ...writes,
    id: "write-64",
    title: "writes, 64 clients",
    clients: () => 64,
    warmUp: shareOfWrites(1),
  },
  writes256: { ...writes, id: "write-256", title: "writes, 256 clients", clients: () => 256 },
  service64: {
    ...service,
    id: "service-64",
    title: "a Node service, 64 calls",
    clients: () => 64,
    warmUp: shareOfWrites(0.2),
  },
  service256: {
    ...service,
    id: "service-256",
    title: "a Node service, 256 calls",
    clients: () => 256,
  },
  batches,
  randomBatches: {
    ...batches,
    id: "batch-random",
    title: `batches of ${batchKeys} random keys, 6 clients`,
    randomKeys: true,
  },
} as const satisfies Record<string, Workload>;

/** The batches again, through the relay, which counts their bytes. */
export const countedBatches: Workload = {
  ...batches,
  id: "batch-bytes",
  title: "batches through the relay",
};

/** Each of these needs a quorum, so its latency cannot be below the network's limit. */
export const acrossRegions = {
  single: {
    ...writes,
    id: "region-write-1",
    title: "writes, 1 client a region",
    clients: (n) => n,
    warmUp: (counts) => counts.single,
  },
  reads: {
    ...reads,
    id: "region-read-1",
    title: "linearizable reads, 1 client a region",
    clients: (n) => n,
    warmUp: shareOfWrites(0.05),
  },
  many: {
    ...writes,
    id: "region-write-16",
    title: "writes, 16 clients a region",
    clients: (n) => 16 * n,
  },
  conflicts: {
    ...writes,
    id: "region-conflict-16",
    title: "writes, 16 clients a region, 25 % conflicts",
    conflictShare: 0.25,
    clients: (n) => 16 * n,
    warmUp: shareOfWrites(0.05),
  },
} as const satisfies Record<string, Workload>;

/** The times of a sync in the part `disks`, in ms, and its workloads. */
export const syncTimesMs: readonly number[] = [3, 8];
export const onDisks: readonly Workload[] = [acrossRegions.single, acrossRegions.many];

const cycles: Workload = {
  ...writes,
  id: "lock-cycle",
  title: "acquire and release",
  operation: "lock",
  clients: (n) => n,
  warmUp: (counts) => Math.ceil(counts.single / 4),
};
const handOvers: Workload = {
  ...writes,
  id: "lock-hand-over",
  title: "hand-over",
  operation: "hand-over",
  // Longer than a waiter of either store takes to begin its watch.
  holdMs: 700,
  // More waiters at one member would wait for each other's linearizable reads.
  clients: (n) => n,
  warmUp: (counts) => Math.ceil(counts.single / 20),
};

/** etcd's recipe is in its Go client, and Epoxy's in its client for Node.js. */
export const withLocks: readonly Workload[] = [cycles, handOvers].flatMap((etcd): Workload[] => [
  { ...etcd, generator: "node", etcdCounterpart: etcd },
  {
    ...etcd,
    id: `${etcd.id}-ordered`,
    title: `${etcd.title}, ordered`,
    generator: "node",
    ordered: true,
    etcdCounterpart: etcd,
  },
]);

/** Both stores have their Go client. Epoxy's servers keep the queue. */
export const contended = {
  ...writes,
  id: "lock-contended",
  title: "one ordered lock, 10 waiters a region",
  operation: "contend",
  holdMs: 10,
  clients: (n) => 10 * n,
  warmUp: (counts) => Math.ceil(counts.single / 4),
} as const satisfies Workload;

/**
 * The warm-up for the loss of a region. Few clients, so that each write has its own instance, as it
 * has under that light load.
 */
export const beforeLoss: Workload = {
  ...acrossRegions.conflicts,
  id: "region-conflict-2",
  title: "writes, 2 clients a region, 25 % conflicts",
  clients: (n) => 2 * n,
  warmUp: (counts) => counts.single,
};

/**
 * 100 reads a second in each region. The interval is longer than a linearizable read of Epoxy, so
 * its slow reads do not lower the rate.
 */
export const readsBesideWrites = { readersEach: 25, intervalMs: 250, writersEach: 4 } as const;
const { readersEach, ...pacing } = readsBesideWrites;
const pacedReads = {
  ...reads,
  ...pacing,
  clients: (members: number) => readersEach * members,
  warmUp: (counts: WarmUpCounts) => Math.min(counts.writes, 10_000),
};

/** In the order of a turn. The bounded reads are last, because their barriers go on for a while. */
export const underWrites = {
  linearizable: {
    ...pacedReads,
    id: "region-read-linearizable",
    title: "linearizable",
    warmUp: shareOfWrites(0.05),
  },
  local: {
    ...pacedReads,
    id: "region-read-local",
    title: "local (etcd: serializable)",
    readMode: "local",
  },
  bounded: {
    ...pacedReads,
    id: "region-read-bounded",
    title: "maxAgeMs=1000",
    readMode: "bounded",
  },
} as const satisfies Record<string, Workload>;
