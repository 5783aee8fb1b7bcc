/**
 * Sends the requests of the command's client with node:http. The library's undici is faster for
 * each request, but repays the time that it takes to load only after thousands of them.
 */
import type { ClientRequest, IncomingMessage, Agent as Pool } from "node:http";
import type { ConnectionOptions } from "node:tls";
import { after, onAbort } from "../epoxy-client/src/core/waiting.ts";
import {
  connectOptions,
  connectTimeoutMs,
  followTls,
  type GivenTls,
  idleTimeoutMs,
  inText,
} from "../epoxy-client/src/transport/connections.ts";
import {
  type Agent,
  concatenate,
  httpUrl,
  type Request,
} from "../epoxy-client/src/transport/http.ts";

const TCP_KEEP_ALIVE_MS = 60_000;

/** @throws TypeError if the client certificate cannot be used */
export function createHttpAgent(given: GivenTls = {}): Agent {
  const currentTls = followTls(given, (tls) => tls);
  const pools = new Map<string, Pool>();
  /** Each resolves when its request has ended or was aborted. */
  const inFlight = new Set<Promise<unknown>>();
  let isClosed = false;

  /** It writes nothing before `end`. @throws TypeError if the address or a header is invalid */
  const prepare = ({ url, method, headers, needsNewConnection }: Request): ClientRequest => {
    const place = httpUrl(url);
    const keepAlive = needsNewConnection !== true;
    const name = `${place.protocol}${keepAlive}`;
    const agent = pools.get(name) ?? createPool(place, keepAlive, currentTls);
    pools.set(name, agent);
    // Node would take the number 0 for the default port.
    return moduleFor(place).request(place, {
      method,
      headers,
      agent,
      port: place.port,
      auth: null,
    });
  };

  return {
    dispatch(request, progress) {
      let outgoing: ClientRequest;
      try {
        if (isClosed) throw new Error("the client is closed");
        outgoing = prepare(request);
      } catch (error) {
        progress.onError(isClosed ? "closed" : "unusable", error as Error);
        return () => undefined;
      }
      // A response may end while the body of its request is still waiting to be read.
      const ended = new Promise((resolve) =>
        outgoing.on("close", resolve).on("response", (response) => response.on("end", resolve)),
      );
      inFlight.add(ended);
      void ended.then(() => inFlight.delete(ended));
      const fail = (error: Error): void => progress.onError("lost", error);
      outgoing.on("error", fail).on("response", (response) => {
        progress.onResponse(response.statusCode ?? 0, inText(response.headers));
        response.on("data", progress.onData).on("end", progress.onEnd).on("error", fail);
      });
      whenConnected(outgoing, () => {
        if (!progress.isWanted()) return void outgoing.destroy();
        progress.onSend();
        send(outgoing, request.body);
      });
      return (cause) => void outgoing.destroy(cause);
    },
    async openStream({ url, headers, headersMs, signal }) {
      if (isClosed) throw new Error("the client is closed");
      signal.throwIfAborted();
      const outgoing = prepare({ method: "GET", url, headers });
      outgoing.once(
        "close",
        onAbort(signal, () => outgoing.destroy(signal.reason)),
      );
      whenConnected(outgoing, () => {
        limitWait(outgoing, headersMs, (arrived) => outgoing.once("response", arrived));
        outgoing.end();
      });
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        outgoing.on("response", resolve).on("error", reject);
        // Node reports no error after a response with status 101.
        outgoing.on("close", () => reject(new Error("the connection was closed")));
      });
      const bytes = async () => concatenate(await response.toArray());
      return {
        status: response.statusCode ?? 0,
        headers: inText(response.headers),
        body: Object.assign(response, { bytes }),
      };
    },
    async close() {
      isClosed = true;
      await Promise.all(inFlight);
      for (const pool of pools.values()) pool.destroy();
    },
  };
}

/** An import of node:http would evaluate all its exports, and its `WebSocket` loads undici. */
export function moduleFor({
  protocol,
}: URL): Pick<typeof import("node:http"), "Agent" | "request"> {
  return process.getBuiltinModule(protocol === "https:" ? "node:https" : "node:http");
}

function createPool(place: URL, keepAlive: boolean, currentTls: () => ConnectionOptions): Pool {
  const pool = new (moduleFor(place).Agent)({
    ...connectOptions,
    keepAlive,
    timeout: idleTimeoutMs,
  });
  if (place.protocol !== "https:") return pool;
  // Node's own method would keep the first certificate, and resume TLS sessions that were made
  // with it.
  const createConnection = (options: ConnectionOptions, fail: (error: unknown) => void) => {
    try {
      const { connect } = process.getBuiltinModule("node:tls");
      return connect({ ...options, ...currentTls(), ALPNProtocols: ["http/1.1"] });
    } catch (error) {
      return void fail(error);
    }
  };
  return Object.assign(pool, { createConnection });
}

/** A request that fails before `then` is called, as in the TLS handshake, was not sent. */
function whenConnected(outgoing: ClientRequest, then: () => void): void {
  outgoing.once("socket", (socket) => {
    if (outgoing.reusedSocket) return then();
    const event = outgoing.protocol === "https:" ? "secureConnect" : "connect";
    limitWait(outgoing, connectTimeoutMs, (arrived) => socket.once(event, arrived));
    socket.setNoDelay(true).setKeepAlive(true, TCP_KEEP_ALIVE_MS).once(event, then);
  });
}

/** Fails the request with ETIMEDOUT unless `wait` calls back in time. */
function limitWait(outgoing: ClientRequest, ms: number, wait: (arrived: () => void) => void): void {
  let isWaiting = true;
  const expire = (): void => {
    if (isWaiting)
      outgoing.destroy(Object.assign(new Error(`no response in ${ms} ms`), { code: "ETIMEDOUT" }));
  };
  // After a stall of the event loop, timers run before the data that arrived meanwhile is read, and
  // immediates afterwards.
  const cancel = after(ms, () => setImmediate(expire));
  const stop = (): void => {
    isWaiting = false;
    cancel();
  };
  wait(stop);
  outgoing.once("close", stop);
}

function send(outgoing: ClientRequest, body: Request["body"]): void {
  if (body === undefined) return void outgoing.end();
  // With a string, Node would encode the headers as UTF-8 too, instead of as Latin-1.
  const bytes = typeof body === "string" ? Buffer.from(body) : body;
  // Node leaves the length out for a DELETE.
  outgoing.setHeader("content-length", bytes.length).end(bytes);
}
