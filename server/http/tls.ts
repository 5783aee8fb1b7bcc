/** TLS on the connections of an HTTP server. Its own events and time limits stay as they are without TLS. */
import type { Server } from "node:http";
import type { Socket } from "node:net";
import { createServer, TLSSocket } from "node:tls";
import type { FastifyBaseLogger } from "fastify";
import { secureOptions, type Tls } from "../access/certificates.ts";
import type { Live } from "../access/live.ts";
import { refuseOnSocket } from "./errors.ts";

const HANDSHAKE_MS = 10_000;
/** The first byte of every TLS connection. No request begins with it. */
const HANDSHAKE = 0x16;
/** Strangers may come many at a time. */
const LOG_EVERY_MS = 10_000;

export function speakTls(server: Server, { now, onChange }: Live<Tls | null>, log: FastifyBaseLogger): void {
  const first = now();
  if (first === null) return;
  const isMutual = first.ca !== null;
  // It never listens: it gets the connections of the HTTP server, and gives them back decrypted. It rejects no certificate itself, since the
  // caller would then see nothing but a closed connection.
  const tls = createServer({ ...secureOptions(first), requestCert: isMutual, rejectUnauthorized: false, handshakeTimeout: HANDSHAKE_MS });
  onChange(() => {
    const next = now();
    if (next !== null) tls.setSecureContext(secureOptions(next));
  });

  const takeHttp = server.listeners("connection") as ((socket: Socket) => void)[];
  const passOn = (socket: Socket) => {
    for (const take of takeHttp) take.call(server, socket);
  };
  server.removeAllListeners("connection");
  server.on("connection", (socket: Socket) => {
    // A decrypted one comes again after a request to upgrade it that was ignored.
    if (socket instanceof TLSSocket) return passOn(socket);
    // As in Node's own servers for TLS. Otherwise a caller that leaves during the handshake stays until its time is over.
    socket.allowHalfOpen = false;
    socket.on("error", () => socket.destroy());
    socket.setTimeout(HANDSHAKE_MS, () => socket.destroy());
    socket.once("data", (bytes) => {
      socket.setTimeout(0);
      if (bytes[0] !== HANDSHAKE) return refuseOnSocket(socket, "badRequest", "this port speaks TLS: use https://");
      socket.pause().unshift(bytes);
      tls.emit("connection", socket);
    });
  });
  let quietUntilMs = 0;
  const logRefusal = ({ remoteAddress: address }: Socket, error: string) => {
    const nowMs = performance.now();
    if (nowMs < quietUntilMs) return;
    quietUntilMs = nowMs + LOG_EVERY_MS;
    log.warn({ address, error }, "a caller was refused for its TLS");
  };
  tls.on("secureConnection", (socket) => {
    const refusal = isMutual ? refusalOf(socket) : null;
    if (refusal === null) return passOn(socket);
    logRefusal(socket, refusal);
    socket.on("error", () => socket.destroy());
    socket.setTimeout(HANDSHAKE_MS, () => socket.destroy());
    // The answer to its first request.
    socket.once("data", () => refuseOnSocket(socket, "unauthenticated", refusal));
  });
  tls.on("tlsClientError", (error, socket) => {
    logRefusal(socket, error.message);
    socket.destroy();
  });
}

/** null: the caller has a certificate of our authority. */
function refusalOf(socket: TLSSocket): string | null {
  // Node takes every resumed session for authorized, also of a caller that had no certificate.
  if (socket.getPeerX509Certificate() === undefined)
    return "callers need a certificate of the authority in peer-tls-ca here: set peer-tls-cert and peer-tls-key there";
  return socket.authorized
    ? null
    : `the caller's certificate is refused here (${socket.authorizationError}): renew it, or compare peer-tls-ca`;
}
