/**
 * What an HTTPS server needs beyond Node's defaults: certificate reload, the client check of mutual
 * TLS, and a log of failed handshakes.
 */
import { Server, type ServerOptions } from "node:https";
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import type { FastifyInstance } from "fastify";
import { closeOnCaRemoval } from "../access/ca-removal.ts";
import { secureOptions, type Tls } from "../access/certificates.ts";
import type { Live } from "../access/live.ts";
import { refuseOnSocket } from "./errors.ts";

/**
 * The idle timeout of a connection during the handshake, and after its client certificate was
 * rejected.
 */
const HANDSHAKE_MS = 10_000;
/** Anyone who can reach the port can cause failures, so their log is rate-limited. */
const LOG_EVERY_MS = 10_000;
/** The client left or sent nothing. TCP health checks do that all the time. */
const ABANDONED: ReadonlySet<string | undefined> = new Set([
  "ECONNRESET",
  "ERR_TLS_HANDSHAKE_TIMEOUT",
]);

declare module "fastify" {
  interface FastifyInstance {
    /**
     * Responds with 401 and closes the connection if mutual TLS rejects its client. Call it
     * wherever a request bypasses Fastify's hooks.
     *
     * @returns whether the client is rejected
     */
    rejectUntrusted(socket: Socket): boolean;
  }
}

/** What differs between the ports that require client certificates. */
export type ClientPolicy = {
  /** The setting that names the CA. */
  readonly caSetting: string;
  /** How a client presents a certificate. */
  readonly remedy: string;
  /** The routes that need no certificate. */
  readonly exempt: readonly string[];
  /** The details of a refusal. */
  readonly details?: { readonly reason: string };
};
export const PEER_CLIENTS: ClientPolicy = {
  caSetting: "peer-tls-ca",
  remedy: "set peer-tls-cert and peer-tls-key there",
  exempt: [],
};
/** The probes of Kubernetes and of most load balancers cannot present a certificate. */
export const API_CLIENTS: ClientPolicy = {
  caSetting: "api-tls-ca",
  remedy: "connect with such a certificate and its key",
  exempt: ["/healthz", "/readyz"],
  details: { reason: "clientCertificate" },
};

/** Fastify's `https` option. The application must also get `addTls`, which enforces mutual TLS. */
export function httpsOptions(tls: Tls): ServerOptions {
  return {
    ...secureOptions(tls),
    requestCert: tls.ca !== null,
    // Node would close the connection without a reason. `rejectUntrusted` tells the client what is
    // wrong with its certificate.
    rejectUnauthorized: false,
    handshakeTimeout: HANDSHAKE_MS,
    // With Node's default, the handshake fails for a client that does not offer "http/1.1", such as
    // a health check over HTTP/1.0.
    ALPNProtocols: [],
  };
}

/**
 * Call it before any hook but the audit log's is added, so that none runs for a rejected client.
 */
export function addTls(app: FastifyInstance, tls: Live<Tls | null>, policy: ClientPolicy): void {
  const { server } = app;
  const isMutual = tls.now()?.ca != null;
  /** By connection: why its client is rejected, or null if it is trusted. */
  const verdicts = new WeakMap<Socket, string | null>();
  let quietUntilMs = 0;
  const logRefusal = ({ remoteAddress: address }: Socket, error: string) => {
    const nowMs = performance.now();
    if (nowMs < quietUntilMs) return;
    quietUntilMs = nowMs + LOG_EVERY_MS;
    app.log.warn({ address, error }, "a client's TLS connection was refused");
  };
  app.decorate("rejectUntrusted", (socket: Socket) => {
    const refusal = isMutual ? verdicts.get(socket) : null;
    if (refusal === null) return false;
    if (refusal !== undefined) logRefusal(socket, refusal);
    // A connection gets one response. Pipelined requests would otherwise pile up behind it.
    if (refusal !== undefined && socket.writable)
      refuseOnSocket(socket, "unauthenticated", refusal, policy.details);
    else socket.destroy();
    return true;
  });
  if (!(server instanceof Server)) return;

  tls.onChange(() => {
    const next = tls.now();
    if (next !== null) server.setSecureContext(secureOptions(next));
  });
  // Before Node passes the error on as a `clientError`, whose HTTP response cannot be sent without
  // a handshake.
  server.prependListener(
    "tlsClientError",
    ({ code, message }: NodeJS.ErrnoException, socket: TLSSocket) => {
      if (code === "ERR_SSL_HTTP_REQUEST")
        logRefusal(socket, "it sent plain HTTP, but this port speaks TLS: use https://");
      else if (!ABANDONED.has(code)) logRefusal(socket, message);
      socket.destroy();
    },
  );
  if (!isMutual) return;

  const register = closeOnCaRemoval(tls);
  // A handshake uses the CA file of the moment when its TCP connection was accepted. Only the
  // addresses link that socket to the TLS socket.
  const caAtAccept = new Map<string, { readonly ca: Tls["ca"] }>();
  const addressesOf = (socket: Socket) =>
    `${socket.remoteAddress} ${socket.remotePort} ${socket.localAddress}`;
  server.on("connection", (socket: Socket) => {
    const addresses = addressesOf(socket);
    const accepted = { ca: tls.now()?.ca ?? null };
    caAtAccept.set(addresses, accepted);
    socket.once(
      "close",
      () => caAtAccept.get(addresses) === accepted && caAtAccept.delete(addresses),
    );
  });
  server.on("secureConnection", (socket: TLSSocket) => {
    // A connection comes again after an upgrade request that was ignored.
    if (verdicts.has(socket)) return;
    const refusal = refusalOf(socket, policy);
    verdicts.set(socket, refusal);
    if (refusal !== null) socket.setTimeout(HANDSHAKE_MS, () => socket.destroy());
    else register(socket, caAtAccept.get(addressesOf(socket))?.ca ?? tls.now()?.ca ?? null);
  });
  app.addHook("onRequest", ({ raw, routeOptions, audit }, reply, done) => {
    if (policy.exempt.includes(routeOptions.url ?? "") || !app.rejectUntrusted(raw.socket))
      return done();
    audit?.note({ error: "untrustedCertificate" });
    void audit?.end(401);
    reply.hijack();
    // Discards the body, so that a client that is still sending it gets to read the response.
    raw.resume();
  });
}

/** null: the client has a certificate from our CA. */
function refusalOf(socket: TLSSocket, { caSetting, remedy }: ClientPolicy): string | null {
  // Node reports every resumed session as authorized, even that of a client without a certificate.
  // `getPeerX509Certificate` would drop the intermediate CAs from the connection, which
  // ca-removal.ts needs.
  if (socket.getPeerCertificate()?.raw === undefined)
    return `clients need a certificate from the CA in ${caSetting} here: ${remedy}`;
  return socket.authorized
    ? null
    : `the client's certificate is refused here (${socket.authorizationError}): renew it, or compare ${caSetting}`;
}
