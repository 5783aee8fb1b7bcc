/**
 * The interface of the two load generators: go/load.go, and service.ts for the client libraries of
 * Node.js.
 */

/** Closed loops. Keys have 16 bytes and values 64. */
export type Load = {
  readonly store: "etcd" | "epoxy";
  readonly endpoints: readonly string[];
  /** Spread evenly over the endpoints, from the first. */
  readonly clients: number;
  /**
   * Writes and batches have new keys. Reads are of preloaded keys, and fail if they find no value.
   *
   * `lock` acquires and releases a lock that no other client wants. In a `hand-over`, the client
   * waits for a holder at the previous endpoint, and the latency is from the start of the release
   * until it has the lock. These two have no ramp, and a failure ends the run.
   *
   * With `contend`, all clients take one ordered lock in a loop. Each acquisition is a request, and
   * its latency is from the start of the previous holder's release. A failure ends the run.
   *
   * With `event`, one client writes `count` keys, one in each `intervalMs`. The latency is from a
   * write's response to its event at a watcher of the same endpoint, and may be negative.
   * `watched-write` is `write` with a watcher at each endpoint. A missing event ends either run.
   */
  readonly operation:
    | "write"
    | "read"
    | "batch"
    | "lock"
    | "hand-over"
    | "contend"
    | "event"
    | "watched-write";
  readonly keysPerRequest: number;
  /** Without it, each client's new keys ascend. */
  readonly randomKeys?: boolean | undefined;
  /** The share of writes that go to one common key. */
  readonly conflictShare: number;
  /**
   * Without it, reads are linearizable. `bounded` has `maxAgeMs=1000`. In etcd each of these is a
   * serializable read.
   */
  readonly readMode?: "local" | "optimistic" | "bounded" | undefined;
  /** The number of keys from which each read chooses uniformly. Default 1. */
  readonly readKeys?: number | undefined;
  /**
   * In a timed run, each client begins one request in this interval, so that slow requests are as
   * frequent as fast ones.
   */
  readonly intervalMs?: number | undefined;
  /**
   * In a timed run, this many more clients at each endpoint write new keys. Their latencies are not
   * measured.
   */
  readonly writersEach?: number | undefined;
  /** How long a lock is held. Before a `hand-over`, it is held for up to a quarter more. */
  readonly holdMs?: number | undefined;
  /** The option of Epoxy's `lock`. etcd's locks are always ordered. */
  readonly ordered?: boolean | undefined;
} & Length;

/**
 * A number of successful requests, or a time. The ramp begins when every client has had a response,
 * and is not measured.
 */
export type Length =
  { readonly count: number } | { readonly rampSeconds: number; readonly seconds: number };

/**
 * Of the requests that succeeded in the measured period. A failed request is retried, and its
 * latency includes all attempts.
 */
export type Latencies = {
  readonly requests: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
};
export type Measured = Latencies & {
  readonly seconds: number;
  /** The failed attempts of the whole run, including its ramp. */
  readonly failed: number;
  readonly firstError: string;
  /** The share of bounded reads that were served locally. Other runs do not have it. */
  readonly localShare?: number;
  /**
   * For each endpoint that had clients. Empty for a client library, which chooses its endpoint
   * itself.
   */
  readonly endpoints: readonly Latencies[];
};

/** A generator reports the bounds of the measured period, so that CPU times can be read then. */
export type LoadEvent = "begin" | "end";
