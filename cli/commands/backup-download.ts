/** The requests of `epoxy backup` to one address. */

import { Agent, type Dispatcher } from "undici";
import { lookup } from "../../dns/lookup.ts";
import { type Failure, NothingHappened } from "../../epoxy-client/src/errors.ts";
import { parseFailure } from "../../epoxy-client/src/outcome.ts";
import { staleByDefault } from "../../server/backup/mark-stale.ts";
import type { ClientTls } from "../client-credentials.ts";
import { io } from "../io.ts";
import { createWaitLine } from "../wait-line.ts";

/** The idle timeout of the download. The server sends data more often than this. */
const IDLE_TIMEOUT_MS = 60_000;

type Chunks = AsyncIterable<Uint8Array>;
type Body = Dispatcher.ResponseData["body"];
type Server = { readonly url: string; readonly token: string | null; readonly tls: ClientTls };
/** `end` must be called, even if writing failed: it closes the connection. */
export type Download = { readonly chunks: Chunks; end(): void };
type DownloadOptions = { readonly allowsStale: boolean; readonly showsProgress: boolean; isClean(): boolean };

/** @throws NothingHappened. `chunks` throw it too, if the connection breaks */
export async function download(server: Server, { allowsStale, showsProgress, isClean }: DownloadOptions): Promise<Download> {
  const { url } = server;
  const body = await (allowsStale ? get(server, "/v1/backup") : getFresh(server));
  const progress = showsProgress && io().stderr.isTTY ? createWaitLine(io().stderr) : null;
  async function* received() {
    let bytes = 0;
    try {
      for await (const chunk of body as Chunks) {
        bytes += chunk.length;
        progress?.say(`${(bytes / 1_000_000).toFixed(1)} MB from ${url}`);
        yield chunk;
      }
    } catch (error) {
      const kept = isClean() ? "Nothing of it was kept: try" : "Try";
      const message = `the backup from ${url} broke off (${(error as Error).message}). ${kept} again, or choose another datacenter with --api URL`;
      throw refused(url, { code: "brokenOff", message, status: null, details: {} }, error as Error);
    }
  }
  const end = () => {
    progress?.done();
    body.destroy();
  };
  return { chunks: allowsStale ? staleByDefault(received(), `what ${url} sent`) : received(), end };
}

async function getFresh(server: Server): Promise<Body> {
  try {
    return await get(server, "/v1/backup?read=linearizable");
  } catch (error) {
    if (!isUnknownParameter(error)) throw error;
  }
  // Servers up to 0.3.0 run the read barrier only for a linearizable list.
  const page = await get(server, "/v1/kv?read=linearizable&limit=1&keysOnly=true").catch((error: unknown) => {
    if (!isUnknownParameter(error)) throw error;
    throw refused(server.url, { ...error, message: `${server.url} is too old to confirm that it is up to date: upgrade it` });
  });
  await page.dump();
  return get(server, "/v1/backup");
}

function isUnknownParameter(error: unknown): error is NothingHappened {
  return error instanceof NothingHappened && error.status === 400 && error.code === "badRequest";
}

async function get({ url, token, tls }: Server, path: string): Promise<Body> {
  const headers = token === null ? {} : { authorization: `Bearer ${token}` };
  const { origin, pathname, search } = new URL(url + path);
  const limits = { headersTimeout: IDLE_TIMEOUT_MS, bodyTimeout: IDLE_TIMEOUT_MS };
  const response = await new Agent({ connect: { ...tls, lookup } })
    .request({ origin, path: pathname + search, method: "GET", headers, ...limits })
    .catch((error: Error) => {
      const message = `cannot reach ${url} (${error.message}): check the address, and the server there`;
      throw refused(url, { code: "unreachable", message, status: null, details: {} }, error);
    });
  const { statusCode: status, headers: given } = response;
  if (status !== 200) {
    const { code, message, ...failure } = parseFailure({ bytes: await response.body.bytes() });
    const elsewhere = given["location"] === undefined ? "without a reason" : `it redirects to ${given["location"]}, so use that address`;
    throw refused(url, {
      ...failure,
      code: code ?? `http${status}`,
      message: `${url} responded with ${status}: ${message ?? elsewhere}`,
      status,
    });
  }
  return response.body;
}

function refused(endpoint: string, failure: Omit<Failure, "endpoint">, cause?: Error): NothingHappened {
  return new NothingHappened({ ...failure, endpoint }, { cause });
}
