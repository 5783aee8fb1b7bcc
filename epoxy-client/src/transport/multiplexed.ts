/**
 * Multiplexes several requests in one `POST /v1/joined`. Each gets its own response line, as soon
 * as the server has it.
 */
import { toShortWire } from "../core/bytes.ts";
import { type Agent, concatenate, type Received, type Request } from "./http.ts";
import type { Limits, Pending } from "./pending.ts";

/** A request to an endpoint. A body in text is JSON. */
export type EndpointRequest = Omit<Request, "url"> &
  Limits & {
    readonly path: string;
    /** The headers that all requests of the client have. */
    readonly common: Request["headers"];
    readonly canMultiplex: boolean;
  };
/**
 * `pending` resolves with null if the request must be resent on its own. The server has then
 * changed nothing.
 */
export type Multiplexed = {
  readonly outgoing: EndpointRequest;
  readonly text: string;
  readonly pending: Pending<Received | null>;
};

type Line = {
  readonly request: number;
  readonly status: number;
  readonly retryAfter?: number;
  readonly body: unknown;
  readonly alone?: true;
};
/** `hadResponses`: false if the requests failed as a group. */
type Ended = (hadResponses: boolean) => void;

/**
 * A proxy may send these after forwarding the requests, or a server for all of them. After any
 * other 4xx, nothing was done.
 */
const toAll = new Set([408, 421, 429, 499]);
const noBytes = new Uint8Array(0);
const NEWLINE = 0x0a;
const decoder = new TextDecoder();

/**
 * @returns a function to call when one of the requests is aborted: the connection is closed once no
 *   other awaits a response
 */
export function sendMultiplexed(
  agent: Agent,
  base: string,
  members: readonly Multiplexed[],
  ended: Ended,
): (cause: Error) => void {
  const waiting = () => members.filter(({ pending }) => !pending.isOver());
  let isSent = false;
  let isReplaced = false;
  /** Why a request was aborted. Its response may never come, and would keep the connection open. */
  let abandoned: Error | null = null;
  const endAll = (hadResponses: boolean, end: (pending: Multiplexed["pending"]) => void) => {
    if (isReplaced) return;
    abandoned = null;
    ended(hadResponses);
    for (const { pending } of waiting()) end(pending);
  };
  /**
   * A call that ended while the connection was opening has reported NothingHappened. A body that
   * contains it must never be sent.
   */
  const isWanted = (): boolean => {
    if (isReplaced) return false;
    const { length } = waiting();
    if (isSent || length === 0 || length === members.length) return length > 0;
    isReplaced = true;
    // Not from within the agent's callback.
    queueMicrotask(() => {
      if (waiting().length === 0) ended(true);
      else onAborted = sendMultiplexed(agent, base, waiting(), ended);
    });
    return false;
  };
  const abortIfUnused = (): void => {
    if (abandoned !== null && waiting().length === 0) abort(abandoned);
  };
  let onAborted = (cause: Error): void => {
    abandoned = cause;
    abortIfUnused();
  };
  const read = createReader(members);
  const chunks: Uint8Array[] = [];
  let start: Pick<Received, "status" | "headers"> = { status: 0, headers: {} };
  let hasLines = false;
  const request: Request = {
    method: "POST",
    url: `${base}/v1/joined`,
    headers: { "content-type": "application/json", ...members[0]?.outgoing.common },
    body: `{"requests":[${members.map(({ text }) => text).join(",")}]}`,
    needsNewConnection: members.some(({ outgoing }) => outgoing.needsNewConnection),
  };
  const abort = agent.dispatch(request, {
    isWanted,
    onSend() {
      isSent = true;
      for (const { pending } of members) pending.begin();
    },
    onResponse(status, headers) {
      start = { status, headers };
      hasLines =
        status === 200 && headers["content-type"]?.startsWith("application/x-ndjson") === true;
    },
    onData(chunk) {
      if (hasLines) read(chunk, start.headers);
      else chunks.push(chunk);
      if (abandoned !== null) queueMicrotask(abortIfUnused);
    },
    onEnd() {
      const { status } = start;
      if (hasLines)
        return endAll(true, ({ fail }) => fail("lost", new Error("the response ended too early")));
      const isNothing = status >= 400 && status < 500 && !toAll.has(status);
      // Any other 2xx is not a response to these requests.
      const whole = {
        ...start,
        bytes: concatenate(chunks),
        ...(status < 300 ? { json: null } : {}),
      };
      return endAll(false, ({ resolve }) => resolve(isNothing ? null : whole));
    },
    onError: (why, cause) =>
      endAll(why !== "lost" || waiting().length === 0, ({ fail }) => fail(why, cause)),
  });
  return (cause) => onAborted(cause);
}

/** Serializes the request as an element of a multiplexed one. */
export function serializeRequest({ method, path, headers, body }: EndpointRequest): string {
  const content =
    body === undefined
      ? ""
      : `,"body":${typeof body === "string" ? body : JSON.stringify(toShortWire(body))}`;
  return `{"method":"${method}","path":${JSON.stringify(path)},"headers":${JSON.stringify(headers)}${content}}`;
}

/** Dispatches each response line to its request. */
function createReader(members: readonly Multiplexed[]) {
  /** The pieces of a line that has not ended yet. */
  let pieces: Uint8Array[] = [];
  return (chunk: Uint8Array, headers: Received["headers"]): void => {
    const end = chunk.lastIndexOf(NEWLINE);
    if (end === -1) return void pieces.push(chunk);
    // Whole lines are decoded at once, since a streaming decoder is slow to create.
    const whole =
      pieces.length === 0
        ? chunk.subarray(0, end)
        : concatenate([...pieces, chunk.subarray(0, end)]);
    pieces = end + 1 < chunk.length ? [chunk.subarray(end + 1)] : [];
    for (const line of decoder.decode(whole).split("\n")) {
      const { request, status, retryAfter, body, alone } = JSON.parse(line) as Line;
      const all =
        retryAfter === undefined ? headers : { ...headers, "retry-after": String(retryAfter) };
      members[request]?.pending.resolve(
        alone === true ? null : { status, headers: all, bytes: noBytes, json: body },
      );
    }
  };
}
