/**
 * The clients' requests and responses, for the checker. Times are virtual milliseconds on one
 * clock.
 */
import type { ListPage } from "../proposals/api.ts";
import type { Command, EntryOutcome, InstanceId, Key, KeyState } from "../protocol/types.ts";

export type ClientRequest =
  | {
      readonly kind: "propose";
      readonly commands: readonly Command[];
      readonly idempotencyKey: string | null;
      /** The virtual time at which a server reported the hour that the idempotency key names. */
      readonly timeFetchedMs?: number;
    }
  | { readonly kind: "read"; readonly key: Key }
  /** A linearizable list. */
  | {
      readonly kind: "list";
      readonly prefix: string;
      readonly after: Key | null;
      readonly limit: number;
    };

/**
 * done: the proposal's response arrived. refused: the request is guaranteed to have no effect.
 * unknown: it may have taken effect, may do so later, or never (it has no end time).
 */
export type ClientResponse =
  | { readonly kind: "done"; readonly outcome: EntryOutcome }
  | { readonly kind: "read"; readonly state: KeyState }
  | { readonly kind: "listed"; readonly page: ListPage }
  | { readonly kind: "refused"; readonly code: string }
  | { readonly kind: "unknown" };

export type Operation = {
  readonly number: number;
  readonly client: number;
  /** The number of the datacenter to which it was sent. */
  readonly datacenter: number;
  readonly request: ClientRequest;
  readonly startMs: number;
  /**
   * A local page with a bounded age may have an add without an earlier one, so its counters are not
   * checked as reads.
   */
  readonly skipsCounters?: boolean;
  endMs: number | null;
  response: ClientResponse;
  /** The process that responded to a proposal, and the instance that carried it. */
  acknowledged?: { readonly server: string; readonly instance: InstanceId };
};
