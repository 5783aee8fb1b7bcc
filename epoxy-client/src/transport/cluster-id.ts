/**
 * Pins a client to the cluster that served its first call. Another cluster may have other data,
 * even at the same address. Probes do not count, since they also reach endpoints that no call would
 * use.
 */
import {
  type Failure,
  NothingHappened,
  OutcomeUnknown,
  type RequestError,
} from "../core/errors.ts";
import type { Call, EndpointResponse } from "./outcome.ts";

export type OwnCluster = {
  /**
   * The header that makes a server of another cluster refuse the request. Empty before the first
   * response.
   */
  headers(): Readonly<Record<string, string>>;
  isKnown(): boolean;
  /** Records the response to a call. The first one that was served pins the cluster. */
  served(response: Pick<EndpointResponse, "status" | "headers">): void;
  /** Whether these response headers name another cluster. */
  isOther(headers: EndpointResponse["headers"]): boolean;
};

const name = "epoxy-cluster";
export const otherClusterCode = "otherCluster";

/** undefined: the response is that of a proxy, or of a server that is in no cluster yet. */
export function clusterIdOf({ headers }: Pick<EndpointResponse, "headers">): string | undefined {
  return headers[name];
}

export function createOwnCluster(): OwnCluster {
  let own: string | undefined;
  return {
    headers: () => (own === undefined ? {} : { [name]: own }),
    isKnown: () => own !== undefined,
    served({ status, headers }) {
      if (status < 500 && status !== 421) own ??= headers[name];
    },
    isOther(headers) {
      const id = headers[name];
      return id !== undefined && own !== undefined && id !== own;
    },
  };
}

/** The error for a response from another cluster. */
export function otherCluster(
  { endpoint, status, headers }: Omit<EndpointResponse, "bytes">,
  { effect }: Pick<Call<unknown>, "effect">,
): RequestError {
  // Any other status means that the request was sent before this client knew its cluster.
  const isNothing = effect === "read" || status === 421;
  const what = isNothing ? "nothing was done there" : "the request may have been applied there";
  const failure: Failure = {
    code: otherClusterCode,
    message: `${endpoint} now belongs to another cluster than the one that this client began with: ${what}. If that cluster was restored from a backup, create a new client, which takes the new one`,
    status,
    endpoint,
    details: { clusterId: headers[name] },
  };
  return isNothing ? new NothingHappened(failure) : new OutcomeUnknown(failure);
}
