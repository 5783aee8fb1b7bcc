/**
 * Decides which requests share an HTTP request, whose overhead exceeds the cost of their content on
 * both sides. No request is delayed to fill a batch: those of one event loop turn leave together at
 * its end, and callers that got their responses together tend to send their next requests together.
 */

import { exchange, type Ports, type Received } from "./http.ts";
import {
  type EndpointRequest,
  type Multiplexed,
  sendMultiplexed,
  serializeRequest,
} from "./multiplexed.ts";
import { createPending, NoResponse } from "./pending.ts";

/** Sends the requests to one endpoint. */
export type Multiplexer = {
  /** @throws NoResponse */
  send(outgoing: EndpointRequest): Promise<Received>;
  /**
   * Accepts no more requests, and waits for the multiplexed ones, some of which may still have to
   * be resent on their own.
   */
  close(): Promise<void>;
};
type Group = { readonly members: Multiplexed[]; chars: number; abort: (cause: Error) => void };

/** Sent in every response of a server: the maximum number of requests in one. */
const multiplexHeader = "epoxy-joins";
/** A request with a larger body or response is sent on its own, to avoid head-of-line blocking. */
const bytesMax = 16 * 1024;
const charsMax = 64 * 1024;
/**
 * Multiplexing is suspended this long after a group has failed as a whole, since a proxy may be
 * blocking it.
 */
const aloneMs = 5_000;
const largeMax = 1_000;

export function createMultiplexer(ports: Ports, endpoint: string): Multiplexer {
  const { agent, runtime } = ports;
  const base = endpoint.replace(/(?<!\/)\/+$/, "");
  const newGroup = (): Group => ({ members: [], chars: 0, abort: () => undefined });
  const sizes = createSizeEstimates();
  let inFlight = 0;
  let groupMax = 0;
  let aloneUntilMs = 0;
  let next = newGroup();
  /** The number of multiplexed calls in flight. */
  let multiplexedCalls = 0;
  let onDrained = (): void => undefined;
  let isClosed = false;

  async function sendAlone(outgoing: EndpointRequest): Promise<Received> {
    inFlight++;
    try {
      const response = await exchange(ports, httpRequestOf(base, outgoing));
      groupMax = Number(response.headers[multiplexHeader]) || 0;
      sizes.record(outgoing, response);
      return response;
    } finally {
      inFlight--;
    }
  }

  function mayMultiplex(outgoing: EndpointRequest, nowMs: number): boolean {
    if (inFlight === 0 || groupMax < 2 || nowMs < aloneUntilMs) return false;
    return sizes.fitsInGroup(outgoing);
  }

  function addToGroup(outgoing: EndpointRequest): Promise<Received | null> {
    const group = next;
    const { members } = group;
    const one = {
      outgoing,
      text: serializeRequest(outgoing),
      pending: createPending<Received | null>(runtime, outgoing, (cause) => group.abort(cause)),
    };
    if (members.push(one) === 1) runtime.atEndOfTurn(() => flush());
    group.chars += one.text.length;
    if (members.length >= groupMax || group.chars > charsMax) flush();
    return one.pending.response;
  }

  /** @param fewest with fewer requests, each is sent alone, a little later */
  function flush(fewest = 2): void {
    const group = next;
    next = newGroup();
    const wanted = group.members.filter(({ pending }) => !pending.isOver());
    if (wanted.length < fewest) return wanted[0]?.pending.resolve(null);
    inFlight++;
    group.abort = sendMultiplexed(agent, base, wanted, (hadResponses) => {
      inFlight--;
      if (!hadResponses) aloneUntilMs = runtime.nowMs() + aloneMs;
    });
  }

  async function sendInGroup(outgoing: EndpointRequest, startMs: number): Promise<Received> {
    multiplexedCalls++;
    try {
      const response = await addToGroup(outgoing);
      if (response !== null) return response;
      return await sendAlone({
        ...outgoing,
        timeoutMs: Math.max(1, Math.round(outgoing.timeoutMs - (runtime.nowMs() - startMs))),
      });
    } finally {
      if (--multiplexedCalls === 0) onDrained();
    }
  }

  return {
    send(outgoing) {
      if (isClosed)
        return Promise.reject(new NoResponse("closed", false, new Error("the client is closed")));
      const startMs = runtime.nowMs();
      if (mayMultiplex(outgoing, startMs)) return sendInGroup(outgoing, startMs);
      // Requests leave in the order of the calls: a write must not overtake the one before it to
      // the same key.
      if (next.members.length > 0) flush(1);
      return sendAlone(outgoing);
    },
    close() {
      isClosed = true;
      return new Promise((resolve) => {
        onDrained = resolve;
        if (multiplexedCalls === 0) resolve();
      });
    },
  };
}

function httpRequestOf(base: string, outgoing: EndpointRequest) {
  const { method, path, common, body, timeoutMs, graceMs, signal, cancellation } = outgoing;
  const headers = Object.assign({}, common, outgoing.headers);
  return {
    method,
    url: `${base}${path}`,
    headers,
    body,
    timeoutMs,
    graceMs,
    signal,
    cancellation,
    needsNewConnection: outgoing.needsNewConnection,
    isLongPoll: outgoing.isLongPoll,
  };
}

/** Predicts the size of a response from the last response to the same request. */
function createSizeEstimates() {
  /** Requests whose last response was large. */
  const large = new Set<string>();
  return {
    record(outgoing: EndpointRequest, { bytes }: Received): void {
      const isLarge = bytes.length > bytesMax;
      if (!isSmall(outgoing) || (!isLarge && large.size === 0)) return;
      if (!isLarge) return void large.delete(nameOf(outgoing));
      if (large.size >= largeMax) large.clear();
      large.add(nameOf(outgoing));
    },
    fitsInGroup(outgoing: EndpointRequest): boolean {
      return isSmall(outgoing) && (large.size === 0 || !large.has(nameOf(outgoing)));
    },
  };
}

function isSmall({ canMultiplex, body }: EndpointRequest): boolean {
  return canMultiplex && (body?.length ?? 0) <= bytesMax;
}

/** Omits the value of a write, since the response does not depend on it. */
function nameOf({ method, path, body }: EndpointRequest): string {
  return `${method} ${path} ${typeof body === "string" ? body : ""}`;
}
