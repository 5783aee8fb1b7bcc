/**
 * The folder that `epoxy secrets` keeps: the CA, a folder for each datacenter, and one for each API
 * client in `clients`.
 */
import { createPublicKey, randomBytes, type X509Certificate } from "node:crypto";
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { whyUnreadable } from "../../lib/input/unreadable.ts";
import { validityProblems } from "../../server/access/certificates.ts";
import { certificatesIn, privateKeyIn } from "../../server/access/pem.ts";
import { secretLinesOf } from "../../server/settings/secret-lines.ts";
import { readPem, secretOf } from "../client-credentials.ts";
import { CommandError } from "../exit.ts";
import { type Ca, createCa, type Issuer } from "./x509.ts";

export const CA_CERT = "ca.crt";
export const CA_KEY = "ca.key";
export const CLIENTS = "clients";
export const CERT = "tls.crt";
export const KEY = "tls.key";
const CA_PASSPHRASE = "EPOXY_CA_KEY_PASSPHRASE";
/** The same in every datacenter, since clients fail over. */
const SHARED = ["peer-secret", "admin-token", "write-token", "read-token"];
/** Also shared, but a folder of 0.6.0 or older lacks it. */
const METRICS_TOKEN = "metrics-token";

/** Content by path. */
export type Files = Readonly<Record<string, string>>;
/** `cert` is the text of ca.crt, which may also have other CAs. */
export type FolderCa = Issuer & { readonly cert: string; readonly certificate: X509Certificate };

/** It has no final newline, so that it also works as the value of a variable. */
export function newSecret(): string {
  return randomBytes(32).toString("hex");
}

/** A new CA with its files, and the secrets that the datacenters share. */
export async function newCluster(): Promise<{
  readonly ca: FolderCa;
  readonly files: Files;
  readonly shared: Files;
}> {
  // The random part tells the old CA from the new one during a rotation.
  const ca: Ca = await createCa(`Epoxy CA ${randomBytes(4).toString("hex")}`);
  const passphrase = secretOf(CA_PASSPHRASE);
  const key =
    passphrase === null
      ? ca.key
      : ca.privateKey
          .export({ type: "pkcs8", format: "pem", cipher: "aes-256-cbc", passphrase })
          .toString();
  return {
    ca: { ...ca, certificate: certificatesIn(ca.cert)[0] },
    files: { [CA_CERT]: ca.cert, [CA_KEY]: key },
    shared: Object.fromEntries([...SHARED, METRICS_TOKEN].map((name) => [name, newSecret()])),
  };
}

export function isNew(folder: string): boolean {
  return (
    ![CA_CERT, CA_KEY].some((name) => existsSync(join(folder, name))) &&
    datacentersIn(folder).length === 0
  );
}

export function readCertificates(path: string) {
  return readPem({ name: path, path }, "certificates", certificatesIn);
}

/** @throws UsageError if a file cannot be read, CommandError if the CA cannot issue certificates */
export function readCa(folder: string): FolderCa {
  const certPath = join(folder, CA_CERT);
  const keyPath = join(folder, CA_KEY);
  if (isNew(folder))
    throw new CommandError(
      `${folder} has no CA: give the folder that \`epoxy secrets generate\` wrote`,
    );
  const missing = [certPath, keyPath].find((path) => !existsSync(path));
  if (missing !== undefined)
    throw new CommandError(`${missing} is missing, so no certificate can be issued: copy it back`);
  const { text, parsed } = readCertificates(certPath);
  const passphrase = { variable: CA_PASSPHRASE, value: secretOf(CA_PASSPHRASE) };
  const privateKey = readPem({ name: keyPath, path: keyPath }, "key", (pem) =>
    privateKeyIn(pem, passphrase),
  ).parsed;
  const certificate = parsed.find((each) => each.checkPrivateKey(privateKey));
  if (certificate === undefined)
    throw new CommandError(`${keyPath} is not the key of ${certPath}: copy both from the same CA`);
  const name = /^CN=(Epoxy CA \w+)$/.exec(certificate.subject)?.[1];
  if (name === undefined)
    throw new CommandError(
      `${certPath} was not written by \`epoxy secrets generate\`: issue certificates with that CA's own tools`,
    );
  const [problem] = validityProblems(
    certificate,
    Date.now(),
    "rotate the CA, as SECURITY.md describes",
  );
  if (problem !== undefined) throw new CommandError(`${certPath} ${problem}`);
  return { name, cert: text, certificate, privateKey, publicKey: createPublicKey(privateKey) };
}

function datacentersIn(folder: string): string[] {
  const isDatacenter = (name: string) =>
    SHARED.some((file) => existsSync(join(folder, name, file)));
  try {
    return readdirSync(folder).filter(isDatacenter).sort();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
    throw new CommandError(`the folder ${folder} cannot be read: ${whyUnreadable(error)}`);
  }
}

/**
 * The secrets that a new datacenter must share with the existing ones.
 * @throws CommandError unless all of those have the same
 */
export function readShared(folder: string): Files {
  const [first, ...others] = datacentersIn(folder);
  if (first === undefined)
    throw new CommandError(
      `${folder} has a CA, but no datacenter with the peer secret and tokens: copy one back, or give a new folder for a new cluster`,
    );
  const hasMetricsToken = [first, ...others].every((name) =>
    existsSync(join(folder, name, METRICS_TOKEN)),
  );
  const entries = [...SHARED, ...(hasMetricsToken ? [METRICS_TOKEN] : [])].map((file) => {
    const path = join(folder, first, file);
    const text = readSecretFile(path);
    const differing = others
      .map((name) => join(folder, name, file))
      .find((other) => readSecretFile(other) !== text);
    if (differing !== undefined)
      throw new CommandError(
        `${path} and ${differing} differ: give both the content that the cluster uses`,
      );
    return [file, text];
  });
  return Object.fromEntries(entries);
}

function readSecretFile(path: string): string {
  let lines: string[];
  try {
    lines = secretLinesOf(readFileSync(path));
  } catch (error) {
    throw new CommandError(`${path} cannot be read: ${whyUnreadable(error)}`);
  }
  if (lines.length === 0)
    throw new CommandError(`${path} is empty: copy it back from a running datacenter`);
  return lines.join("\n");
}

/**
 * Creates all files or none, and never overwrites one. Only certificates are readable by others.
 * @throws CommandError
 */
export function createFiles(folder: string, files: Files): void {
  const created: string[] = [];
  for (const [name, content] of Object.entries(files)) {
    const path = join(folder, name);
    try {
      const parent = mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
      if (parent !== undefined) created.push(parent);
      if (!existsSync(path)) created.push(path);
      writeFileSync(path, content, {
        flag: "wx",
        mode: name.endsWith(".crt") ? 0o644 : 0o600,
        flush: true,
      });
    } catch (error) {
      for (const each of created.reverse()) if (existsSync(each)) rmSync(each, { recursive: true });
      throw new CommandError(
        `${path} cannot be written: ${whyUnreadable(error)}. Nothing was changed`,
      );
    }
  }
}

/**
 * Writes all certificates before it renames any, so that a process that reloads one never reads a
 * part of it.
 * @throws CommandError
 */
export function replaceCertificates(folder: string, files: Files): void {
  const suffix = `.${randomBytes(4).toString("hex")}.crt`;
  createFiles(
    folder,
    Object.fromEntries(Object.entries(files).map(([name, content]) => [name + suffix, content])),
  );
  for (const name of Object.keys(files))
    renameSync(join(folder, name + suffix), join(folder, name));
}
