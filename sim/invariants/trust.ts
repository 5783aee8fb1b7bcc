/** What lease holders believe, for lease-rules.ts. */
import type { Key, LeaseId } from "../../protocol/types.ts";

/** A client that holds a lease and has its own clock. */
export type Holder = {
  readonly name: string;
  readonly lease: LeaseId /** By `trueMs`. */;
  validUntilMs: number;
  hasRevoked: boolean;
};

export type Trust = {
  readonly holders: Map<LeaseId, Holder>;
  /** When any replica first executed the expiry or revocation of each lease, by `trueMs`. */
  readonly ended: Map<LeaseId, number>;
  /** The holders that believe they have each lock, with the version of its key. */
  readonly locks: Map<Key, Map<Holder, number>>;
  readonly tokens: Map<Key, number>;
};

export const emptyTrust = (): Trust => ({
  holders: new Map(),
  ended: new Map(),
  locks: new Map(),
  tokens: new Map(),
});
