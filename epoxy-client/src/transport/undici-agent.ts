/**
 * Sends requests from Node. Only this file uses undici, whose dispatcher needs a fifth of the CPU
 * time of the global `fetch`.
 */
import { createSecureContext, type SecureContext } from "node:tls";
import { buildConnector, type Dispatcher, Agent as Undici } from "undici";
import { lookupOrLastKnown } from "../../../lib/dns/lookup.ts";
import { onAbort } from "../core/waiting.ts";
import { type Agent, httpUrl, type Received } from "./http.ts";
import type { NoResponseReason } from "./pending.ts";

const whyByCode: Readonly<Record<string, NoResponseReason>> = {
  UND_ERR_CLOSED: "closed",
  UND_ERR_DESTROYED: "closed",
  UND_ERR_INVALID_ARG: "unusable",
  ERR_INVALID_URL: "unusable",
};
/**
 * A host name may have unreachable addresses. By default, Node gives each address except the last a
 * quarter of a second, which is shorter than a round trip between distant regions.
 */
const connect = {
  timeout: 3_000,
  lookup: lookupOrLastKnown,
  autoSelectFamily: true,
  autoSelectFamilyAttemptTimeout: 1_000,
};

type TlsOptions<Pem = string> = { readonly [Name in "ca" | "cert" | "key"]?: Pem | undefined } & {
  readonly passphrase?: string | undefined;
};
type GivenTls = TlsOptions<string | (() => string)>;

/**
 * @throws TypeError if the client certificate cannot be used. Each connection would otherwise fail,
 *   and be retried as a network error
 */
function tlsOf({ ca, cert, key, passphrase }: TlsOptions): {
  readonly ca?: string;
  readonly secureContext?: SecureContext;
} {
  if (!cert && !key) return ca === undefined ? {} : { ca };
  if (!cert || !key)
    throw new TypeError("createClient needs both cert and key for a client certificate");
  try {
    return { secureContext: createSecureContext({ ca, cert, key, passphrase }) };
  } catch (cause) {
    const remedy =
      "give the text of the PEM files, not their paths, and the passphrase if the key is encrypted";
    throw new TypeError(
      `createClient cannot use cert and key (${(cause as Error).message}): ${remedy}`,
      { cause },
    );
  }
}

/**
 * Each connection uses what the functions among the options return at that moment.
 * @throws TypeError as `tlsOf`
 */
function connectorOf({ ca, cert, key, passphrase }: GivenTls): buildConnector.connector {
  let latest: { readonly text: string; readonly connector: buildConnector.connector } | undefined;
  const current = () => {
    const pems = [ca, cert, key].map((given) => (typeof given === "function" ? given() : given));
    const text = pems.join("\0");
    // A new connector also drops the cached TLS sessions, which would resume with the previous
    // certificate.
    if (latest?.text !== text)
      latest = {
        text,
        connector: buildConnector({
          ...connect,
          ...tlsOf({ ca: pems[0], cert: pems[1], key: pems[2], passphrase }),
        }),
      };
    return latest.connector;
  };
  current();
  return (options, callback) => {
    try {
      current()(options, callback);
    } catch (error) {
      queueMicrotask(() => callback(error as Error, null));
    }
  };
}

export function createAgent(tls: GivenTls = {}): Agent {
  const connector = connectorOf(tls);
  // Without the maximum, the server's Keep-Alive header overrides the timeout, and a load balancer
  // may drop the idle connection first.
  const undici = new Undici({
    connect: connector,
    pipelining: 1,
    keepAliveTimeout: 4_000,
    keepAliveMaxTimeout: 4_000,
  });
  /** It keeps no connection open, so each of its requests gets a new one. */
  const unpooled = new Undici({ connect: connector, pipelining: 0 });
  /** The requests in flight that were not aborted. */
  let awaited = 0;
  let onDrained = (): void => undefined;
  let closing: Promise<void> | null = null;
  return {
    dispatch({ url, method, headers, body, needsNewConnection }, progress) {
      if (closing !== null) {
        progress.onError("closed", new Error("the client is closed"));
        return () => undefined;
      }
      let isAwaited = true;
      awaited++;
      const finish = (): void => {
        if (isAwaited && --awaited === 0) onDrained();
        isAwaited = false;
      };
      let connection: Dispatcher.DispatchController | null = null;
      const handler: Dispatcher.DispatchHandler = {
        onRequestStart(controller) {
          if (!progress.isWanted()) return controller.abort(new Error("the call has ended"));
          connection = controller;
          progress.onSend();
        },
        onResponseStart: (_controller, status, given) => progress.onResponse(status, inText(given)),
        onResponseData: (_controller, chunk) => progress.onData(chunk),
        onResponseEnd() {
          finish();
          progress.onEnd();
        },
        onResponseError(_controller, error) {
          finish();
          progress.onError(whyByCode[(error as { code?: string }).code ?? ""] ?? "lost", error);
        },
      };
      try {
        const { origin, path } = placeOf(url);
        const dispatcher = needsNewConnection === true ? unpooled : undici;
        dispatcher.dispatch({ origin, path, method, headers, body: body ?? null }, handler);
      } catch (error) {
        finish();
        progress.onError("unusable", error as Error);
      }
      return (cause) => {
        finish();
        connection?.abort(cause);
      };
    },
    async openStream({ url, headers, headersMs, signal }) {
      const limits = { headersTimeout: headersMs, bodyTimeout: 0, signal };
      const opening = undici.request({ ...placeOf(url), method: "GET", headers, ...limits });
      const response = await new Promise<Dispatcher.ResponseData>((resolve, reject) => {
        // undici acts on the signal only once it has a connection.
        const unsubscribe = onAbort(signal, () => reject(signal.reason));
        opening.then(resolve, reject).finally(unsubscribe);
      });
      return {
        status: response.statusCode,
        headers: inText(response.headers),
        body: response.body,
      };
    },
    close() {
      // undici's own `close` would also wait for aborted requests that are still connecting.
      closing ??= new Promise<void>((resolve) => {
        onDrained = resolve;
        if (awaited === 0) resolve();
      }).then(async () => void (await Promise.all([undici.destroy(), unpooled.destroy()])));
      return closing;
    },
  };
}

function placeOf(text: string): { readonly origin: string; readonly path: string } {
  const { origin, pathname, search } = httpUrl(text);
  return { origin, path: `${pathname}${search}` };
}

function inText(
  headers: Readonly<Record<string, string | string[] | undefined>>,
): Received["headers"] {
  const texts: Record<string, string> = {};
  for (const name in headers) texts[name] = String(headers[name]);
  return texts;
}
