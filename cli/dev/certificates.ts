/** The certificate files of `epoxy dev --tls`. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** The CA certificate, which clients must trust. */
export function caFile(folder: string): string {
  return join(folder, "ca.pem");
}

/** Creates a CA, and one certificate for all datacenters of this machine. */
export async function writeCertificates(folder: string, hosts: readonly string[]): Promise<void> {
  const { createCa, issue } = await import("../secrets/x509.ts");
  const ca = await createCa("epoxy dev");
  const { cert, key } = await issue(ca, hosts);
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  writeFileSync(caFile(folder), ca.cert);
  writeFileSync(certFile(folder), cert);
  writeFileSync(keyFile(folder), key, { mode: 0o600 });
}

/** The settings of a server or worker. */
export function tlsSettings(folder: string) {
  const cert = certFile(folder);
  const key = keyFile(folder);
  return {
    "api-tls-cert": cert,
    "api-tls-key": key,
    "peer-tls-cert": cert,
    "peer-tls-key": key,
    "peer-tls-ca": caFile(folder),
  };
}

export function gatewayTlsArguments(folder: string): string[] {
  return [
    "--ca-file",
    caFile(folder),
    "--tls-cert",
    certFile(folder),
    "--tls-key",
    keyFile(folder),
  ];
}

function certFile(folder: string): string {
  return join(folder, "cert.pem");
}

function keyFile(folder: string): string {
  return join(folder, "key.pem");
}
