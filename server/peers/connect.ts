/**
 * Connections to other datacenters: by TLS where the URL begins with https://, with the certificate
 * that this datacenter has now.
 */
import { TLSSocket } from "node:tls";
import { buildConnector } from "undici";
import { lookupOrLastKnown } from "../../lib/dns/lookup.ts";
import { closeOnCaRemoval } from "../access/ca-removal.ts";
import { secureOptions, type Tls } from "../access/certificates.ts";
import type { Live } from "../access/live.ts";

export type ConnectPeer = buildConnector.connector;

const CONNECT_MS = 2_000;
const NOT_TLS: ReadonlySet<unknown> = new Set([
  "ERR_SSL_WRONG_VERSION_NUMBER",
  "ERR_SSL_PACKET_LENGTH_TOO_LONG",
]);

export function createConnectPeer({ now, onChange }: Live<Tls | null>): ConnectPeer {
  const make = () => {
    const tls = now();
    const own = tls === null ? {} : secureOptions(tls);
    return buildConnector({ timeout: CONNECT_MS, lookup: lookupOrLastKnown, ...own });
  };
  let connect = make();
  onChange(() => {
    connect = make();
  });
  const register = closeOnCaRemoval({ now, onChange });
  return (options, callback) => {
    const ca = now()?.ca ?? null;
    connect(options, (...result) => {
      const [error] = result;
      // OpenSSL's message names only its own source file and routine.
      if (error !== null && NOT_TLS.has((error as NodeJS.ErrnoException).code))
        error.message = "the port does not use TLS, but its URL begins with https://";
      callback(...result);
      if (result[1] instanceof TLSSocket) register(result[1], ca);
    });
  };
}
