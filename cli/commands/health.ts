/**
 * `epoxy health`: a probe for container health checks. It exits only with 0 or 1, because Docker
 * reserves 2.
 */
import type { IncomingMessage } from "node:http";
import type { ConnectionOptions } from "node:tls";
import type { Command } from "commander";
import { localApiUrl } from "../../server/settings/local-api.ts";
import { variable } from "../../server/settings/sources.ts";
import { tlsOf } from "../client-credentials.ts";
import { endpointOptions, globalOptions } from "../context.ts";
import { CommandError, exit, messageOf } from "../exit.ts";
import { moduleFor } from "../http-agent.ts";
import { io } from "../io.ts";
import { json, line } from "../output.ts";

type Options = {
  readonly live?: boolean;
  readonly allowJoining?: boolean;
  readonly forReads?: boolean;
  readonly config?: string;
  readonly apiListen?: string;
};
type Response = { readonly status: number; readonly body: string };
type Probe = { readonly url: string; readonly ok: boolean; readonly text: string };
type Body = {
  readonly status?: unknown;
  readonly ready?: unknown;
  readonly excluded?: unknown;
  readonly error?: { message?: unknown };
};

const BODY_CHARACTERS_MAX = 64 * 1024;

export async function health(options: Options, command: Command): Promise<void> {
  io().exitCode = exit.error;
  try {
    const probes = await probeAll(options, command);
    const ok = probes.every((probe) => probe.ok);
    if (globalOptions(command).json === true) json({ ok, probes });
    else for (const { url, text } of probes) line(`${url}: ${text}`);
    if (ok) io().exitCode = exit.done;
  } catch (error) {
    throw new CommandError(messageOf(error), exit.error, { cause: error });
  }
}

function probeAll(options: Options, command: Command): Promise<Probe[]> {
  const shared = globalOptions(command);
  const hasLocalFlag = options.config !== undefined || options.apiListen !== undefined;
  const isLocal =
    shared.api === undefined && (hasLocalFlag || variable(io().env, "EPOXY_API") === null);
  const { endpoints, timeoutMs } = endpointOptions(shared);
  // The local server's certificate need not name the loopback address. The probe sends no secret,
  // so it skips verification there.
  const tls = isLocal ? { rejectUnauthorized: false } : tlsOf(shared);
  const path = pathOf(options);
  const probes = (isLocal ? [localApiUrl(options, io().env)] : endpoints).map(async (url) => {
    try {
      return { url, ...verdictOf(await get(`${url}${path}`, timeoutMs, tls), options) };
    } catch (error) {
      return { url, ok: false, text: `no response: ${messageOf(error)}` };
    }
  });
  return Promise.all(probes);
}

function pathOf({ live, allowJoining, forReads }: Options): string {
  if (live === true) return "/healthz";
  const query = [
    ...(allowJoining === true ? ["exclude=joining"] : []),
    ...(forReads === true ? ["for=reads"] : []),
  ];
  return query.length === 0 ? "/readyz" : `/readyz?${query.join("&")}`;
}

function verdictOf({ status, body }: Response, { live }: Options): Omit<Probe, "url"> {
  const parsed = parse(body);
  if (status === 200 && live === true && parsed?.status === "ok") return { ok: true, text: "live" };
  if (status === 200 && parsed?.ready === true)
    return { ok: true, text: parsed.excluded === undefined ? "ready" : "joining" };
  const reason = parsed?.error?.message;
  if (typeof reason !== "string")
    return { ok: false, text: `the response (${status}) is not from an Epoxy server` };
  return {
    ok: false,
    text: parsed?.ready === false ? `not ready: ${reason}` : `refused with ${status}: ${reason}`,
  };
}

function parse(body: string): Body | null {
  try {
    return JSON.parse(body) as Body | null;
  } catch {
    return null;
  }
}

/** One request without retries, since the prober counts failures itself. */
async function get(url: string, timeoutMs: number, tls: ConnectionOptions): Promise<Response> {
  const signal = AbortSignal.timeout(timeoutMs);
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const { request } = moduleFor(new URL(url));
      request(url, { ...tls, signal, agent: false }, resolve)
        .on("error", reject)
        .end();
    });
    let body = "";
    for await (const chunk of response.setEncoding("utf8")) {
      body += chunk;
      if (body.length > BODY_CHARACTERS_MAX) break;
    }
    return { status: response.statusCode ?? 0, body };
  } catch (error) {
    throw signal.aborted ? new Error(`timeout after ${timeoutMs / 1_000} s`) : error;
  }
}
