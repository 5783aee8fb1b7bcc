/** Parses certificate and key files in PEM form. */
import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { decodeText } from "../../lib/input/decode.ts";
import { Secret } from "./secret.ts";

export type Chain = readonly [X509Certificate, ...X509Certificate[]];

/** @throws Error with the commands that convert the binary formats */
export function pemText(bytes: Uint8Array, content: "certificates" | "key"): string {
  try {
    return decodeText(bytes);
  } catch {
    const [der, pkcs12] = content === "key" ? ["pkey", "-nocerts -nodes"] : ["x509", "-nokeys"];
    throw new Error(
      `it is not PEM text in UTF-8: convert DER with \`openssl ${der} -inform der -in FILE -out NEW.pem\`, or PKCS #12 with \`openssl pkcs12 ${pkcs12} -in FILE -out NEW.pem\``,
    );
  }
}

/**
 * OpenSSL recognizes a BEGIN or END marker only on a line of its own. It rejects or silently skips
 * the others.
 */
export function markerProblem(pem: string): string | null {
  // A reload runs on the thread that votes, so only the lines with a marker are examined.
  const markers = /-----(BEGIN|END) /g;
  for (let found = markers.exec(pem); found !== null; found = markers.exec(pem)) {
    const start = pem.lastIndexOf("\n", found.index) + 1;
    const end = pem.indexOf("\n", found.index);
    markers.lastIndex = end === -1 ? pem.length : end;
    const line = pem.slice(start, markers.lastIndex).trimEnd();
    if (!/^[^#]*-----(BEGIN|END) /.test(line) || /^-----(BEGIN|END) [A-Z0-9 ]+-----$/.test(line))
      continue;
    let number = 1;
    for (let at = 0; at < start; at++) if (pem[at] === "\n") number++;
    return /-----END [A-Z0-9 ]+-----\s*-----BEGIN /.test(line)
      ? `line ${number} joins two PEM blocks, as \`cat\` does when a file lacks its final newline: put a line break before -----BEGIN`
      : `line ${number} has other characters beside its PEM marker: put each -----BEGIN and -----END marker on its own line, unindented`;
  }
  return null;
}

/** @throws Error that says what the file contains instead */
export function certificatesIn(pem: string): Chain {
  const [first, ...others] =
    pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  if (first === undefined) throw new Error(whyNoCertificate(pem));
  const parse = (text: string, index: number) => {
    try {
      return new X509Certificate(text);
    } catch {
      throw new Error(
        markerProblem(pem) ?? `its certificate number ${index + 1} is corrupt: copy the file again`,
      );
    }
  };
  return [parse(first, 0), ...others.map((text, index) => parse(text, index + 1))];
}

function whyNoCertificate(pem: string): string {
  if (pem.includes("-----BEGIN PKCS7-----"))
    return "it is in PKCS #7 format: convert it with `openssl pkcs7 -print_certs -in FILE -out NEW.pem`";
  if (pem.includes("CERTIFICATE REQUEST-----"))
    return "it is a certificate signing request: use the certificate that the CA issued for it";
  return "it has no certificate in PEM form (-----BEGIN CERTIFICATE-----)";
}

/** `variable` sets the passphrase, and is named in messages. `value` is null if it is not set. */
export type Passphrase = { readonly variable: string; readonly value: string | null };

/**
 * @param certName the certificate file, for messages
 * @returns the key in PEM form, decrypted
 * @throws Error that says why the key cannot be used with the chain
 */
export function keyFor(
  chain: Chain,
  pem: string,
  certName: string,
  passphrase: Passphrase,
): Secret {
  const key = privateKeyIn(pem, passphrase);
  const at = chain.findIndex((certificate) => certificate.checkPrivateKey(key));
  if (at === -1)
    throw new Error(
      `the key does not fit the certificate of ${certName}: they must be made together`,
    );
  if (at > 0)
    throw new Error(
      `the key fits certificate number ${at + 1} of ${certName}, so that chain is in the wrong order: put the server's certificate first`,
    );
  return new Secret(key.export({ type: "pkcs8", format: "pem" }).toString());
}

/**
 * A passphrase is ignored for a key that is not encrypted.
 * @throws Error that says why the key cannot be read
 */
export function privateKeyIn(pem: string, { variable, value }: Passphrase): KeyObject {
  try {
    return createPrivateKey(value === null ? pem : { key: pem, passphrase: value });
  } catch {
    // The error code for a missing passphrase differs between OpenSSL versions. The PEM headers do
    // not.
    if (/BEGIN ENCRYPTED PRIVATE KEY|Proc-Type: *4,ENCRYPTED/.test(pem))
      throw new Error(
        value === null
          ? `the key is encrypted: set ${variable} or ${variable}_FILE, or remove its passphrase with \`openssl pkey -in FILE -out NEW.key\``
          : `the key cannot be decrypted: correct the passphrase in ${variable} or ${variable}_FILE`,
      );
    throw new Error(markerProblem(pem) ?? "it has no private key in PEM form");
  }
}
