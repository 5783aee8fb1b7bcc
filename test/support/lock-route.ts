/** The request with which a program without a client library waits for an ordered lock. */
import { jsonBody } from "../../epoxy-client/src/kv/commands.ts";
import { type Call, jsonWith } from "../../epoxy-client/src/transport/outcome.ts";
import { call, type Transport } from "../../epoxy-client/src/transport/transport.ts";

export type Acquired = { ok: boolean; token: number; version: number };

/** Sends one request through a TypeScript client's transport. */
export function sendAcquire(
  transport: Transport,
  lease: { readonly id: string },
  body: object,
  options: Partial<Call<Acquired>> = {},
): Promise<Acquired> {
  return call(transport, {
    method: "POST",
    path: `/v1/leases/${lease.id}/acquire`,
    ...jsonBody({ handOver: true, waitMs: 2_250, ...body }),
    effect: "idempotent",
    needs: "proposal",
    take: jsonWith<Acquired>("ok"),
    ...options,
  });
}
