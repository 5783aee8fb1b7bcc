/** Loads and checks the certificates and keys of the two ports. */
import { certificateProblems, type LoadedTls } from "../access/certificates.ts";
import { certificatesIn, keyFor, pemText } from "../access/pem.ts";
import { handshakeFault, loadFault } from "../access/tls-faults.ts";
import type { OpenedFile } from "./paths.ts";

type Input = {
  readonly port: "api" | "peer";
  /** null for those that are not set. */
  readonly cert: OpenedFile | null;
  readonly key: OpenedFile | null;
  readonly ca: OpenedFile | null;
  readonly passphrase: string | null;
  /** Where others reach the port. */
  readonly url: string;
  /**
   * Whether this process listens on the port. If not, it can start with files that OpenSSL cannot
   * load.
   */
  readonly listens: boolean;
};
type Diagnostics = { readonly problems: string[]; readonly warnings: string[] };
export type TlsSettings = { readonly apiTls: LoadedTls | null; readonly peerTls: LoadedTls | null };

/**
 * A certificate that others may reject is only a warning: without this process, the datacenter
 * would be unreachable for certain.
 */
export function readTls(
  { port, cert, key, ca, passphrase, url, listens }: Input,
  { problems, warnings }: Diagnostics,
): LoadedTls | null {
  if (cert === null && key === null && ca === null) return null;
  if (cert === null || key === null) {
    problems.push(
      `${port}-tls-cert and ${port}-tls-key belong together: set both${ca === null ? "" : `, or leave ${port}-tls-ca out`}`,
    );
    return null;
  }
  const nameOf = (setting: string, file: OpenedFile | null) =>
    `${port}-tls-${setting} ${file?.path ?? "(not set)"}`;
  const read = <T>(
    setting: "cert" | "key" | "ca",
    file: OpenedFile,
    parse: (text: string) => T,
  ) => {
    try {
      if ("error" in file) throw new Error(file.error);
      const text = pemText(file.bytes, setting === "key" ? "key" : "certificates");
      return { text, parsed: parse(text) };
    } catch (error) {
      problems.push(`${nameOf(setting, file)}: ${(error as Error).message}`);
      return null;
    }
  };
  const names = { cert: nameOf("cert", cert), ca: nameOf("ca", ca) };
  const chain = read("cert", cert, certificatesIn);
  const trusted = ca && read("ca", ca, certificatesIn);
  const unlock = { variable: passphraseVariable(port), value: passphrase };
  const secret =
    chain && read("key", key, (text) => keyFor(chain.parsed, text, names.cert, unlock));
  if (chain === null || secret === null || (ca !== null && trusted === null)) return null;
  const tls = {
    cert: chain.text,
    key: secret.parsed,
    ca: trusted?.text ?? null,
    names,
    isClientCa: port === "api",
  };
  const unloadable = loadFault(tls);
  if (unloadable !== null) (listens ? problems : warnings).push(unloadable);
  for (const problem of URL.canParse(url) ? certificateProblems(chain.parsed[0], url) : [])
    warnings.push(`the certificate of ${names.cert} ${problem}`);
  if (url.startsWith("http:"))
    warnings.push(`${port}-url begins with http://, but the port speaks TLS: others need https://`);
  return tls;
}

export function passphraseVariable(port: Input["port"]): string {
  return `EPOXY_${port.toUpperCase()}_TLS_KEY_PASSPHRASE`;
}

/**
 * Runs the handshake test for both ports. A fault that `readTls` also warns of has the same text
 * there.
 */
export async function tlsFaults({ apiTls, peerTls }: TlsSettings): Promise<string[]> {
  const faults = await Promise.all([apiTls, peerTls].map((tls) => tls && handshakeFault(tls)));
  return faults.filter((fault) => fault !== null);
}
