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
      callback(...result);
      if (result[1] instanceof TLSSocket) register(result[1], ca);
    });
  };
}
