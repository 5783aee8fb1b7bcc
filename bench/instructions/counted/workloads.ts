/** The fixed workloads. Keys have 16 bytes, and values have 64. */

export type Workload = {
  readonly name: "crowd" | "write" | "batch" | "ascending" | "read";
  readonly title: string;
  /** Closed-loop clients, spread over the datacenters. */
  readonly clients: number;
  /** The keys of one request. */
  readonly keys: number;
  /** Numbers of requests. */
  readonly warmUp: number;
  readonly measured: number;
  /**
   * The virtual time of one request, and the load that the servers see. Both are as on two cores,
   * and decide batching and background work.
   */
  readonly requestMs: number;
  readonly busyShare: number;
};

export const workloads: readonly Workload[] = [
  {
    name: "crowd",
    title: "a write among 64",
    clients: 64,
    keys: 1,
    warmUp: 7_000,
    measured: 4_000,
    requestMs: 0.3,
    busyShare: 0.5,
  },
  {
    name: "write",
    title: "one client's write",
    clients: 1,
    keys: 1,
    warmUp: 2_000,
    measured: 1_000,
    requestMs: 2.5,
    busyShare: 0.4,
  },
  {
    name: "read",
    title: "one client's read",
    clients: 1,
    keys: 1,
    warmUp: 2_000,
    measured: 1_000,
    requestMs: 1,
    busyShare: 0.4,
  },
  {
    name: "batch",
    title: "a random key in a batch of 500",
    clients: 3,
    keys: 500,
    warmUp: 32,
    measured: 24,
    requestMs: 40,
    busyShare: 0.5,
  },
  {
    name: "ascending",
    title: "an ascending key in a batch of 500",
    clients: 3,
    keys: 500,
    warmUp: 16,
    measured: 24,
    requestMs: 40,
    busyShare: 0.5,
  },
];

export function scaled(workload: Workload, scale: number): Workload {
  return {
    ...workload,
    warmUp: Math.ceil(workload.warmUp * scale),
    measured: Math.ceil(workload.measured * scale),
  };
}
