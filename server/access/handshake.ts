/**
 * Runs a TLS handshake in memory, so that OpenSSL itself decides whether certificate files work.
 */
import { once } from "node:events";
import { duplexPair } from "node:stream";
import { connect, createServer, type SecureContextOptions, type TLSSocket } from "node:tls";

const HANDSHAKE_MS = 30_000;

export type HandshakeFailure = {
  /** Whose certificate was rejected. */
  readonly of: "server" | "client";
  /** OpenSSL's, such as CERT_HAS_EXPIRED. */
  readonly code: string;
};

/**
 * The server requests a client certificate if it has a CA. Host names are not checked.
 * @returns null on success
 */
export async function tryTlsHandshake(
  server: SecureContextOptions,
  client: SecureContextOptions,
): Promise<HandshakeFailure | null> {
  const [serverEnd, clientEnd] = duplexPair();
  const isMutual = server.ca !== undefined;
  // Neither side closes the connection on a bad certificate, so that both verdicts can be read.
  const lenient = { rejectUnauthorized: false };
  const signal = AbortSignal.timeout(HANDSHAKE_MS);
  try {
    const listener = createServer({ ...server, ...lenient, requestCert: isMutual });
    const outgoing = connect({
      ...client,
      ...lenient,
      socket: clientEnd,
      checkServerIdentity: () => undefined,
    });
    // Errors during the handshake reject `once`. Later ones come from the teardown.
    outgoing.on("error", () => undefined);
    const accepted = new Promise<TLSSocket>((resolve, reject) =>
      listener.on("secureConnection", resolve).on("tlsClientError", reject),
    );
    listener.emit("connection", serverEnd);
    const [incoming] = await Promise.all([accepted, once(outgoing, "secureConnect", { signal })]);
    incoming.on("error", () => undefined);
    if (!outgoing.authorized) return { of: "server", code: String(outgoing.authorizationError) };
    return isMutual && !incoming.authorized
      ? { of: "client", code: String(incoming.authorizationError) }
      : null;
  } catch (error) {
    return { of: "server", code: codeOrMessage(error) };
  } finally {
    serverEnd.destroy();
    clientEnd.destroy();
  }
}

export function codeOrMessage(error: unknown): string {
  const { code, message } = error as { code?: unknown; message?: string };
  return typeof code === "string" ? code : String(message);
}
