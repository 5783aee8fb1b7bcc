/**
 * The current keys of each `jwksFile` and `jwksUrl`. URLs are fetched in the background, so that no
 * request waits for an issuer, and the last good keys outlast its outage.
 */
import { once, setMaxListeners } from "node:events";
import type { IncomingMessage } from "node:http";
import { get } from "node:https";
import { isDeepStrictEqual } from "node:util";
import type { Advisory, Clock, Logger } from "../../proposals/ports.ts";
import { createStop, type Stop } from "../../proposals/stop.ts";
import { JWKS_BYTES_MAX, type KeySet, parseJwks } from "./jwks.ts";
import { type Live, live } from "./live.ts";
import type { ApiToken } from "./tokens.ts";

const FETCH_EVERY_MS = 60_000;
/** Anyone who knows an identity's claims can wake a fetch, so the issuer needs a rate limit. */
const FETCH_GAP_MS = 5_000;
const FETCH_TIMEOUT_MS = 10_000;

/** By `jwksFile` or `jwksUrl`. A URL is absent until it has been fetched. */
export type IssuerKeys = Live<ReadonlyMap<string, KeySet>> & {
  /** Whether the source is a URL with no keys from after that time. It is then fetched early. */
  refreshIfOlder(source: string, wallMs: number): boolean;
};

type Input = {
  readonly tokens: Live<readonly ApiToken[]>;
  readonly jwksFiles: Live<readonly (readonly [string, KeySet])[]>;
  readonly clock: Pick<Clock, "after" | "sleep" | "wallMs">;
  readonly log: Logger;
  /** Stops the fetches. */
  readonly signal: AbortSignal;
};
type Remote = {
  keys: KeySet | null;
  /** When the last successful fetch began. */
  fetchedAtMs: number;
  problem: string | null;
  /** Ends the wait for the next fetch. */
  wake: Stop;
};

/** `advisories` has one for each URL whose last fetch failed. */
export function followIssuerKeys(input: Input): IssuerKeys & { advisories(): Advisory[] } {
  const { tokens, jwksFiles, clock, log, signal } = input;
  // Each URL's loop listens, and Node warns above ten.
  setMaxListeners(0, signal);
  const remotes = new Map<string, Remote>();
  const current = live<ReadonlyMap<string, KeySet>>(new Map());
  const publish = () => {
    const next = new Map(jwksFiles.now());
    for (const [url, { keys }] of remotes) if (keys !== null) next.set(url, keys);
    if (!isDeepStrictEqual(next, current.now())) current.set(next);
  };
  const keepFetching = async (url: string, remote: Remote) => {
    while (remotes.get(url) === remote && !signal.aborted) {
      const fetchedAtMs = clock.wallMs();
      // Replaced before the fetch, since a token that arrives meanwhile may have a still newer key.
      remote.wake = createStop();
      try {
        const keys = parseJwks(await download(url, input));
        if (remote.problem !== null || !isDeepStrictEqual(keys, remote.keys))
          log.info({ jwksUrl: url, keys: keys.length }, "the keys of an issuer were fetched");
        Object.assign(remote, { keys, fetchedAtMs, problem: null });
        publish();
      } catch (error) {
        const problem = reasonOf(error);
        if (problem !== remote.problem && !signal.aborted)
          log.warn({ jwksUrl: url, error: problem }, describeOutage(url, remote));
        remote.problem = problem;
      }
      await Promise.all([
        clock.sleep(FETCH_EVERY_MS, remote.wake.signal),
        clock.sleep(FETCH_GAP_MS, signal),
      ]);
    }
  };
  const followUrls = () => {
    const urls = new Set(tokens.now().flatMap(({ jwksUrl }) => jwksUrl ?? []));
    for (const [url, { wake }] of remotes) if (!urls.has(url) && remotes.delete(url)) wake.abort();
    for (const url of urls) {
      if (remotes.has(url)) continue;
      const remote = { keys: null, fetchedAtMs: -Infinity, problem: null, wake: createStop() };
      remotes.set(url, remote);
      void keepFetching(url, remote);
    }
    publish();
  };
  tokens.onChange(followUrls);
  jwksFiles.onChange(publish);
  followUrls();
  signal.addEventListener("abort", () => {
    for (const { wake } of remotes.values()) wake.abort();
  });
  const refreshIfOlder = (source: string, wallMs: number) => {
    const remote = remotes.get(source);
    if (remote === undefined || remote.fetchedAtMs >= wallMs) return false;
    remote.wake.abort();
    return true;
  };
  const advisories = () =>
    [...remotes]
      .filter(([, { problem }]) => problem !== null)
      .map(
        ([url, remote]): Advisory => ({
          code: "jwksUnavailable",
          message: `${describeOutage(url, remote)}: the server's log says why`,
        }),
      );
  return { ...current, advisories, refreshIfOlder };
}

/** It names only the host, since `/readyz` shows advisories without a token. */
function describeOutage(url: string, { keys }: Remote): string {
  const effect = keys === null ? "its tokens get 503" : "its last keys stay in use";
  return `the jwksUrl at ${new URL(url).host} cannot be fetched, so ${effect}`;
}

/** Stops reading beyond the size limit, which `parseJwks` reports. It follows no redirect. */
async function download(url: string, { clock, signal }: Input): Promise<Buffer> {
  const headers = { accept: "application/jwk-set+json, application/json", "user-agent": "epoxy" };
  const request = get(url, { headers, signal, rejectUnauthorized: true });
  // Errors before the response reject `once`. Later ones end the response's stream.
  request.on("error", () => undefined);
  // After a 101, Node closes the request without a response or an error.
  request.on("close", () => request.emit("error", new Error("it closed without a response")));
  const cancel = clock.after(FETCH_TIMEOUT_MS, () =>
    request.destroy(new Error(`no response within ${FETCH_TIMEOUT_MS / 1_000} s`)),
  );
  try {
    const [response] = (await once(request, "response")) as [IncomingMessage];
    if (response.statusCode !== 200) throw new Error(`the status is ${response.statusCode}`);
    const chunks: Buffer[] = [];
    let bytes = 0;
    for await (const chunk of response as AsyncIterable<Buffer>) {
      chunks.push(chunk);
      bytes += chunk.length;
      if (bytes > JWKS_BYTES_MAX) break;
    }
    return Buffer.concat(chunks);
  } finally {
    cancel();
    request.destroy();
  }
}

/** The error for a host with several addresses has no message. */
function reasonOf(error: unknown): string {
  const { message, code } = error as NodeJS.ErrnoException;
  return (message || String(code)).slice(0, 200);
}
