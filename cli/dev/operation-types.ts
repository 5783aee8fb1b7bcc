/** The requests, results and errors of `epoxy dev add`, `stop` and `start`. */
import type { StoreKind } from "./stores.ts";
import type { DatacenterView } from "./view.ts";

export type Operation =
  | { readonly kind: "add"; readonly region: string | null; readonly store?: StoreKind }
  | { readonly kind: "stop" | "start"; readonly name: string };

export type Voters = {
  readonly total: number;
  readonly running: number;
  /** The number of running voters that writes need. */
  readonly quorum: number;
  /** The names of those that are not running. */
  readonly down: readonly string[];
};

/** `--json` prints this object. The region is absent without `--wan`. */
export type Outcome = {
  readonly datacenter: DatacenterView & { readonly region?: string };
  readonly voters: Voters;
};

export type OperationCode =
  | "noCluster"
  | "badRequest"
  | "unknownDatacenter"
  | "alreadyStopped"
  | "alreadyRunning"
  | "busy"
  | "noQuorum"
  | "coordinatorDown"
  | "tooManyVoters"
  | "nameTaken"
  | "failed";

/** With any code except `failed`, nothing was changed. */
export class OperationError extends Error {
  override readonly name = "OperationError";
  readonly code: OperationCode;
  /** The datacenters to start before a retry. */
  readonly startFirst: readonly string[];
  constructor(code: OperationCode, message: string, startFirst: readonly string[] = []) {
    super(message);
    this.code = code;
    this.startFirst = startFirst;
  }
}
