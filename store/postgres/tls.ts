/** Turns the TLS settings of an address into the driver's `ssl` option. */
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { type ConnectionOptions, checkServerIdentity, rootCertificates } from "node:tls";
import { sqlStateOrCode } from "./errors.ts";
import { LOOPBACK, type PostgresAddress, type PostgresTls, SYSTEM_CAS } from "./url.ts";

/** Where Debian, Red Hat, SUSE, and Alpine or macOS keep the CAs of the system. */
const SYSTEM_BUNDLES = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/ssl/cert.pem",
];
/**
 * The SQLSTATE with which pg_hba.conf refuses a connection, and the codes of a failed handshake.
 */
const REFUSED = /^(28000|EPROTO|ERR_SSL_\S+)$/;

/**
 * False: no TLS. The driver must always get this option, because it would otherwise interpret
 * PGSSLMODE in its own way.
 */
export type Ssl = ConnectionOptions | false;

/**
 * Calls `open` with the option that the mode asks for, and again with the other one where libpq
 * would fall back.
 */
export async function negotiateTls<T>(
  { server, tls }: PostgresAddress,
  open: (ssl: Ssl) => Promise<T>,
): Promise<T> {
  if (tls === null || tls.mode === "disable") return open(false);
  const host = server.host ?? process.env["PGHOST"] ?? "";
  const options = await tlsOptions(tls, server.host === undefined && LOOPBACK.test(host));
  const [first, second]: [Ssl, Ssl] = tls.mode === "allow" ? [false, options] : [options, false];
  try {
    return await open(first);
  } catch (error) {
    const isOptional = tls.mode === "allow" || tls.mode === "prefer";
    // PostgreSQL offers no TLS on a Unix socket. It is still requested there, because the socket
    // may be a tunnel to another machine.
    if (lacksTls(error) && (isOptional || host.startsWith("/"))) return open(second);
    if (!isOptional || !REFUSED.test(sqlStateOrCode(error))) throw error;
    return open(second).catch((again: unknown) => Promise.reject(lacksTls(again) ? error : again));
  }
}

function lacksTls(error: unknown): boolean {
  return error instanceof Error && error.message.includes("does not support SSL");
}

/**
 * The files are read for each connection, so a renewed certificate needs no restart.
 *
 * @param acceptsLocalhost for a loopback address in PGHOST, where existing setups have a
 *   certificate for `localhost`
 */
async function tlsOptions(
  { mode, caFile, certFile, keyFile }: PostgresTls,
  acceptsLocalhost: boolean,
): Promise<ConnectionOptions> {
  const read = (file: string | null) => (file === null ? undefined : readFile(file));
  const [ca, cert, key] = await Promise.all([
    caFile === SYSTEM_CAS ? systemCas() : read(caFile),
    read(certFile),
    read(keyFile),
  ]);
  return {
    ca,
    cert,
    key,
    rejectUnauthorized: mode === "verify-ca" || mode === "verify-full",
    checkServerIdentity(host, certificate) {
      if (
        mode !== "verify-full" ||
        (acceptsLocalhost && checkServerIdentity("localhost", certificate) === undefined)
      )
        return undefined;
      return checkServerIdentity(host, certificate);
    },
  };
}

/**
 * The CAs of the system, as OpenSSL finds them, and those of Node.js, which the option `ca` would
 * otherwise replace.
 */
async function systemCas(): Promise<string[]> {
  const { SSL_CERT_FILE, NODE_EXTRA_CA_CERTS } = process.env;
  const files = [SSL_CERT_FILE || SYSTEM_BUNDLES.find(existsSync), NODE_EXTRA_CA_CERTS].flatMap(
    (file) => file || [],
  );
  // OpenSSL and Node.js also skip a file that they cannot read.
  const bundles = await Promise.all(files.map((file) => readFile(file, "utf8").catch(() => [])));
  return [...rootCertificates, ...bundles.flat()];
}
