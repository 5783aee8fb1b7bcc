/** A failure detector: whether any endpoint reaches a quorum (spec/CONSUL.md step 10a). */

import { RequestError } from "../../epoxy-client/src/core/errors.ts";
import { jsonBody } from "../../epoxy-client/src/kv/commands.ts";
import { otherClusterCode } from "../../epoxy-client/src/transport/cluster-id.ts";
import { pinnedTo } from "../../epoxy-client/src/transport/endpoints.ts";
import {
  isNotEpoxy,
  isOfProxy,
  jsonWith,
  mostInformative,
} from "../../epoxy-client/src/transport/outcome.ts";
import { call, type Transport } from "../../epoxy-client/src/transport/transport.ts";
import { CONSUL_PREFIX } from "../../lib/input/consul-value.ts";
import { type FailureLog, logAndReturn } from "../../server/telemetry/dropped-errors.ts";
import { Refusal } from "../rules/refusal.ts";

/**
 * Rounds are counted instead of time, so that a pause of the gateway costs only one. The first two
 * have timed out by then.
 */
const FAILED_ROUNDS_MAX = 4;
/** Nothing writes this key, so its read waits for no instance. */
const PROBE = {
  method: "POST",
  path: "/v1/reads",
  ...jsonBody({ keys: [`${CONSUL_PREFIX}probe`], read: "linearizable" }),
  effect: "read",
  maxAttempts: 1,
  take: jsonWith<{ entries: unknown }>("entries"),
} as const;

export type Quorum = {
  /**
   * Starts a round of probes, one for each endpoint. Their results also make the client fail over.
   */
  probe(timeoutMs: number): void;
  /** Records other evidence of a quorum. */
  confirm(): void;
  /** Whether a whole round has passed without a successful probe. */
  isSuspected(): boolean;
  /** Aborted once another cluster has taken the place of this one, as after a restore. */
  readonly replaced: AbortSignal;
  /** Runs `read`, but rejects as soon as the quorum counts as lost. */
  failFast<T>(read: () => Promise<T>): Promise<T>;
  /** Runs `read`, but rejects as soon as the quorum is suspected. */
  unlessSuspected<T>(read: () => Promise<T>): Promise<T>;
};

export function createQuorum(transport: Transport, log: FailureLog): Quorum {
  const { endpoints } = transport;
  /** The function that rejects each read, and the condition for that. */
  const inFlight = new Map<(error: Error) => void, () => boolean>();
  const failures = new Map<string, RequestError>();
  /** Since the last evidence of a quorum, including the current one. */
  let rounds = 0;
  const isLost = (): boolean => rounds > FAILED_ROUNDS_MAX;
  const isSuspected = (): boolean => rounds > 1;
  const reason = (): Error =>
    mostInformative([...failures.values()]) ??
    new Refusal(500, "The gateway reaches no datacenter that has a quorum: see epoxy status");

  const replaced = new AbortController();

  /**
   * A single endpoint in another cluster proves nothing: it may be a datacenter from before a
   * restore that was started again. So a majority must be, and no other endpoint may respond.
   */
  function isReplaced(): boolean {
    const errors = endpoints.order().map((url) => failures.get(url));
    const others = errors.filter((error) => error?.code === otherClusterCode).length;
    const silent = errors.filter((error) => error !== undefined && isSilent(error)).length;
    return isLost() && others > silent && others + silent === errors.length;
  }

  function confirm(): void {
    rounds = 0;
    failures.clear();
  }

  async function probeEndpoint(url: string, timeoutMs: number): Promise<void> {
    try {
      await call({ ...transport, endpoints: pinnedTo(endpoints, url) }, { ...PROBE, timeoutMs });
      confirm();
      // After a long partition, the client's own backoff would keep this endpoint demoted for many
      // seconds.
      await endpoints.recheck(url);
    } catch (error) {
      if (!(error instanceof RequestError))
        return logAndReturn(log, "the probe of an endpoint failed", undefined)(error);
      // A server that sheds the probe may serve other reads.
      if (error.status === 429) confirm();
      else failures.set(url, error);
    }
  }

  function failWhen<T>(mustFail: () => boolean, read: () => Promise<T>): Promise<T> {
    if (mustFail()) return Promise.reject(reason());
    return new Promise((resolve, reject) => {
      inFlight.set(reject, mustFail);
      void read()
        .then(resolve, reject)
        .finally(() => inFlight.delete(reject));
    });
  }

  return {
    probe(timeoutMs) {
      rounds++;
      if (isReplaced()) replaced.abort();
      for (const [reject, mustFail] of inFlight) if (mustFail()) reject(reason());
      for (const url of endpoints.order()) void probeEndpoint(url, timeoutMs);
    },
    replaced: replaced.signal,
    confirm,
    isSuspected,
    failFast: (read) => failWhen(isLost, read),
    unlessSuspected: (read) => failWhen(isSuspected, read),
  };
}

/** Whether no server of Epoxy responded. A proxy may have. */
function isSilent({ status, code }: RequestError): boolean {
  return status === null || isNotEpoxy(code) || isOfProxy(status, code);
}
