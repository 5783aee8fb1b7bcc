/**
 * The types of the fault campaign. A suite lists cases, and each case injects one kind of fault
 * into a cluster under load.
 */
import type { Rng } from "../../../sim/random.ts";
import type { Recorder } from "../../support/recorder.ts";
import type { TortureCluster } from "./cluster.ts";
import type { Load } from "./load.ts";

export type Span = {
  readonly name: string;
  /** The affected datacenters. Empty if the fault targets none in particular. */
  readonly at: readonly number[];
  readonly fromMs: number;
  readonly toMs: number;
};

/** One run of a case, with the loaded cluster that it may break. */
export type Run = {
  readonly cluster: TortureCluster;
  /**
   * The case's only source of randomness. The seed repeats its choices, but not the timing of
   * processes.
   */
  readonly rng: Rng;
  readonly recorder: Recorder;
  readonly load: Load;
  /** In front of every key of this run, so that its history begins with absent keys. */
  readonly prefix: string;
  /**
   * A parameter of the case: its default, or the value of `--param NAME=VALUE`.
   * @throws RangeError for an unknown name
   */
  param(name: string): number;
  /** Faults begin before this moment of `performance.now()`; the last one may end later. */
  readonly endMs: number;
  /**
   * Runs a fault on these datacenters, and records its start and end. It lasts until the servers
   * that it restarts listen.
   */
  fault(name: string, at: readonly number[], during: () => Promise<void>): Promise<void>;
  /** Adds to a counter in the report. */
  count(name: string, more?: number): void;
  /** Records a value of which the report shows the maximum. */
  most(name: string, value: number): void;
  /**
   * Announces that the case is about to end a process: by SIGKILL at a failpoint, unless `how` says
   * otherwise.
   */
  expectDeath(how?: string): void;
  /** Records a violation, which fails the run. */
  violation(what: string): void;
};

export type TortureCase = {
  readonly name: string;
  /** One sentence for the report. */
  readonly what: string;
  /** 3 unless given. */
  readonly datacenters?: 1 | 3 | 5;
  /** Server processes of each datacenter, on its one Redis; 1 unless given. */
  readonly servers?: 1 | 2;
  /** Whether peers and clients reach the two servers through HAProxy. Links have no faults then. */
  readonly haproxy?: boolean;
  /** The store of every datacenter; Redis unless given. */
  readonly store?: "postgres";
  /** How long the faults go on, unless the command line says otherwise. */
  readonly seconds: number;
  /** Parameters that the command line may override. */
  readonly params?: Readonly<Record<string, number>>;
  /** Whether peers sign their messages with a shared secret. */
  readonly signed?: boolean;
  /** Returns a prerequisite that this machine lacks, or null. */
  readonly needs?: () => string | null;
  /** The request timeout that clients send to the server; 2000 unless given. */
  readonly timeoutMs?: number;
  /** The longest rest of a client between two operations; as in load.ts unless given. */
  readonly restMsMax?: number;
  /** Whether the cluster is unusable afterwards, so that the next case needs a new one. */
  readonly destroysCluster?: boolean;
  /**
   * A self-check that lost writes are detected: the run fails if none is lost. It runs only if it
   * is named.
   */
  readonly mustLose?: boolean;
  /** Datacenters that the case destroys, and that the final checks skip. */
  readonly lost?: readonly number[];
  /** Injects the faults and ends them all. The cluster must be able to heal once it returns. */
  inject(run: Run): Promise<void>;
};

/**
 * A longer think time for five datacenters, whose fifteen processes share this machine. At full
 * CPU, healing time would measure only the machine.
 */
export const restOfFiveMsMax = 1_000;
