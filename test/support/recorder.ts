/**
 * Sends requests and records the history. Each outcome is ok, fail (guaranteed to have no effect)
 * or info (unknown).
 */
import { randomUUID } from "node:crypto";
import type {
  Delta,
  Expectation,
  Operation,
  Result,
  Status,
  Value,
} from "../../sim/checker/history.ts";
import {
  type Api,
  type ApiResponse,
  NoResponse,
  type ReadMode,
  type RequestOptions,
} from "./api.ts";

export type Recorder = {
  readonly operations: Operation[];
  /** Responses with an undocumented status, as text. There should be none. */
  readonly undocumented: string[];
  /** Requests whose connection closed before the response. */
  readonly interrupted: string[];
  get(client: string, api: Api, key: string, mode?: ReadMode): Promise<Operation>;
  set(client: string, api: Api, key: string, value: string): Promise<Operation>;
  delete(client: string, api: Api, key: string): Promise<Operation>;
  checkAndSet(
    client: string,
    api: Api,
    key: string,
    change: Expectation & { readonly newValue: Value },
  ): Promise<Operation>;
  add(client: string, api: Api, key: string, delta: Delta): Promise<Operation>;
};

type Outcome = { readonly status: Status; readonly result: Result | null };
type Details = {
  readonly error: { readonly code: string; readonly version?: number };
  readonly current?: Value;
  readonly version?: number;
};

/** Refused before anything was proposed. */
const refusals = [400, 401, 403, 411, 413, 415, 422, 429, 503, 507];
const documented = [200, 404, 412, 504, ...refusals];

/**
 * @param timeoutMs the server's timeout. The client waits twice as long, and then records an
 *   unknown outcome
 */
export function createRecorder(timeoutMs: number): Recorder {
  const operations: Operation[] = [];
  const undocumented: string[] = [];
  const interrupted: string[] = [];
  const options: RequestOptions = {
    timeoutMs: 2 * timeoutMs,
    headers: { "epoxy-timeout-ms": `${timeoutMs}` },
  };
  /** Every write has an idempotency key, as in the client library. */
  const write = (): RequestOptions => ({
    ...options,
    headers: { ...options.headers, "idempotency-key": randomUUID() },
  });

  async function record<O extends object>(
    call: O,
    send: () => Promise<ApiResponse>,
    read: (response: ApiResponse) => Result,
  ): Promise<Operation> {
    const startNs = process.hrtime.bigint();
    const { status, result } = await outcomeOf(send, read, { undocumented, interrupted });
    const operation = {
      ...call,
      status,
      result,
      startNs,
      endNs: process.hrtime.bigint(),
    } as unknown as Operation;
    operations.push(operation);
    return operation;
  }
  return {
    operations,
    undocumented,
    interrupted,
    get(client, api, key, mode = "linearizable") {
      const op = mode === "linearizable" ? "get" : mode === "local" ? "getLocal" : "getOptimistic";
      const headers = { ...options.headers, accept: "application/json" };
      return record(
        { client, op, key },
        () => api.get(key, mode, { ...options, headers }),
        readResult,
      );
    },
    set: (client, api, key, value) =>
      record(
        { client, op: "set", key, args: { value } },
        () => api.put(key, value, write()),
        writeResult,
      ),
    delete: (client, api, key) =>
      record(
        { client, op: "delete", key, args: {} },
        () => api.request("DELETE", `/v1/kv/${encodeURIComponent(key)}`, write()),
        writeResult,
      ),
    checkAndSet: (client, api, key, change) =>
      record(
        { client, op: "checkAndSet", key, args: change },
        () => api.propose([{ kind: "checkAndSet", key, ...change }], write()),
        firstResult,
      ),
    add: (client, api, key, delta) =>
      record(
        { client, op: "add", key, args: { delta } },
        () => api.propose([{ kind: "add", key, delta: `${delta}` }], write()),
        firstResult,
      ),
  };
}

async function outcomeOf(
  send: () => Promise<ApiResponse>,
  read: (response: ApiResponse) => Result,
  anomalies: Pick<Recorder, "undocumented" | "interrupted">,
): Promise<Outcome> {
  try {
    const response = await send();
    if (!documented.includes(response.status))
      anomalies.undocumented.push(`${response.status} ${response.text.slice(0, 300)}`);
    if ([200, 404, 412].includes(response.status)) return { status: "ok", result: read(response) };
    return { status: refusals.includes(response.status) ? "fail" : "info", result: null };
  } catch (error) {
    if (!(error instanceof NoResponse)) throw error;
    if (error.sent && !error.late) anomalies.interrupted.push(error.message);
    return { status: error.sent ? "info" : "fail", result: null };
  }
}

function readResult({ status, text }: ApiResponse): Result {
  const body = JSON.parse(text) as Details & { readonly value: Value };
  return status === 404
    ? { value: null, version: body.error.version ?? 0 }
    : { value: body.value, version: body.version ?? 0 };
}

function writeResult({ text }: ApiResponse): Result {
  return { ok: true, version: (JSON.parse(text) as Details).version ?? 0 };
}

function firstResult({ text }: ApiResponse): Result {
  return (JSON.parse(text) as { readonly results: readonly Result[] }).results[0] as Result;
}
