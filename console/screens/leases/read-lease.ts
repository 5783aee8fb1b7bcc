import { RequestError, type WireBytes } from "../../../epoxy-client/src/client.ts";
import type { Session } from "../../core/session.ts";

/** A lease with one page of its keys. */
export type LeasePage = {
  readonly ttlMs: number;
  readonly leftMs: number;
  readonly keys: readonly WireBytes[];
  readonly cursor: string | null;
  readonly receivedMs: number;
};

export const LEASE_ID = /^[0-9a-f]{32}$/;

/** Returns null if this datacenter has no such lease. @throws RequestError */
export async function readLease(
  session: Session,
  id: string,
  { limit, cursor }: { readonly limit: number; readonly cursor?: string },
  signal: AbortSignal,
): Promise<LeasePage | null> {
  // The id comes from the URL, and becomes part of a path.
  if (!LEASE_ID.test(id)) return null;
  try {
    const page = await session.get<LeasePage>(
      `/v1/leases/${id}`,
      { limit: String(limit), cursor: cursor || undefined },
      signal,
    );
    return { ...page, receivedMs: performance.now() };
  } catch (error) {
    if (error instanceof RequestError && error.code === "leaseNotFound") return null;
    throw error;
  }
}
