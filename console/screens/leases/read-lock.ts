/**
 * Reads a lock from the serving datacenter. `client.lockStatus` is linearizable, so it would fail
 * without a quorum.
 */
import type { LockStatus, WireBytes } from "../../../epoxy-client/src/client.ts";
import { type LockReader, readStatus } from "../../../epoxy-client/src/locks/lock-status.ts";
import type { Session } from "../../core/session.ts";

export type Lock = LockStatus & {
  /**
   * The token of the newest acquisition (spec/LEASES.md step 19). Null without a holder, or if this
   * datacenter does not vote.
   */
  readonly fencingToken: number | null;
};

export async function readLock(
  { client, get }: Session,
  name: WireBytes,
  signal: AbortSignal,
): Promise<Lock> {
  const [entry, base] = await Promise.all([
    client.get(name, { read: "local", signal }),
    get<{ readonly tokenBase: number }>("/console/token-base", {}, signal).catch(() => null),
  ]);
  const reader: LockReader = {
    // The holder and its token come from the same read.
    readKey: async () => ({ key: name, value: null, version: 0, endpoint: "", ...entry }),
    listAll: (options) => client.listAll({ ...options, read: "local" }),
  };
  const status = await readStatus(reader, name, { signal });
  const isHeld = status.holders.some(({ lease }) => lease !== null);
  return {
    ...status,
    fencingToken: isHeld && entry !== null && base !== null ? base.tokenBase + entry.version : null,
  };
}
