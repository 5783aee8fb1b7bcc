/**
 * A raw HTTP client for tests. Every status is returned as a response, a failed connection throws,
 * and nothing is retried.
 */
import { Agent, type IncomingHttpHeaders, request } from "node:http";
import { request as requestByTls, Agent as TlsAgent } from "node:https";
import { eventually, hangTimeoutMs, scaled } from "./wait.ts";

export type ApiResponse = {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
  readonly ms: number;
};
export type RequestOptions = {
  readonly body?: string | Uint8Array;
  readonly headers?: Readonly<Record<string, string>>;
  /** The client-side timeout. The server has its own. */
  readonly timeoutMs?: number;
  /** The CA certificate to trust, for https. */
  readonly ca?: string;
};
export type ResultBody = {
  readonly ok: boolean;
  readonly error?: string;
  readonly value?: unknown;
  readonly version?: number;
  readonly current?: unknown;
};
export type ProposalBody = {
  readonly instance: string;
  readonly path: string;
  readonly results: readonly ResultBody[];
};
export type ErrorResponse = {
  readonly error: {
    readonly code: string;
    readonly message: string;
    readonly [detail: string]: unknown;
  };
};
export type ReadMode = "linearizable" | "local" | "optimistic";

/** No response arrived. `sent`: the request may have reached the server. `late`: it timed out. */
export class NoResponse extends Error {
  override readonly name = "NoAnswer";
  readonly sent: boolean;
  readonly late: boolean;
  constructor(message: string, sent: boolean, late = false) {
    super(message);
    this.sent = sent;
    this.late = late;
  }
}

export type Api = ReturnType<typeof apiAt>;

/**
 * For a request that may wait for a recovery, or behind hundreds of others. A server accepts at
 * most 60 s.
 */
export const longTimeout: RequestOptions = {
  headers: { "epoxy-timeout-ms": `${Math.min(scaled(30_000), 60_000)}` },
  timeoutMs: hangTimeoutMs,
};

/** By address and CA. */
const agents = new Map<string, Agent>();

/** @param send how each request is sent: once, unless given */
export function apiAt(url: string, send: typeof sendOnce = sendOnce) {
  const call = (method: string, path: string, options: RequestOptions = {}) =>
    send(url, method, path, options);
  const propose = (commands: readonly object[], options: RequestOptions = {}) =>
    call("POST", "/v1/proposals", {
      ...options,
      body: JSON.stringify({ commands }),
      headers: { "content-type": "application/json", ...options.headers },
    });
  return {
    url,
    request: call,
    propose,
    /** Proposes one command, requires status 200, and returns its result. */
    async run(
      command: object,
      options: RequestOptions = {},
    ): Promise<ResultBody & { readonly instance: string }> {
      const response = await propose([command], options);
      const { instance, results } = bodyOf<ProposalBody>(response, 200);
      return { ...(results[0] as ResultBody), instance };
    },
    put: (key: string, value: string, options: RequestOptions = {}) =>
      call("PUT", `/v1/kv/${encodeURIComponent(key)}`, { ...options, body: value }),
    get: (key: string, mode: ReadMode = "linearizable", options: RequestOptions = {}) =>
      call("GET", `/v1/kv/${encodeURIComponent(key)}?read=${mode}`, options),
    /** The value, or null where it is absent; anything else is an error. */
    async value(key: string, mode: ReadMode = "linearizable"): Promise<string | null> {
      const response = await call(
        "GET",
        `/v1/kv/${encodeURIComponent(key)}?read=${mode}`,
        longTimeout,
      );
      if (response.status === 404) return null;
      if (response.status !== 200)
        throw new Error(`${url} GET ${key} (${mode}): ${response.status} ${response.text}`);
      return response.text;
    },
    async isReady(path = "/readyz"): Promise<boolean> {
      try {
        return (await call("GET", path, { timeoutMs: scaled(1_000) })).status === 200;
      } catch {
        return false;
      }
    },
  };
}

/**
 * Waits until each server is ready and has served a linearizable read. A test calls it after a
 * fault that it caused, and so opts in to retrying `noQuorum`. Readiness alone proves too little,
 * because a resumed server assumes for a while that it still has its quorum.
 */
export async function untilServing(...apis: readonly Api[]): Promise<void> {
  for (const api of apis) {
    await eventually(`${api.url} serves again`, hangTimeoutMs, async () => {
      await api.value("until-serving");
      return api.isReady();
    });
  }
}

/** The code of an error response, which must have this status. */
export function errorCodeOf(response: ApiResponse, status: number): string {
  return bodyOf<ErrorResponse>(response, status).error.code;
}

/** Parses the JSON body. @throws Error with the response if it has another status */
export function bodyOf<T>(response: ApiResponse, status: number): T {
  if (response.status !== status)
    throw new Error(
      `expected ${status}, got ${response.status} after ${Math.round(response.ms)} ms: ${response.text.slice(0, 500)}`,
    );
  return JSON.parse(response.text) as T;
}

/** @throws NoResponse */
export function sendOnce(
  url: string,
  method: string,
  path: string,
  { body, headers = {}, timeoutMs = scaled(20_000), ca = "" }: RequestOptions,
): Promise<ApiResponse> {
  const startMs = performance.now();
  const { hostname, port, protocol } = new URL(url);
  const isTls = protocol === "https:";
  const kept = { keepAlive: true, maxSockets: Infinity };
  const agent =
    agents.get(`${url} ${ca}`) ?? (isTls ? new TlsAgent({ ...kept, ca }) : new Agent(kept));
  agents.set(`${url} ${ca}`, agent);
  const length = body === undefined ? {} : { "content-length": String(Buffer.byteLength(body)) };
  return new Promise((resolve, reject) => {
    let connected = false;
    const outgoing = (isTls ? requestByTls : request)(
      { agent, hostname, port, method, path, headers: { ...length, ...headers } },
      (response) => {
        const chunks: Buffer[] = [];
        response.on("data", (chunk: Buffer) => chunks.push(chunk));
        response.once("error", fail);
        response.once("end", () => {
          clearTimeout(timer);
          resolve({
            status: response.statusCode ?? 0,
            headers: response.headers,
            text: Buffer.concat(chunks).toString("utf8"),
            ms: performance.now() - startMs,
          });
        });
      },
    );
    const fail = (error: Error, late = false) => {
      clearTimeout(timer);
      outgoing.destroy();
      reject(new NoResponse(`${method} ${url}${path}: ${error.message}`, connected, late));
    };
    const timer = setTimeout(
      () => fail(new Error(`no response after ${timeoutMs} ms`), true),
      timeoutMs,
    );
    outgoing.once("error", fail);
    outgoing.once("socket", (socket) => {
      connected = !socket.connecting;
      if (connected) return;
      socket.once("connect", () => {
        connected = true;
      });
    });
    outgoing.end(body);
  });
}
