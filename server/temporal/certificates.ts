/**
 * The TLS files of the connection to Temporal. Temporal's own settings name them, and its SDK reads
 * them only once, so this module reads them for the reloads.
 */
import { createPrivateKey, type X509Certificate } from "node:crypto";
import { type ConfigDataSource, loadClientConfigProfile } from "@temporalio/envconfig";
import { decodeText } from "../../lib/input/decode.ts";
import { whyUnreadable } from "../../lib/input/unreadable.ts";
import { type TemporalTls, validityProblems } from "../access/certificates.ts";
import { certificatesIn } from "../access/pem.ts";
import { Secret } from "../access/secret.ts";

type Reader = (path: string) => Uint8Array;

/**
 * Null if the settings name no file, or cannot be read. The connection reports the latter, and
 * reads and writes need no Temporal, so this never throws.
 */
export function readTemporalTls(readFile: Reader): TemporalTls | null {
  const config = configuredTls();
  const sources = [config?.clientCert, config?.clientKey, config?.serverCACert];
  const files = sources.flatMap((source) => (source && "path" in source ? [source.path] : []));
  if (config?.disabled === true || files.length === 0) return null;
  let pem: TemporalTls["pem"] = null;
  try {
    const [cert = null, key = null, ca = null] = sources.map((each) => textOf(each, readFile));
    pem = { cert, key: key === null ? null : new Secret(key), ca };
    check(cert, key, ca);
    return { files, pem, fault: null };
  } catch (error) {
    const fault = `the TLS files for Temporal (${files.join(", ")}) cannot be used: ${(error as Error).message}`;
    return { files, pem, fault };
  }
}

function configuredTls() {
  try {
    return loadClientConfigProfile().tls;
  } catch {
    return undefined;
  }
}

function textOf(source: ConfigDataSource | undefined, readFile: Reader): string | null {
  if (source === undefined) return null;
  if (!("path" in source)) return Buffer.from(source.data).toString();
  try {
    return decodeText(readFile(source.path));
  } catch (error) {
    throw new Error(`${source.path}: ${whyUnreadable(error)}`);
  }
}

/** Only Temporal knows which CAs it trusts, so the issuer is not checked. @throws Error */
function check(cert: string | null, key: string | null, ca: string | null): void {
  // A bundle can have hundreds of CAs, and a reload runs on the thread that votes.
  if (ca !== null && !ca.includes("CERTIFICATE-----"))
    throw new Error("the CA file has no certificate in PEM form");
  if (cert === null || key === null) return;
  const [leaf] = certificatesIn(cert);
  const [problem] = validityProblems(leaf);
  if (problem !== undefined) throw new Error(`the certificate ${problem}`);
  if (!fits(leaf, key))
    throw new Error("the key is not the unencrypted key of the certificate: renew both together");
}

function fits(certificate: X509Certificate, key: string): boolean {
  try {
    return certificate.checkPrivateKey(createPrivateKey(key));
  } catch {
    return false;
  }
}
