/**
 * A request to one address, without the client's retries and failover. Its response is streamed.
 */
import { Agent, type Dispatcher } from "undici";
import { type Failure, NothingHappened } from "../epoxy-client/src/core/errors.ts";
import { parseFailure } from "../epoxy-client/src/transport/outcome.ts";
import { lookup } from "../lib/dns/lookup.ts";
import type { ClientTls } from "./client-credentials.ts";
import { messageOf } from "./exit.ts";

/** The server sends data more often than this. */
const IDLE_TIMEOUT_MS = 60_000;

export type Body = Dispatcher.ResponseData["body"];
export type Server = {
  readonly url: string;
  readonly token: string | null;
  readonly tls: ClientTls;
};

/** A GET, or with `json` a POST that is safe to repeat. @throws NothingHappened */
export async function request(
  { url, token, tls }: Server,
  path: string,
  json?: object,
): Promise<Body> {
  const headers = token === null ? {} : { authorization: `Bearer ${token}` };
  const { origin, pathname, search } = new URL(url + path);
  const limits = { headersTimeout: IDLE_TIMEOUT_MS, bodyTimeout: IDLE_TIMEOUT_MS };
  const content =
    json === undefined
      ? { method: "GET", headers }
      : {
          method: "POST",
          headers: { ...headers, "content-type": "application/json" },
          body: JSON.stringify(json),
        };
  const response = await new Agent({ connect: { ...tls, lookup } })
    .request({ origin, path: pathname + search, ...content, ...limits })
    .catch((error: Error) => {
      const message = `cannot reach ${url} (${messageOf(error)}): check the address, and the server there`;
      throw nothingHappenedAt(
        url,
        { code: "unreachable", message, status: null, details: {} },
        error,
      );
    });
  const { statusCode: status, headers: given } = response;
  if (status !== 200) {
    const { code, message, ...failure } = parseFailure({ bytes: await response.body.bytes() });
    const elsewhere =
      given["location"] === undefined
        ? "without a reason"
        : `it redirects to ${given["location"]}, so use that address`;
    throw nothingHappenedAt(url, {
      ...failure,
      code: code ?? `http${status}`,
      message: `${url} responded with ${status}: ${message ?? elsewhere}`,
      status,
    });
  }
  return response.body;
}

export function nothingHappenedAt(
  endpoint: string,
  failure: Omit<Failure, "endpoint">,
  cause?: Error,
): NothingHappened {
  return new NothingHappened({ ...failure, endpoint }, { cause });
}
