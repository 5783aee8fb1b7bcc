/**
 * The client's transport in virtual time. As with undici, a request waits for a connection, and is
 * sent only if it is still wanted then.
 */
import { request as httpRequest, type IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import type { Runtime } from "../../../../epoxy-client/src/core/runtime.ts";
import type {
  Agent,
  Progress,
  Received,
  Request,
  Stream,
} from "../../../../epoxy-client/src/transport/http.ts";

export type Listeners = {
  /** The time to open a new connection, and whether idle ones were closed. */
  setup(host: string): { readonly ms: number; readonly dropsIdle: boolean };
  /** null: the connection is refused. */
  connect(host: string): Duplex | null;
};

const KEEP_ALIVE_MS = 4_000;

export function createAgent(runtime: Runtime, listeners: Listeners): Agent {
  /**
   * By host, until when each idle connection stays open. Only the time to connect is modelled: each
   * request has a socket of its own.
   */
  const idle = new Map<string, number[]>();
  const inFlight = new Set<Promise<void>>();
  let isClosed = false;

  /** @returns what aborts the request */
  function send(
    request: Request,
    { isWanted, onSend, onError }: Pick<Progress, "isWanted" | "onSend" | "onError">,
    respond: (response: IncomingMessage) => void,
  ) {
    const { host, pathname, search } = new URL(request.url);
    let socket: Duplex | null = null;
    const { promise, resolve } = withResolvers();
    inFlight.add(promise);
    const finish = () => void (inFlight.delete(promise) && resolve());
    const fail = (why: "lost" | "closed", error: Error) => {
      finish();
      onError(why, error);
    };
    const start = () => {
      if (!isWanted()) return fail("lost", new Error("the call has ended"));
      socket = listeners.connect(host);
      if (socket === null)
        return fail(
          "lost",
          Object.assign(new Error("connection refused"), { code: "ECONNREFUSED" }),
        );
      // Not the end of the response, which never comes for a body that nobody reads.
      socket.once("close", finish);
      onSend();
      const length =
        request.body === undefined ? {} : { "content-length": Buffer.byteLength(request.body) };
      const headers = { host, ...length, ...request.headers };
      const sent = httpRequest(
        {
          method: request.method,
          path: pathname + search,
          headers,
          createConnection: () => socket as Duplex,
        },
        (response) => {
          response.on("error", (error) => fail("lost", error));
          response.on("end", () =>
            idle.set(host, [...(idle.get(host) ?? []), runtime.nowMs() + KEEP_ALIVE_MS]),
          );
          respond(response);
        },
      );
      sent.on("error", (error) => fail("lost", error)).end(request.body);
    };
    const { ms, dropsIdle } = listeners.setup(host);
    const open = dropsIdle
      ? []
      : (idle.get(host) ?? []).filter((untilMs) => untilMs > runtime.nowMs());
    idle.set(host, open);
    if (isClosed) queueMicrotask(() => fail("closed", new Error("the client is closed")));
    else if (open.pop() === undefined) runtime.after(ms, start);
    else queueMicrotask(start);
    return (cause: Error) => void socket?.destroy(cause);
  }

  return {
    dispatch: (request, progress) =>
      send(request, progress, (response) => {
        progress.onResponse(response.statusCode ?? 0, response.headers as Received["headers"]);
        response.on("data", progress.onData).on("end", progress.onEnd);
      }),
    openStream: ({ url, headers, headersMs, signal }) =>
      new Promise<Stream>((resolve, reject) => {
        let isOver = signal.aborted;
        const stop = (error: Error) => {
          isOver = true;
          cancel();
          reject(error);
          abort(error);
        };
        const cancel = runtime.after(headersMs, () =>
          stop(new Error(`no response in ${headersMs} ms`)),
        );
        signal.addEventListener("abort", () => stop(new Error("aborted")), { once: true });
        const progress = {
          isWanted: () => !isOver,
          onSend() {},
          onError: (_why: string, error: Error) => stop(error),
        };
        const abort = send({ method: "GET", url, headers }, progress, (response) => {
          cancel();
          const body = {
            [Symbol.asyncIterator]: () => response[Symbol.asyncIterator](),
            bytes: async () => Buffer.concat(await response.toArray()),
          };
          resolve({
            status: response.statusCode ?? 0,
            headers: response.headers as Received["headers"],
            body,
          });
        });
      }),
    async close() {
      isClosed = true;
      await Promise.all(inFlight);
    },
  };
}

function withResolvers(): { readonly promise: Promise<void>; readonly resolve: () => void } {
  let resolve = () => {};
  const promise = new Promise<void>((settle) => {
    resolve = settle;
  });
  return { promise, resolve };
}
