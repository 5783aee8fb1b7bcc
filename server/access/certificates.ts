/** TLS settings of a process, and certificate diagnostics for its operator. */
import type { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import type { SecureContextOptions } from "node:tls";
import { certificatesIn } from "./pem.ts";
import type { Secret } from "./secret.ts";

export type Tls = {
  /** PEM: the certificate, followed by its intermediate CAs. */
  readonly cert: string;
  readonly key: Secret;
  /**
   * PEM: the CA for mutual TLS. Clients need a certificate from it, and connections to peers trust
   * no other CA. null: no mutual TLS.
   */
  readonly ca: string | null;
};

export type LoadedTls = Tls & {
  /** The setting and path of each file, such as `peer-tls-ca /etc/epoxy/ca.pem`, for messages. */
  readonly names: { readonly cert: string; readonly ca: string };
  /**
   * Whether `ca` verifies only clients, as on the API. The certificate may then be from another CA.
   */
  readonly isClientCa?: boolean;
};

/** The client's side of TLS to Temporal. */
export type TemporalTls = {
  readonly files: readonly string[];
  /** Null if a file cannot be read. Each part is null if it is not set. */
  readonly pem: {
    readonly cert: string | null;
    readonly key: Secret | null;
    readonly ca: string | null;
  } | null;
  /** Why a connection with these files would fail. */
  readonly fault: string | null;
};

/**
 * The one source of these options, so that the handshake test sees what the listeners and the peer
 * client see.
 */
export function secureOptions({ cert, key, ca }: Tls): SecureContextOptions {
  return { cert, key: key.reveal(), ...(ca === null ? {} : { ca }) };
}

export function describeCertificate({ cert, ca, isClientCa, names }: LoadedTls): string {
  const [{ subjectAltName = "no name", validTo }] = certificatesIn(cert);
  const clients =
    ca === null ? "" : `; clients need one from ${isClientCa ? names.ca : "the same CA"}`;
  return `${subjectAltName}, until ${dayOf(validTo)}${clients}`;
}

/**
 * Why a client that connects to `url` would reject the certificate. The issuer is not checked here.
 */
export function certificateProblems(
  certificate: X509Certificate,
  url: string,
  nowMs = Date.now(),
): string[] {
  const { subjectAltName = "no name" } = certificate;
  const host = new URL(url).hostname.replace(/^\[(.*)\]$/, "$1");
  const isForHost =
    (isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) !== undefined;
  return [
    ...validityProblems(certificate, nowMs),
    ...(isForHost
      ? []
      : [
          `is for ${subjectAltName}, and not for ${host}: renew it with this name, or change the URL`,
        ]),
  ];
}

export function validityProblems(
  { validFrom, validTo }: X509Certificate,
  nowMs = Date.now(),
  ifExpired = "renew it",
): string[] {
  return [
    ...(Date.parse(validTo) < nowMs ? [`has expired on ${dayOf(validTo)}: ${ifExpired}`] : []),
    ...(Date.parse(validFrom) > nowMs
      ? [`is not valid before ${dayOf(validFrom)}: check the clock of this machine`]
      : []),
  ];
}

export function dayOf(date: string): string {
  return new Date(date).toISOString().slice(0, 10);
}
