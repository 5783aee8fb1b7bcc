/** Creates a CA and issues certificates without openssl, which the container image lacks. */
// The library needs this polyfill before it is loaded.
import "reflect-metadata";
import { generateKeyPairSync, hash, type KeyObject, webcrypto, X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import * as x509 from "@peculiar/x509";

export const DAY_MS = 86_400_000;
export const CA_DAYS = 3_650;
const ECDSA = { name: "ECDSA", namedCurve: "P-256" };
const USAGE = {
  server: x509.ExtendedKeyUsage.serverAuth,
  client: x509.ExtendedKeyUsage.clientAuth,
};

type KeyPair = { readonly privateKey: KeyObject; readonly publicKey: KeyObject };
/** Both are PEM. */
export type Issued = { readonly cert: string; readonly key: string };
/** `name` is the CA's common name. Its key is an ECDSA key on the curve P-256. */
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

export async function createCa(name: string): Promise<Ca> {
  const issuer = { name, ...newKeyPair() };
  const profile = { subject: name, days: CA_DAYS, isCa: true };
  return { ...issuer, ...(await issue(issuer, [], profile, issuer)) };
}

/** By default for a new key, for a year, and for both servers and clients. */
export async function issue(
  ca: Issuer,
  hosts: readonly string[],
  given: Partial<Profile> = {},
  keys: KeyPair = newKeyPair(),
): Promise<Issued> {
  return {
    cert: await certify(ca, hosts, given, keys.publicKey),
    key: keys.privateKey.export({ type: "pkcs8", format: "pem" }).toString(),
  };
}

/**
 * Like `issue`, for a key of which only the public part is known.
 * @returns the certificate in PEM form
 */
export async function certify(
  ca: Issuer,
  hosts: readonly string[],
  given: Partial<Profile>,
  publicKey: KeyObject,
): Promise<string> {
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
  const { rawData } = await x509.X509CertificateGenerator.create({
    issuer: nameOf(ca.name),
    subject: nameOf(profile.subject),
    notBefore: timeAfter(-1),
    notAfter: timeAfter(profile.days),
    publicKey: spkiOf(publicKey),
    signingKey: await webcrypto.subtle.importKey(
      "pkcs8",
      ca.privateKey.export({ type: "pkcs8", format: "der" }),
      ECDSA,
      false,
      ["sign"],
    ),
    extensions: [
      new x509.SubjectKeyIdentifierExtension(keyIdOf(publicKey)),
      new x509.AuthorityKeyIdentifierExtension(keyIdOf(ca.publicKey)),
      ...(profile.isCa ? caExtensions() : leafExtensions(profile)),
    ],
  });
  return new X509Certificate(Buffer.from(rawData)).toString();
}

/** The host names and IP addresses that a certificate is for. */
export function hostsIn({ raw }: X509Certificate): string[] {
  const found = new x509.X509Certificate(raw).getExtension(x509.SubjectAlternativeNameExtension);
  return (found?.names.items ?? [])
    .filter(({ type }) => type === "dns" || type === "ip")
    .map(({ value }) => value);
}

function caExtensions(): x509.Extension[] {
  return [
    new x509.BasicConstraintsExtension(true, undefined, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
  ];
}

function leafExtensions({ hosts, usedBy }: Profile): x509.Extension[] {
  const names = hosts.map((value) => ({ type: isIP(value) === 0 ? "dns" : "ip", value }) as const);
  return [
    ...(names.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(names)]),
    new x509.ExtendedKeyUsageExtension(usedBy.map((side) => USAGE[side])),
  ];
}

/** Go compares an issuer with its CA's subject byte by byte, so the string type must not change. */
function nameOf(commonName: string): x509.Name {
  return new x509.Name([{ CN: [{ utf8String: commonName }] }]);
}

function newKeyPair(): KeyPair {
  return generateKeyPairSync("ec", ECDSA);
}

/** Existing CAs have this identifier. The library would hash only a part of the public key. */
function keyIdOf(key: KeyObject): string {
  return hash("sha1", spkiOf(key));
}

function spkiOf(key: KeyObject): Buffer {
  return key.export({ type: "spki", format: "der" });
}
