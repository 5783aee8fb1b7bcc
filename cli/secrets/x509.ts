/**
 * Creates a CA and issues certificates (RFC 5280) without openssl, which the container image lacks.
 * Node signs, and a library writes the DER.
 */
import {
  createHash,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
  X509Certificate,
} from "node:crypto";
import { isIP } from "node:net";
import { AsnConvert, OctetString } from "@peculiar/asn1-schema";
import * as x509 from "@peculiar/asn1-x509";

export const DAY_MS = 86_400_000;
export const CA_DAYS = 3_650;
const ECDSA_WITH_SHA256 = "1.2.840.10045.4.3.2";
const COMMON_NAME = "2.5.4.3";
const USAGE = { server: x509.id_kp_serverAuth, client: x509.id_kp_clientAuth };

type KeyPair = { readonly privateKey: KeyObject; readonly publicKey: KeyObject };
/** Both are PEM. */
export type Issued = { readonly cert: string; readonly key: string };
/** `name` is the CA's common name. Its key is an ECDSA key. */
export type Issuer = KeyPair & { readonly name: string };
export type Ca = Issued & Issuer;

export type Profile = {
  /** The common name. */
  readonly subject: string;
  /** Host names and IP addresses. */
  readonly hosts: readonly string[];
  /** The certificate is valid from one day earlier, to allow for clock skew. */
  readonly fromMs: number;
  readonly days: number;
  readonly usedBy: readonly (keyof typeof USAGE)[];
  readonly isCa: boolean;
};

export function createCa(name: string): Ca {
  const issuer = { name, ...newKeyPair() };
  return { ...issuer, ...issue(issuer, [], { subject: name, days: CA_DAYS, isCa: true }, issuer) };
}

/** By default for a new key, for a year, and for both servers and clients. */
export function issue(
  ca: Issuer,
  hosts: readonly string[],
  given: Partial<Profile> = {},
  keys: KeyPair = newKeyPair(),
): Issued {
  return {
    cert: certify(ca, hosts, given, keys.publicKey),
    key: keys.privateKey.export({ type: "pkcs8", format: "pem" }).toString(),
  };
}

/**
 * Like `issue`, for a key of which only the public part is known.
 * @returns the certificate in PEM form
 */
export function certify(
  ca: Issuer,
  hosts: readonly string[],
  given: Partial<Profile>,
  publicKey: KeyObject,
): string {
  const profile: Profile = {
    subject: hosts[0] ?? "",
    hosts,
    fromMs: Date.now(),
    days: 365,
    usedBy: ["server", "client"],
    isCa: false,
    ...given,
  };
  // X.509 has no fractions of a second.
  const timeAfter = (days: number) =>
    new Date(Math.floor((profile.fromMs + days * DAY_MS) / 1_000) * 1_000);
  const signature = new x509.AlgorithmIdentifier({ algorithm: ECDSA_WITH_SHA256 });
  const tbsCertificate = new x509.TBSCertificate({
    version: x509.Version.v3,
    // The leading 1 keeps the number positive and minimally encoded, as DER requires.
    serialNumber: Uint8Array.of(1, ...randomBytes(15)).buffer,
    signature,
    issuer: nameOf(ca.name),
    validity: new x509.Validity({ notBefore: timeAfter(-1), notAfter: timeAfter(profile.days) }),
    subject: nameOf(profile.subject),
    subjectPublicKeyInfo: AsnConvert.parse(spkiOf(publicKey), x509.SubjectPublicKeyInfo),
    extensions: new x509.Extensions([
      extension(x509.id_ce_subjectKeyIdentifier, new x509.SubjectKeyIdentifier(keyIdOf(publicKey))),
      extension(
        x509.id_ce_authorityKeyIdentifier,
        new x509.AuthorityKeyIdentifier({
          keyIdentifier: new x509.KeyIdentifier(keyIdOf(ca.publicKey)),
        }),
      ),
      ...(profile.isCa ? caExtensions() : leafExtensions(profile)),
    ]),
  });
  const signatureValue = Uint8Array.from(
    sign("sha256", Buffer.from(AsnConvert.serialize(tbsCertificate)), ca.privateKey),
  ).buffer;
  const der = AsnConvert.serialize(
    new x509.Certificate({ tbsCertificate, signatureAlgorithm: signature, signatureValue }),
  );
  return new X509Certificate(Buffer.from(der)).toString();
}

/** The host names and IP addresses that a certificate is for. */
export function hostsIn({ raw }: X509Certificate): string[] {
  const { extensions = [] } = AsnConvert.parse(raw, x509.Certificate).tbsCertificate;
  const found = extensions.find(({ extnID }) => extnID === x509.id_ce_subjectAltName);
  if (found === undefined) return [];
  return [...AsnConvert.parse(found.extnValue, x509.SubjectAlternativeName)].flatMap(
    ({ dNSName, iPAddress }) => dNSName ?? iPAddress ?? [],
  );
}

function caExtensions(): x509.Extension[] {
  return [
    extension(x509.id_ce_basicConstraints, new x509.BasicConstraints({ cA: true }), true),
    extension(
      x509.id_ce_keyUsage,
      new x509.KeyUsage(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign),
      true,
    ),
  ];
}

function leafExtensions({ hosts, usedBy }: Profile): x509.Extension[] {
  const names = hosts.map(
    (host) => new x509.GeneralName(isIP(host) === 0 ? { dNSName: host } : { iPAddress: host }),
  );
  return [
    ...(names.length === 0
      ? []
      : [extension(x509.id_ce_subjectAltName, new x509.SubjectAlternativeName(names))]),
    extension(x509.id_ce_extKeyUsage, new x509.ExtendedKeyUsage(usedBy.map((side) => USAGE[side]))),
  ];
}

function extension(extnID: string, value: object, critical = false): x509.Extension {
  return new x509.Extension({
    extnID,
    critical,
    extnValue: new OctetString(AsnConvert.serialize(value)),
  });
}

function nameOf(commonName: string): x509.Name {
  const attribute = new x509.AttributeTypeAndValue({
    type: COMMON_NAME,
    value: new x509.AttributeValue({ utf8String: commonName }),
  });
  return new x509.Name([new x509.RelativeDistinguishedName([attribute])]);
}

function newKeyPair(): KeyPair {
  return generateKeyPairSync("ec", { namedCurve: "prime256v1" });
}

function keyIdOf(key: KeyObject): Buffer {
  return createHash("sha1").update(spkiOf(key)).digest();
}

function spkiOf(key: KeyObject): Buffer {
  return key.export({ type: "spki", format: "der" });
}
