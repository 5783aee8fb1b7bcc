/**
 * A client of Consul's API that sends each request to a random gateway, as through a load balancer.
 */
import { exchange, type Request } from "../../../../epoxy-client/src/transport/http.ts";
import { NoResponse } from "../../../../epoxy-client/src/transport/pending.ts";
import type { Rng } from "../../../../sim/random.ts";
import type { Gateways, Stack } from "../stack.ts";
import { eventually } from "../workload/work.ts";

/** Longer than a pause of a gateway and its own timeout together. */
const TIMEOUT_MS = 20_000;
/** Longer than any blocking query. */
const BLOCKING_TIMEOUT_MS = 700_000;

export type Pair = {
  Key: string;
  Value: string | null;
  Flags: number;
  ModifyIndex: number;
  LockIndex: number;
  Session?: string;
};
/** `status` is as in the checker. `code` is the HTTP status, or 0 without a response. */
export type Reply = {
  readonly status: "ok" | "fail" | "info";
  readonly code: number;
  readonly index: number;
  readonly text: string;
};
export type Consul = ReturnType<typeof connectConsul>;

export function connectConsul(
  stack: Stack,
  { urls, agent }: Pick<Gateways, "urls" | "agent">,
  rng: Rng,
) {
  /** @param signal ends a blocking query */
  async function send(
    method: Request["method"],
    path: string,
    body?: Request["body"],
    signal?: AbortSignal,
  ): Promise<Reply> {
    const limits = {
      timeoutMs: signal === undefined ? TIMEOUT_MS : BLOCKING_TIMEOUT_MS,
      graceMs: 0,
      signal,
    };
    const request = { method, url: `${rng.pick(urls)}/v1/${path}`, headers: {}, body, ...limits };
    try {
      const {
        status: code,
        headers,
        bytes,
      } = await exchange({ agent, runtime: stack.runtime }, request);
      const text = Buffer.from(bytes).toString();
      if (![200, 404, 409, 500].includes(code) || text.includes("failed unexpectedly"))
        throw new Error(`${method} ${path.slice(0, 80)} got ${code} from a gateway: ${text}`);
      return {
        status: code === 500 ? "info" : "ok",
        code,
        index: Number(headers["x-consul-index"]),
        text,
      };
    } catch (error) {
      if (!(error instanceof NoResponse)) throw error;
      return { status: error.isSent ? "info" : "fail", code: 0, index: 0, text: error.message };
    }
  }

  /** Retries a read, or an idempotent write, until it has a result. */
  async function insist(
    method: Request["method"],
    path: string,
    body?: Request["body"],
  ): Promise<Reply> {
    let reply!: Reply;
    const isServed = async () => {
      reply = await send(method, path, body);
      return reply.status === "ok";
    };
    if (!(await eventually(stack, isServed, 200)))
      throw new Error(`no gateway serves ${method} ${path.slice(0, 80)}: ${reply.text}`);
    return reply;
  }

  return {
    send,
    insist,
    read: async (key: string): Promise<Pair | undefined> =>
      pairsOf(await insist("GET", `kv/${key}`))[0],
    /** By default, the session lives until it is destroyed, and has no lock-delay. */
    async createSession(settings: object = {}): Promise<string> {
      return JSON.parse(
        (
          await insist(
            "PUT",
            "session/create",
            JSON.stringify({ Checks: [], LockDelay: "1ms", ...settings }),
          )
        ).text,
      ).ID;
    },
  };
}

/** The entries in the response to a read or a transaction. */
export function pairsOf({ code, text }: Reply): Pair[] {
  const json = code === 200 ? JSON.parse(text) : [];
  return Array.isArray(json) ? json : json.Results.map(({ KV }: { KV: Pair }) => KV);
}

/** @returns null for an absent key. The workload writes no empty value. */
export function textOf(pair: Pair | undefined): string | null {
  return pair?.Value == null ? null : atob(pair.Value);
}

export function txnBody(operations: readonly object[]): string {
  return JSON.stringify(operations.map((KV) => ({ KV })));
}
