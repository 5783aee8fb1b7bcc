/**
 * Explains why certificate files do not work. OpenSSL gives the verdict, and the certificates are
 * inspected only to name the cause.
 */
import type { X509Certificate } from "node:crypto";
import { createSecureContext } from "node:tls";
import { type LoadedTls, secureOptions, validityProblems } from "./certificates.ts";
import { codeOrMessage, type HandshakeFailure, tryTlsHandshake } from "./handshake.ts";
import { certificatesIn, markerProblem } from "./pem.ts";

const RSA_BITS_MIN = 2_048;
/** Extended key usages (RFC 5280, section 4.2.1.12). */
const USAGE = { server: "1.3.6.1.5.5.7.3.1", client: "1.3.6.1.5.5.7.3.2" };
/**
 * The DER of the signature algorithms MD5 with RSA, SHA-1 with RSA and SHA-1 with ECDSA. Node 20
 * does not expose the algorithm.
 */
const WEAK_SIGNATURES = ["06092a864886f70d010104", "06092a864886f70d010105", "06072a8648ce3d0401"];
const UNKNOWN_ISSUER = /^UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)|SELF_SIGNED|^CERT_SIGNATURE_FAILURE$/;

/** A certificate on the path from the leaf to its root. `name` is how messages refer to it. */
type Link = {
  readonly certificate: X509Certificate;
  readonly name: string;
  readonly isTrusted: boolean;
};

/** Why OpenSSL cannot load the files, which no listener survives. null: it can. */
export function loadFault(tls: LoadedTls): string | null {
  try {
    createSecureContext(secureOptions(tls));
    return null;
  } catch (error) {
    const marker = markerProblem(tls.cert);
    return marker === null
      ? explain(tls, { of: "server", code: codeOrMessage(error) })
      : `${tls.names.cert}: ${marker}`;
  }
}

/** Why a process with these files cannot connect to another with the same files. null: it can. */
export async function handshakeFault(tls: LoadedTls): Promise<string | null> {
  const unloadable = loadFault(tls);
  if (unloadable !== null) return unloadable;
  if (tls.ca !== null && tls.isClientCa)
    return clientCaFault(tls.ca, tls.names.ca) ?? handshakeFault({ ...tls, ca: null });
  const own = secureOptions(tls);
  if (tls.ca !== null) {
    // The handshake would not notice a skipped CA that only other datacenters use, as during a CA
    // rotation.
    const marker = markerProblem(tls.ca);
    if (marker !== null) return `${tls.names.ca}: ${marker}`;
    const failure = await tryTlsHandshake(own, own);
    return failure && explain(tls, failure);
  }
  // The clients' CAs are unknown, so the chain itself is the trust anchor.
  const failure = await tryTlsHandshake(own, { ca: tls.cert, allowPartialTrustChain: true });
  if (failure === null || UNKNOWN_ISSUER.test(failure.code)) return null;
  // A public CA's chain may end in an expired cross-signed certificate, which clients that trust
  // the newer root ignore.
  return (await tryTlsHandshake(own, {})) === null ? null : explain(tls, failure);
}

/**
 * Why no client can be verified with these CAs. The server has no client certificate with which to
 * test them.
 */
function clientCaFault(pem: string, name: string): string | null {
  const marker = markerProblem(pem);
  if (marker !== null) return `${name}: ${marker}`;
  const certificates = certificatesIn(pem);
  const roots = certificates.filter((certificate) => isIssuer(certificate, certificate));
  const [first] = roots;
  if (first === undefined)
    return `${name} has no root CA: add the root CA ${quoted(certificates[0].issuer)} to that file`;
  if (roots.some((root) => validityProblems(root).length === 0)) return null;
  return `the root CA ${quoted(first.subject)} in ${name} ${validityProblems(first)[0]}`;
}

function explain(tls: LoadedTls, failure: HandshakeFailure): string {
  const path = pathOf(tls);
  const { code } = failure;
  const first = (cause: (link: Link) => string | undefined) =>
    path.flatMap((link) => [cause(link) ?? []].flat().map((text) => `${link.name} ${text}`))[0];
  if (UNKNOWN_ISSUER.test(code) && tls.ca !== null) return unknownIssuer(tls, path.at(-1) as Link);
  let cause: string | undefined;
  if (/^CERT_(HAS_EXPIRED|NOT_YET_VALID)$/.test(code))
    cause = first(({ certificate }) => validityProblems(certificate)[0]);
  else if (/^INVALID_(PURPOSE|CA)$/.test(code))
    cause = first((link) => wrongPurpose(link.certificate, link === path[0], failure));
  // Node has no code for a small key or a weak hash that is found during verification.
  else if (/TOO_(SMALL|WEAK)|too (small|weak)|^UNSPECIFIED$/.test(code))
    cause = first(({ certificate }) => smallKey(certificate) ?? weakHash(certificate));
  return (
    cause ??
    `${tls.names.cert} fails a TLS handshake as the ${failure.of} (${code}): inspect it with \`openssl verify\`, and reissue it`
  );
}

function unknownIssuer({ names }: LoadedTls, { certificate, name, isTrusted }: Link): string {
  const issuer = quoted(certificate.issuer);
  if (isTrusted)
    return `${names.ca} has the ${certificate.ca ? "intermediate CA" : "certificate"} ${quoted(certificate.subject)} without its root: add the root CA ${issuer} to that file`;
  const remedy = isIssuer(certificate, certificate)
    ? "add it to that file, or use a certificate from a CA that is there"
    : `its issuer is ${issuer}. Append that to the certificate file if it is an intermediate CA, or to the CA file if it is a root`;
  return `${name} is not signed by a CA in ${names.ca}: ${remedy}`;
}

function wrongPurpose(
  certificate: X509Certificate,
  isLeaf: boolean,
  { of }: HandshakeFailure,
): string | undefined {
  // Node calls the extended key usages keyUsage. A certificate without any is valid for every
  // purpose.
  const usages = certificate.keyUsage as readonly string[] | undefined;
  if (usages !== undefined && !usages.includes(USAGE[of]))
    return `is not valid for ${of} authentication: reissue it with ${of}Auth in its extended key usage`;
  return isLeaf || certificate.ca
    ? undefined
    : "is not a CA certificate: reissue it with CA:TRUE and keyCertSign";
}

function smallKey({ publicKey }: X509Certificate): string | undefined {
  const bits = publicKey.asymmetricKeyDetails?.modulusLength ?? RSA_BITS_MIN;
  return bits < RSA_BITS_MIN
    ? `has a key of ${bits} bits, which is too small: reissue it with an RSA key of at least ${RSA_BITS_MIN} bits, or an ECDSA key`
    : undefined;
}

function weakHash({ raw }: X509Certificate): string | undefined {
  return WEAK_SIGNATURES.some((hex) => raw.includes(hex, 0, "hex"))
    ? "is signed with SHA-1 or MD5: reissue it with SHA-256"
    : undefined;
}

/**
 * Follows the issuers as OpenSSL does: in any order within a file, trusted certificates first, and
 * valid ones before expired ones.
 */
function pathOf({ cert, ca, names }: LoadedTls): Link[] {
  const linksIn = (
    certificates: readonly X509Certificate[],
    file: string,
    isTrusted: boolean,
  ): Link[] =>
    certificates
      .map((certificate) => {
        const kind = isIssuer(certificate, certificate) ? "root" : "intermediate";
        return {
          certificate,
          name: `the ${kind} CA ${quoted(certificate.subject)} in ${file}`,
          isTrusted,
        };
      })
      .sort(
        (a, b) => validityProblems(a.certificate).length - validityProblems(b.certificate).length,
      );
  const [leaf, ...intermediates] = certificatesIn(cert);
  const trusted = ca === null ? [] : certificatesIn(ca);
  const candidates = [
    ...linksIn(trusted, names.ca, true),
    ...linksIn(intermediates, names.cert, false),
  ];
  const path: Link[] = [];
  const isTrusted = trusted.some(({ raw }) => raw.equals(leaf.raw));
  let link: Link | undefined = {
    certificate: leaf,
    name: `the certificate of ${names.cert}`,
    isTrusted,
  };
  while (link !== undefined) {
    path.push(link);
    const last: X509Certificate = link.certificate;
    link = candidates.find(
      ({ certificate }) =>
        isIssuer(certificate, last) &&
        !path.some((on) => on.certificate.raw.equals(certificate.raw)),
    );
  }
  return path;
}

function isIssuer(issuer: X509Certificate, certificate: X509Certificate): boolean {
  return certificate.issuer === issuer.subject && certificate.verify(issuer.publicKey);
}

/**
 * Node puts each part of a distinguished name on its own line, and gives undefined for an empty
 * name.
 */
function quoted(name: string | undefined): string {
  return JSON.stringify((name ?? "").replaceAll("\n", ", "));
}
